package events

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// A client that stops reading loses its connection once the state has moved on. One that only takes a few seconds doesn't.
func TestStalledReadIsDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(0)
		from, to := net.Pipe()
		go func() {
			defer to.Close()
			defer DropIfBehind(t.Context(), pipe{to}, auth.Anonymous, nil, &r.feed)()
			for err := error(nil); err == nil; {
				_, err = to.Write([]byte{0})
			}
		}()
		synctest.Wait()
		r.feed.Publish(new(2), []change{feed.MaxBehind + 1})
		time.Sleep(10 * time.Second)
		if _, err := from.Read(make([]byte, 1)); err != nil {
			t.Errorf("after a short pause: %v", err)
		}
		time.Sleep(50 * time.Second)
		if _, err := from.Read(make([]byte, 1)); err == nil {
			t.Error("the response is still open")
		}
		from.Close()
	})
}
