package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// fleet has agents that answer all pings until they are cut off.
type fleet struct {
	*rig
	ids    []string
	conns  []ConnID
	silent map[int]bool
}

func newFleet(t *testing.T, agents int, change ...func(*Config)) *fleet {
	byDefault := func(c *Config) { c.PingsWhileDisconnected = true }
	f := &fleet{rig: newRig(t, append([]func(*Config){byDefault}, change...)...), silent: map[int]bool{}}
	for n := range agents {
		conn, id := f.agent(fmt.Sprint("h", n))
		f.conns, f.ids = append(f.conns, conn), append(f.ids, id)
	}
	f.answer()
	return f
}

func (f *fleet) answer() {
	for n, id := range f.ids {
		if p := f.m.pings[id]; p != nil && p.missed > 0 && !f.silent[n] {
			f.say(f.conns[n], &linkv1.Pong{Number: p.latest})
		}
	}
}

// pass lets some seconds pass, and then checks how many agents are unreachable.
func (f *fleet) pass(seconds, unreachable int) {
	f.t.Helper()
	for range seconds {
		f.advance(time.Second)
		f.answer()
	}
	if got := len(f.reg.Unreachable); got != unreachable {
		f.t.Fatalf("after %s, %d agents are unreachable, want %d", f.now.Wall.Sub(testStart), got, unreachable)
	}
}

// cutOff silences the given number of agents, starting with the first. Their connections end 30 seconds later, as real ones do.
func (f *fleet) cutOff(agents int) {
	f.t.Helper()
	for n := range agents {
		f.silent[n] = true
	}
	f.pass(30, 0)
	for n := range agents {
		f.step(AgentGone{Conn: f.conns[n]})
	}
}

func (f *fleet) comeBack(n int) {
	host := fmt.Sprint("h", n)
	f.conns[n], f.silent[n] = f.connect("instance-"+host), false
	f.say(f.conns[n], registering(agentInfo(f.ids[n], host), nil))
}

func TestWhenCutOffAgentsBecomeUnreachable(t *testing.T) {
	t.Parallel()
	const pings, timeout = 75, 30 + 600
	for name, c := range map[string]struct {
		agents, cut, seconds int
		change               func(*Config)
	}{
		"the only one": {agents: 1, cut: 1, seconds: pings},
		"two of three": {agents: 3, cut: 2, seconds: pings},
		"half":         {agents: 6, cut: 3, seconds: pings},
		"over half":    {agents: 5, cut: 3, seconds: timeout},
		"all":          {agents: 3, cut: 3, seconds: timeout},
		"long explicit timeout": {agents: 3, cut: 1, seconds: timeout, change: func(c *Config) {
			c.PingsWhileDisconnected = false
		}},
		"short explicit timeout": {agents: 3, cut: 3, seconds: 30 + 10, change: func(c *Config) {
			c.PingsWhileDisconnected, c.ReregisterTimeout = false, 10*time.Second
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, c.agents, func(cfg *Config) {
				if c.change != nil {
					c.change(cfg)
				}
			})
			f.cutOff(c.cut)
			f.pass(c.seconds-30-1, 0)
			f.pass(1, c.cut)
		})
	}
}

func TestOutageWithOpenConnections(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 4)
	f.silent = map[int]bool{0: true, 1: true, 2: true}
	f.pass(90+599, 0)
	f.pass(1, 3)
}

// The last agents to return from an outage keep their extended timeout. After that, an agent that disconnects alone gets
// the usual timeout again.
func TestOutageEndsGradually(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 4)
	f.cutOff(4)
	f.pass(120, 0)
	for n := range 4 {
		f.comeBack(n)
		f.pass(90, 0)
	}
	f.step(AgentGone{Conn: f.conns[0]})
	f.pass(74, 0)
	f.pass(1, 1)
}

func TestRestartsOfAnAgentLoseNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	info := framework("x", partitionAware)
	stream, id := f.subscribe(info)
	agent := f.ids[0]
	f.call(id, stream, accepting([]string{f.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	f.say(f.conns[0], update(id, agent, "t", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
	for wait := range 16 { // disconnect at each second of the ping interval
		f.pass(wait, 0)
		f.step(AgentGone{Conn: f.conns[0]})
		f.pass(30, 0)
		f.conns[0] = f.connect("instance-h0")
		tasks := []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}
		f.say(f.conns[0], registering(agentInfo(agent, "h0"), tasks, withID(info, id)))
	}
	f.pass(700, 0)
	if got := f.statuses(stream); len(got) != 1 {
		t.Errorf("statuses are %v", got)
	}
}

func TestHowLongANewLeaderWaits(t *testing.T) {
	t.Parallel()
	const pings, timeout = 75, 600
	for name, c := range map[string]struct {
		agents, back, seconds int
		explicit              bool
	}{
		"one of three is missing": {agents: 3, back: 2, seconds: pings},
		"half are missing":        {agents: 4, back: 2, seconds: pings},
		"two of three":            {agents: 3, back: 1, seconds: timeout},
		"the only one":            {agents: 1, seconds: timeout},
		"all":                     {agents: 5, seconds: timeout},
		"explicit timeout":        {agents: 3, back: 2, seconds: timeout, explicit: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, c.agents, func(cfg *Config) { cfg.PingsWhileDisconnected = !c.explicit })
			f.elect()
			for n := range c.back {
				f.comeBack(n)
			}
			f.pass(c.seconds-1, 0)
			f.pass(1, c.agents-c.back)
		})
	}
}

// When a whole cluster starts slowly, even the last machine gets the extended timeout.
func TestClusterStartsGradually(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 4)
	f.elect()
	for n := range 4 {
		f.pass(120, 0)
		f.comeBack(n)
	}
	f.pass(600, 0)
}

// Agents can't reconnect while the authorizer is down, so that time doesn't count against them.
func TestPingsDontCountWithoutAuthorizer(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	f.cutOff(1)
	f.step(AuthorizerDown{})
	f.pass(300, 0)
	f.step(AuthorizerReady{})
	f.pass(44, 0)
	f.pass(1, 1)
}

func TestAgentReturnsWithANewAddress(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	register := func(certificate, id, host, address string) ConnID {
		c, msg := r.connectAs(certificate, "instance-h1"), registering(agentInfo(id, host), nil)
		msg.HttpAddress = address
		r.say(c, msg)
		return c
	}
	refused := func(c ConnID, why string, shutdown bool) {
		t.Helper()
		if got := r.links[c][0].GetRefused(); !strings.Contains(got.GetReason(), why) || got.GetShutdown() != shutdown {
			t.Errorf("got %v, want a refusal with %q and shutdown = %t", r.links[c], why, shutdown)
		}
	}
	old := register("one", "", "h1", "10.0.0.1:5051")
	id := r.registered(old)
	early := register("one", id, "h1", "10.0.0.2:5051")
	refused(early, `still connected with the address "10.0.0.1:5051"`, false)
	if r.cut[old] {
		t.Error("a copy of the agent has ended its connection")
	}
	if r.step(AgentGone{Conn: old}); !r.cut[early] {
		t.Error("the agent isn't made to try again")
	}
	refused(register("two", id, "h1", "10.0.0.2:5051"), `the certificate of "one"`, false)
	refused(register("one", id, "h2", "10.0.0.2:5051"), `from "h1" to "h2"`, true)
	if got := r.registered(register("one", id, "h1", "10.0.0.2:5051")); got != id {
		t.Fatalf("the agent is registered as %s, want %s", got, id)
	}
	stream, f := r.subscribe(framework("x"))
	r.mustOffer(f, "*", id, "cpus:1")
	offer := r.streams[stream][len(r.streams[stream])-1].GetOffers().GetOffers()[0]
	if got := offer.GetUrl().GetAddress().GetIp(); got != "10.0.0.2" {
		t.Errorf("offers have the address %s", got)
	}
}
