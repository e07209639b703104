package discovery

import (
	"errors"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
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
		_, _, _ = queryReader{flood{}}.ReadUDP(nil, 0)
		go func() {}()
		most = max(most, runtime.NumGoroutine()-before)
	}
	if most > 100 {
		t.Errorf("%d handlers waited at once", most)
	}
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
		if _, _, err := (queryReader{failing{err: from}}).ReadUDP(nil, 0); !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", from, err, want)
		}
	}
}
