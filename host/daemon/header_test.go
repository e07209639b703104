package daemon

import (
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/api/stream"
)

// Only the lines of a header are counted, however they arrive.
func TestHeaderLines(t *testing.T) {
	t.Parallel()
	const head = "POST / HTTP/1.1\r\nHost: x\r\n"
	body := strings.Repeat("\n", 10*mostLines)
	full := head + strings.Repeat("a:\r\n", mostLines-3) + "\r\n"
	for _, tt := range []struct {
		text string
		want error
	}{
		{full + body, io.EOF},
		{head + "\n" + body, io.EOF},
		{head + strings.Repeat("a:\r\n", mostLines) + "\r\n", errManyLines},
		{head + strings.Repeat("a:\n", mostLines), errManyLines},
	} {
		for _, size := range []int{1, 7, 4096} {
			ours, theirs := net.Pipe()
			go func() {
				_, _ = io.WriteString(theirs, tt.text)
				_ = theirs.Close()
			}()
			c := &headerConn{Conn: stream.Conn{Conn: ours}, raw: ours}
			var err error
			for buf := make([]byte, size); err == nil; {
				_, err = c.Read(buf)
			}
			_ = ours.Close()
			if !errors.Is(err, tt.want) {
				t.Errorf("%.60q in pieces of %d bytes: %v, want %v", tt.text, size, err, tt.want)
			}
		}
	}
}

// eager is a connection that never has to wait.
type eager struct{ net.Conn }

func (eager) Read(b []byte) (int, error)  { return len(b), nil }
func (eager) Write(b []byte) (int, error) { return len(b), nil }
func (eager) RemoteAddr() net.Addr        { return &net.TCPAddr{} }

// A connection whose client never pauses lets other goroutines run. This test isn't parallel, because it uses only one CPU.
func TestBusyConnectionsYield(t *testing.T) { //nolint:paralleltest // see above
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	c, spare := &headerConn{Conn: stream.Conn{Conn: eager{}}}, newSpareConns(&http.Server{}, mostSpare) //nolint:gosec // it never serves
	for name, step := range map[string]func(){
		"long reads": func() { _, _ = c.Read(make([]byte, 4096)) },
		"tiny reads": func() { _, _ = c.Read(make([]byte, 1)) },
		"writes":     func() { _, _ = c.Write(make([]byte, 4096)) },
		"requests":   func() { spare.changed(c, http.StateIdle) },
	} {
		var ran atomic.Bool
		go ran.Store(true)
		for range 200 {
			step()
		}
		if !ran.Load() {
			t.Errorf("%s: no other goroutine has run", name)
		}
	}
}
