package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// separatePorts returns n ports with gaps between them.
func separatePorts(from, n int) string {
	ranges := make([]string, n)
	for i := range ranges {
		ranges[i] = fmt.Sprint(from+2*i, "-", from+2*i)
	}
	return "ports:[" + strings.Join(ranges, ",") + "]"
}

// rangeRig is a cluster in which a principal can have 1,024 ranges.
type rangeRig struct{ *rig }

func newRangeRig(t *testing.T) rangeRig {
	return rangeRig{newRig(t, withSecret, func(c *Config) { c.MaxPrincipalBytes, c.OfferTimeout = 1024*rangeShare, time.Minute })}
}

// launches reports whether a new framework of the principal can launch a task on a new agent.
func (r rangeRig) launches(principal, resources string) bool {
	r.t.Helper()
	stream, id := r.subscribe(of(principal, ""))
	_, agent := r.agent(id)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, resources)}, command("t", agent, resources)))
	if r.m.State().Task(id, "t") != nil {
		return true
	}
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_ERROR || !strings.Contains(s.GetMessage(), "consecutive ports") {
		r.t.Fatalf("the task failed for another reason: %v", s)
	}
	return false
}

// split launches a task and an executor with 250 ranges each for the principal "web".
func (r rangeRig) split() (conn ConnID, agent, framework string) {
	conn, agent = r.agent("h1")
	stream, id := r.subscribe(of("web", ""))
	op := grouping("e", command("t", agent, "cpus:1;"+separatePorts(31000, 250)))
	op.LaunchGroup.Executor.Resources = command("", "", "cpus:1;mem:32;disk:1;"+separatePorts(31500, 250)).GetResources()
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:2;mem:32;disk:1;ports:[31000-31999]")}, op))
	return conn, agent, id
}

func TestRangesOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	r := newRangeRig(t)
	conn, agent, id := r.split()
	for _, c := range []struct {
		principal, resources string
		want                 bool
	}{
		{"web", separatePorts(31000, 500), true},
		{"web", separatePorts(31000, 25), false},
		{"web", separatePorts(31000, 23), true},
		{"web", "ports:[31000-31500]", true},
		{"web", "ports:[31000-31000]", false},
		{"web", "cpus:1", true},
		{"db", separatePorts(31000, 500), true},
		{"", separatePorts(31000, 500), true},
		{"", separatePorts(31000, 500), true},
		{"", separatePorts(31000, 500), true},
	} {
		if got := r.launches(c.principal, c.resources); got != c.want {
			t.Fatalf("%q launches %.40s: %t, want %t", c.principal, c.resources, got, c.want)
		}
	}
	r.say(conn, &linkv1.ExecutorExited{FrameworkId: id, ExecutorId: "e"})
	if !r.launches("web", separatePorts(31000, 250)) {
		t.Error("an executor that has ended still counts")
	}
	r.markGone(agent, 1)
	if !r.launches("web", separatePorts(31000, 250)) {
		t.Error("a task that is gone still counts")
	}
}

func TestRangesOfRemovedFrameworksCount(t *testing.T) {
	t.Parallel()
	r := newRangeRig(t)
	_, _, id := r.split()
	r.step(Teardown{Framework: id, Reply: 1})
	r.settle()
	if !r.launches("web", separatePorts(31000, 500)) || r.launches("web", separatePorts(31000, 25)) {
		t.Errorf("the master counts the ranges %v", r.m.launched.ranges)
	}
}

// A failover makes no room. But an agent that was taken over can't use up a principal's ranges with tasks that nobody has launched.
func TestInheritedRangesCount(t *testing.T) {
	t.Parallel()
	for _, proven := range []bool{true, false} {
		r := newRangeRig(t)
		conn, agent, id := r.split()
		report := r.reportOf(conn, agent, "h1", of("web", id))
		if !proven {
			report.Tasks[0].Proof[0]++
			report.Executors[0].Proof[0]++
		}
		r.cfg.ID += "x"
		r.elect()
		r.say(r.connect("instance-h1"), report)
		if !r.launches("web", separatePorts(31000, 500)) || r.launches("web", separatePorts(31000, 25)) == proven {
			t.Errorf("proven: %t; the master counts the ranges %v", proven, r.m.launched.ranges)
		}
	}
}
