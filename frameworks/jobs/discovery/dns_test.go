package discovery

import (
	"net"
	"runtime"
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
