package master

import (
	"fmt"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// splitAndHold launches a task with every other port on each of 5 agents, and then ends it. Meanwhile, its framework holds the other
// 500 ports in that many offers.
func (r rangeRig) splitAndHold(offers int) (framework string, agents []string) {
	r.t.Helper()
	stream, id := r.subscribe(of("a", ""))
	even, each := separatePorts(31000, 500), 500/offers
	for i := range 5 {
		conn, agent := r.agent(fmt.Sprint("h", i))
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, even)}, command(agent, agent, even)))
		for n := range offers {
			r.mustOffer(id, "*", agent, separatePorts(31001+2*n*each, each))
		}
		if r.advance(2 * time.Second); r.m.offersOn.size(agent) != offers {
			r.t.Fatalf("%d offers are left while the task runs, want all %d", r.m.offersOn.size(agent), offers)
		}
		r.say(conn, update(id, agent, agent, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
		r.call(id, stream, acking(agent, agent, 1))
		agents = append(agents, agent)
	}
	r.advance(2 * time.Second)
	return id, agents
}

func TestOffersCannotKeepPortsSplit(t *testing.T) {
	t.Parallel()
	const withinLimit = 2
	r := newRangeRig(t)
	id, agents := r.splitAndHold(1)
	if r.m.offers.len() != withinLimit {
		t.Errorf("%d offers are left after the tasks have ended, want %d", r.m.offers.len(), withinLimit)
	}
	// The remaining offers keep the other ports split, so it wouldn't help to rescind those.
	for _, agent := range agents {
		if r.m.offersOn.first(agent) != nil {
			r.mustOffer(id, "*", agent, separatePorts(31000, 500))
		}
	}
	if r.advance(3 * time.Second); r.m.offers.len() != 2*withinLimit {
		t.Errorf("%d offers are left after the other ports were offered, want %d", r.m.offers.len(), 2*withinLimit)
	}
}

func TestSmallOffersCannotKeepPortsSplit(t *testing.T) {
	t.Parallel()
	r, ranges := newRangeRig(t), 0
	_, agents := r.splitAndHold(10)
	for _, agent := range agents {
		ranges += countRanges(r.m.agents.get(agent).Free)
	}
	if most := r.m.maxRanges() + 2*usualRanges*len(agents); ranges > most {
		t.Errorf("the free ports have %d ranges, want at most %d", ranges, most)
	}
}

// Ports merge only if both halves are free at the same time.
func TestOffersCannotTakeTurnsKeepingPortsSplit(t *testing.T) {
	t.Parallel()
	r := newRangeRig(t)
	id, agents := r.splitAndHold(1)
	agent := agents[len(agents)-1]
	r.mustOffer(id, "*", agent, separatePorts(31000, 500))
	r.advance(fragmentInterval / 2)
	r.mustOffer(id, "*", agent, separatePorts(31001, 500))
	r.advance(time.Millisecond)
	if n := r.m.offersOn.size(agent); n > 0 {
		t.Errorf("%d offers keep the ports split", n)
	}
}
