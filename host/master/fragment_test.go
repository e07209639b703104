package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func everyOtherPort(from int) string {
	var ranges []string
	for port := from; port < 32000; port += 2 {
		ranges = append(ranges, fmt.Sprint(port, "-", port))
	}
	return "ports:[" + strings.Join(ranges, ",") + "]"
}

func TestOffersCannotKeepPortsSplit(t *testing.T) {
	t.Parallel()
	const agents, withinLimit = 10, 4
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes, c.OfferTimeout = 1<<20, time.Minute })
	stream, id := r.subscribe(of("a", ""))
	even, odd, all := everyOtherPort(31000), everyOtherPort(31001), map[string]ConnID{}
	for i := range agents {
		conn, agent := r.agent(fmt.Sprint("h", i))
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, even)}, command(agent, agent, even)))
		r.mustOffer(id, "*", agent, odd)
		all[agent] = conn
		if r.advance(2 * time.Second); r.m.offersOn.first(agent) == nil {
			t.Error("an offer was rescinded while the task runs")
		}
		r.say(conn, update(id, agent, agent, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
		r.call(id, stream, acking(agent, agent, 1))
	}
	if r.advance(3 * time.Second); r.m.offers.len() != withinLimit {
		t.Errorf("%d offers are left after the tasks have ended, want %d", r.m.offers.len(), withinLimit)
	}
	// The remaining offers keep the other ports split, so it wouldn't help to rescind those.
	for agent := range all {
		if r.m.offersOn.first(agent) != nil {
			r.mustOffer(id, "*", agent, even)
		}
	}
	if r.advance(3 * time.Second); r.m.offers.len() != 2*withinLimit {
		t.Errorf("%d offers are left after the other ports were offered, want %d", r.m.offers.len(), 2*withinLimit)
	}
}
