package master

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

func TestRemovalRateLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.m.cfg.RemovalInterval = time.Minute
	var conns []ConnID
	var ids []string
	for _, host := range []string{"first", "answers", "second", "third"} {
		c, id := r.agent(host)
		conns, ids = append(conns, c), append(ids, id)
		r.advance(time.Second)
	}
	after := func(d time.Duration, want ...bool) {
		t.Helper()
		r.advance(d)
		for i, id := range ids {
			if got := r.m.State().Agent(id) != nil; got != want[i] {
				t.Fatalf("agent %d is registered: %v", i, got)
			}
		}
	}
	after(120*time.Second, false, true, true, true)
	r.say(conns[1], &linkv1.Pong{Number: r.m.pings[ids[1]].latest})
	after(30*time.Second, false, true, false, true)
	r.step(AuthorizerDown{})
	after(5*time.Minute, false, true, false, true)
	r.step(AuthorizerReady{})
	after(time.Minute, false, true, false, false)
	after(time.Minute, false, false, false, false)
}
