package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// cappedRig has one agent with the ports 31000 to 31999.
type cappedRig struct {
	*rig
	conn ConnID
	id   string
	n    int
}

func newCappedRig(t *testing.T, percents map[string]int) *cappedRig {
	r := &cappedRig{rig: newRig(t, func(c *Config) { c.MaxAgentShare, c.OfferTimeout = percents, 50*time.Second })}
	r.conn, r.id = r.agent("h1")
	return r
}

var usualCaps = map[string]int{"ports": 75}

// launch launches a task in a new framework, and returns the framework.
func (r *cappedRig) launch(principal, text string, want bool) string {
	r.t.Helper()
	r.n++
	stream, id := r.subscribe(of(principal, ""))
	before := r.m.tasks.len()
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", r.id, text)}, command(fmt.Sprint(r.n), r.id, text)))
	if got := r.m.tasks.len() > before; got != want {
		r.t.Fatalf("%s for %q launched: %t; statuses: %v", text, principal, got, r.statuses(stream))
	}
	if !want && !strings.Contains(r.lastStatus(stream).GetMessage(), "max_agent_share") {
		r.t.Fatalf("%s for %q got %v", text, principal, r.lastStatus(stream))
	}
	return id
}

func TestTenantLeavesPorts(t *testing.T) {
	t.Parallel()
	type launch struct {
		principal, resources string
		want                 bool
	}
	for name, launches := range map[string][]launch{
		"in one task": {{"a", "mem:1;ports:[31000-31750]", false}, {"a", "mem:1;ports:[31000-31749]", true}},
		"in several frameworks": {
			{"a", "mem:1;ports:[31000-31749]", true}, {"a", "mem:1;ports:[31750-31750]", false}, {"a", "mem:1", true},
			{"b", "mem:1;ports:[31750-31999]", false}, {"b", "mem:1;ports:[31750-31937]", true},
		},
		"the last few":         {{"", "mem:1;ports:[31000-31983]", true}, {"a", "mem:1;ports:[31984-31999]", true}},
		"with the whole agent": {{"a", "cpus:8;ports:[31000-31999]", true}},
		"beside a large task":  {{"a", "cpus:8", true}, {"a", "mem:1;ports:[31000-31999]", false}},
		"another resource":     {{"a", "disk:501", false}, {"a", "disk:500", true}, {"a", "disk:1", false}, {"b", "disk:250", true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newCappedRig(t, map[string]int{"ports": 75, "disk": 50, "mem": 100})
			for _, l := range launches {
				r.launch(l.principal, l.resources, l.want)
			}
		})
	}
}

func TestPortsCountAfterTeardown(t *testing.T) {
	t.Parallel()
	r := newCappedRig(t, usualCaps)
	id := r.launch("a", "mem:1;ports:[31000-31749]", true)
	r.step(Teardown{Framework: id})
	r.launch("a", "mem:1;ports:[31750-31750]", false)
	r.say(r.conn, update(id, r.id, "1", 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	r.launch("a", "mem:1;ports:[31000-31749]", true)
}

func TestPortsCountAfterFailover(t *testing.T) {
	t.Parallel()
	r := newCappedRig(t, usualCaps)
	id := r.launch("a", "mem:1;ports:[31000-31749]", true)
	task := &linkv1.Task{FrameworkId: id, TaskInfo: r.m.tasks.get(taskKey(id, "1")).Encoded, LatestState: int32(mesos.TaskState_TASK_RUNNING)}
	r.cfg.ID = "next"
	r.elect()
	r.conn = r.connect("instance-h1")
	r.say(r.conn, registering(agentInfo(r.id, "h1"), []*linkv1.Task{task}, of("a", id)))
	r.launch("a", "mem:1;ports:[31750-31750]", false)
	r.launch("b", "mem:1;ports:[31750-31750]", true)
}

func TestReservedPortsCount(t *testing.T) {
	t.Parallel()
	r := newCappedRig(t, usualCaps)
	stream, id := r.subscribe(tenant("a"))
	for _, c := range []struct {
		ports string
		want  int
	}{{"ports:[31000-31750]", 0}, {"ports:[31000-31749]", 1}, {"ports:[31750-31750]", 1}} {
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", r.id, c.ports)}, reserving("", reservedFor(c.ports, "a", "eng/web"))))
		if got := len(r.ordered(r.conn)); got != c.want {
			t.Fatalf("after %s, there are %d reservations", c.ports, got)
		}
	}
	r.launch("a", "mem:1;ports:[31750-31750]", false)
	r.step(ApplyOperation{Agent: r.id, Operation: reserving("", reservedFor("ports:[31750-31999]", "operator", "eng/web")), Principal: "operator", Reply: 1})
	if got := r.replies[1]; got.Code != ReplyOK {
		t.Errorf("the operator can't reserve the rest: %s", got.Message)
	}
}

// A quota cuts down the cpus and mem of an offer, but not its ports.
func TestOffersCannotHoardPorts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		principal string
		offers    []string
		lasts     time.Duration
	}{
		"all ports":              {"a", []string{"cpus:1;mem:32;ports:[31000-31999]"}, hoardingTimeout},
		"in two offers":          {"a", []string{"mem:32;ports:[31000-31499]", "mem:32;ports:[31500-31999]"}, hoardingTimeout},
		"within the cap":         {"a", []string{"cpus:1;mem:32;ports:[31000-31749]"}, 50 * time.Second},
		"the rest in an offer":   {"a", []string{"cpus:1;mem:32;ports:[31000-31999]", "cpus:7"}, hoardingTimeout},
		"nothing left to run on": {"a", []string{"cpus:8;mem:32;ports:[31000-31999]"}, 50 * time.Second},
		"the whole agent":        {"a", []string{testTotal}, 50 * time.Second},
		"without a principal":    {"", []string{"cpus:1;mem:32;ports:[31000-31999]"}, 50 * time.Second},
	} {
		r := newCappedRig(t, usualCaps)
		_, id := r.subscribe(of(c.principal, ""))
		for _, text := range c.offers {
			r.mustOffer(id, "*", r.id, text)
		}
		r.advance(c.lasts - time.Second)
		before := r.m.offers.len()
		r.advance(time.Second)
		if after := r.m.offers.len(); before != len(c.offers) || after == before {
			t.Errorf("%s: %d offers just before %s, and %d then", name, before, c.lasts, after)
		}
	}
}

// A tenant's own task can fill the agent. That protects its offer only if the task was there first.
func TestOwnTaskDoesntHideHoarding(t *testing.T) {
	t.Parallel()
	const ports, rest = "cpus:1;mem:32;ports:[31000-31999]", "cpus:7;mem:32"
	for _, taskFirst := range []bool{true, false} {
		r := newCappedRig(t, usualCaps)
		stream, id := r.subscribe(of("a", ""))
		if !taskFirst {
			r.mustOffer(id, "*", r.id, ports)
		}
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", r.id, rest)}, command("t", r.id, rest)))
		if taskFirst {
			r.mustOffer(id, "*", r.id, ports)
		}
		if r.advance(hoardingTimeout); (r.m.offers.len() == 1) != taskFirst {
			t.Errorf("the task came first: %v; %d offers are left", taskFirst, r.m.offers.len())
		}
	}
}
