package discovery

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
)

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
