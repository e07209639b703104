package discovery

import (
	"errors"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// flood is a reader that always has another query.
type flood struct{ dns.Reader }

func (flood) ReadUDP(*net.UDPConn, time.Duration) ([]byte, *dns.SessionUDP, error) {
	return nil, nil, nil
}

// Even on one CPU, a flood of queries must not make handler goroutines pile up.
func TestFloodsDoNotPileUp(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	before, most := runtime.NumGoroutine(), 0
	for range 1000 {
		_, _, _ = queryReader{flood{}, make(chan struct{}, 1)}.ReadUDP(nil, 0)
		go func() {}()
		most = max(most, runtime.NumGoroutine()-before)
	}
	if most > 100 {
		t.Errorf("%d handlers waited at once", most)
	}
}

// counter is a client that only counts its answers.
type counter struct {
	dns.ResponseWriter

	answers atomic.Int64
}

func (c *counter) WriteMsg(*dns.Msg) error {
	c.answers.Add(1)
	return nil
}

// With many CPUs, handlers spend most of a flood waiting for the lock of the host names. Each one keeps about 25 KB meanwhile.
func TestQueriesDoNotPileUpWhileHandlersWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, client, unlocked := &dns.Server{}, &counter{}, make(chan struct{})
		limitPackets(server, func(query *dns.Msg, _ bool) *dns.Msg { <-unlocked; return query })
		const queries = 1000
		var read atomic.Int64
		for range queries {
			go func() {
				_, _, _ = server.DecorateReader(flood{}).ReadUDP(nil, 0)
				read.Add(1)
				server.Handler.ServeDNS(client, nil)
			}()
			synctest.Wait()
		}
		if read.Load() != maxBusy {
			t.Errorf("%d queries were read while no handler could finish; want %d", read.Load(), maxBusy)
		}
		close(unlocked)
		if synctest.Wait(); client.answers.Load() != queries {
			t.Errorf("%d of %d queries were answered", client.answers.Load(), queries)
		}
	})
}

// failing is a reader that always returns an error.
type failing struct {
	dns.Reader

	err error
}

func (f failing) ReadUDP(*net.UDPConn, time.Duration) ([]byte, *dns.SessionUDP, error) {
	return nil, nil, &net.OpError{Op: "read", Net: "udp", Err: f.err}
}

// Errors stop the server, and on Windows, anybody can cause one with a long datagram. The reader is a fake, because Go can't open UDP
// sockets under Wine 8.
func TestLongDatagramIsNoError(t *testing.T) {
	t.Parallel()
	tooLong := os.NewSyscallError("wsarecvfrom", syscall.Errno(10040))
	for from, want := range map[error]error{tooLong: nil, net.ErrClosed: net.ErrClosed} {
		if _, _, err := (queryReader{failing{err: from}, make(chan struct{}, 1)}).ReadUDP(nil, 0); !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", from, err, want)
		}
	}
}
