//go:build linux

package httpconn

import (
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A client can send long headers on many connections, and then complete them all at once.
func TestLongHeadersTakeTurns(t *testing.T) {
	const requests = 200
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served atomic.Int64
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		for began := time.Now(); time.Since(began) < 3*time.Millisecond; { //nolint:revive // it keeps the CPU busy
		}
		served.Add(1)
	})}
	Configure(server)
	go func() { _ = server.Serve(Listener{Listener: Spare(l, 48<<20, false)}) }()
	defer server.Close()
	begin := func(host byte) net.Conn {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}).Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\nCookie: "+strings.Repeat("a;", 1000)+"\r\n\r")
		return conn
	}
	var flood []net.Conn
	for range requests {
		flood = append(flood, begin(2))
	}
	for _, conn := range flood {
		_, _ = io.WriteString(conn, "\n")
		_ = conn.(*net.TCPConn).CloseWrite() // ends the request's context, which must not end its wait
	}
	before, other := served.Load(), begin(3)
	_, _ = io.WriteString(other, "\n")
	_, err = other.Read(make([]byte, 1))
	if ahead := served.Load() - before; err != nil || ahead > requests/2 {
		t.Errorf("another source waited for %d of %d requests: %v", ahead, requests, err)
	}
}
