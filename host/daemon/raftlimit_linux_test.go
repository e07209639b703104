package daemon

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/registry/peer"
)

// A master gets through although a stranger with many addresses connects during its handshake. Afterwards, no number of strangers
// ends its connection.
func TestStrangersAtRaftListen(t *testing.T) {
	t.Parallel()
	const most = 300
	key, err := peer.NewKey(strings.Repeat("k", 32))
	if err != nil {
		t.Fatal(err)
	}
	log, slow := slog.New(slog.DiscardHandler), tcpListener(t)
	l := peer.NewListener(limitMasters(tcpListener(t), most, log), key, log)
	defer l.Close()
	go l.Serve(func(peer.Hello) (peer.Status, error) { return peer.Status{}, nil })
	addresses := 0
	dial := func() net.Conn {
		addresses++
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(addresses>>8), byte(addresses))}}
		conn, err := from.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	flood := func(n int) {
		for range n {
			dial()
		}
		if _, err := key.Greet(t.Context(), l.Addr().String(), peer.Hello{Purpose: peer.Ask}); err != nil { // all have been accepted then
			t.Fatal(err)
		}
	}
	early := dial()
	flood(most - 10)
	go func() {
		if conn, err := slow.Accept(); err == nil {
			defer conn.Close()
			go func() { _, _ = io.Copy(early, conn) }()
			_, _ = io.Copy(conn, early)
		}
	}()
	conn, _, err := key.Dial(t.Context(), slow.Addr().String(), peer.Hello{Purpose: peer.Raft})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	flood(most)
	if _, err := accepted.Write([]byte{1}); err != nil {
		t.Error(err)
	}
}
