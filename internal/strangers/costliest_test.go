package strangers

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// manyHosts returns a function that connects from a new host and sends some bytes. Its result ends when the connection is closed.
func manyHosts(b Budget) func(bytes int) context.Context {
	p, hosts := &pipes{}, 0
	b.Paced = false
	l := Limit(p, b)
	return func(bytes int) context.Context {
		client, server := net.Pipe()
		defer client.Close()
		hosts++
		p.next = from{server, fmt.Sprintf("10.0.%d.%d", hosts/256, hosts%256)}
		c, _ := l.Accept()
		go func() { _, _ = client.Write(make([]byte, bytes)) }()
		_, _ = io.ReadFull(c, make([]byte, bytes))
		return ConnContext(context.Background(), c)
	}
}

// A client waits for a round trip in the middle of its handshake. It must outlast many new connections, whatever their size.
func TestClientOutlastsFloodOfAnySize(t *testing.T) {
	t.Parallel()
	handshakes, web := Handshakes(8<<20), Budget{Each: 4000, PerByte: 1, Total: 250 * 8000, Bursts: true}
	for name, c := range map[string]struct {
		budget       Budget
		honest, want int
		flood        []int
	}{
		"large":             {handshakes, 1500, 200, []int{28_000}},
		"medium":            {handshakes, 1500, 200, []int{4000}},
		"small":             {handshakes, 1500, 200, []int{1}},
		"mixed":             {handshakes, 1500, 150, []int{28_000, 0, 0, 0, 1, 4000}},
		"long certificates": {handshakes, 20_000, 900, []int{0}},
		"HTTP":              {web, 4000, 200, []int{27_000}},
	} {
		synctest.Test(t, func(t *testing.T) {
			connect := manyHosts(c.budget)
			for i := range 2 * c.want {
				connect(c.flood[i%len(c.flood)])
			}
			honest := connect(c.honest)
			for i := range c.want {
				if connect(c.flood[i%len(c.flood)]); honest.Err() != nil {
					t.Errorf("%s: the client outlasted %d connections, want %d", name, i, c.want)
					return
				}
			}
		})
	}
}

// Nobody waits for a crowd whose oldest connection is stale, so that one must not stay just because it's small.
func TestStaleConnectionIsClosedFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		connect := manyHosts(Handshakes(2 << 20))
		stale := connect(0)
		time.Sleep(patience)
		for range 3 {
			connect(28_000)
		}
		if stale.Err() == nil {
			t.Error("the stale connection is still open")
		}
	})
}
