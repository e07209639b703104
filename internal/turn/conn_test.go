package turn

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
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
		c, _ := Listener{Listener: eagerListener{}, Writing: func(ctx context.Context, _ net.Conn) { <-ctx.Done() }}.Accept()
		_, _ = c.Write(make([]byte, writeSlice))
		go func() { synctest.Wait(); c.Close() }()
		_, _ = c.Write(nil)
	})
}

func TestTLSGetsOneSlice(t *testing.T) {
	t.Parallel()
	c, _ := Listener{Listener: eagerListener{}, TLS: true}.Accept()
	if n, _ := c.Read(make([]byte, 64<<10)); n != readSlice {
		t.Errorf("TLS gets %d bytes at once", n)
	}
}

// replay is a connection whose client has sent everything.
type replay struct {
	net.Conn

	sent io.Reader
}

func (r replay) Read(b []byte) (int, error) { return r.sent.Read(b) }

// tlsRecords returns n records that each have size bytes after the header.
func tlsRecords(n, size int) []byte {
	return bytes.Repeat(append([]byte{23, 3, 3, byte(size >> 8), byte(size)}, make([]byte, size)...), n)
}

func TestShortRecordsWaitBeforeTLSGetsThem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sent   []byte
		yields int
	}{
		"a request":   {tlsRecords(2, 1000), 0},
		"an upload":   {tlsRecords(1, 16<<10), 1},
		"key updates": {tlsRecords(100, 22), 6},
	} {
		yields := 0
		_, _ = (&conn{Conn: replay{sent: bytes.NewReader(c.sent)}, tls: true, reading: func() { yields++ }}).Read(make([]byte, readSlice))
		if yields != c.yields {
			t.Errorf("%s: the first read lets others run %d times, want %d", name, yields, c.yields)
		}
	}
}

func TestRecordsCanBeSplitAnywhere(t *testing.T) {
	t.Parallel()
	sent := append(tlsRecords(3, 0), tlsRecords(4, 300)...)
	for size := 1; size <= len(sent); size++ {
		found, r := 0, Records{}
		for piece := range slices.Chunk(sent, size) {
			found += r.Count(piece)
		}
		if found != 7 {
			t.Fatalf("found %d records in pieces of %d bytes, want 7", found, size)
		}
	}
}
