package turn

import (
	"context"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// eager is a connection that never has to wait.
type eager struct{ net.Conn }

func (eager) Read(b []byte) (int, error)  { return len(b), nil }
func (eager) Write(b []byte) (int, error) { return len(b), nil }
func (eager) Close() error                { return nil }

type eagerListener struct{ net.Listener }

func (eagerListener) Accept() (net.Conn, error) { return eager{}, nil }

// A connection whose client never pauses lets other goroutines run. This test isn't parallel, because it uses only one CPU.
func TestBusyConnectionsYield(t *testing.T) { //nolint:paralleltest // see above
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	c, _ := Listener{Listener: eagerListener{}}.Accept()
	for name, step := range map[string]func(){
		"long reads":  func() { _, _ = c.Read(make([]byte, 4096)) },
		"tiny reads":  func() { _, _ = c.Read(make([]byte, 1)) },
		"long writes": func() { _, _ = c.Write(make([]byte, 4096)) },
		"tiny writes": func() { _, _ = c.Write(make([]byte, 1)) },
		"requests":    func() { AfterRequest(c, http.StateIdle) },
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

// If the write keeps waiting, synctest reports a deadlock.
func TestClosedConnectionsStopWaiting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(*testing.T) {
		c, _ := Listener{Listener: eagerListener{}, Yield: func(ctx context.Context, _ net.Conn) { <-ctx.Done() }}.Accept()
		_, _ = c.Write(make([]byte, writeSlice))
		go func() { synctest.Wait(); c.Close() }()
		_, _ = c.Write(nil)
	})
}

func TestTLSGetsOneSlice(t *testing.T) {
	t.Parallel()
	if n, _ := (&conn{Conn: eager{}, tls: true}).Read(make([]byte, 64<<10)); n != readSlice {
		t.Errorf("TLS gets %d bytes at once", n)
	}
}
