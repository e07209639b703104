package agent

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// The master is told about each change in the agent's refusal, even a change that happens during registration.
func TestMasterHearsOfRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.log = nil
	r.step(RefusalChanged{Refusal{DiskFull, "/\xff is full"}})
	r.step(MasterGone{Conn: testConn})
	r.connect()
	r.step(RefusalChanged{Refusal{PluginDown, "down"}})
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: testAgent, Reregistered: true}}})
	r.step(RefusalChanged{})
	var got []string
	for _, e := range r.log {
		sent, _ := e.(SendMaster)
		if m := sent.Msg.GetRegister(); m != nil {
			got = append(got, "register: "+m.GetRefusal())
		}
		if m := sent.Msg.GetRefusalChanged(); m != nil {
			got = append(got, m.GetReason())
		}
	}
	if want := []string{"/? is full", "register: /? is full", "down", ""}; !slices.Equal(got, want) {
		t.Errorf("the master heard %q, want %q", got, want)
	}
}

// A hold keeps the master from offering the agent, but doesn't make it unfit for launches that are under way.
func TestHoldOnlyStopsOffers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.log = nil
	r.step(HoldChanged{Reason: "behind"})
	if r.a.unfit.Reason != "" {
		t.Errorf("the agent refuses launches: %s", r.a.unfit.Reason)
	}
	r.step(RefusalChanged{Refusal{PluginDown, "down"}})
	r.step(RefusalChanged{})
	r.step(HoldChanged{})
	var got []string
	for _, e := range r.log {
		if sent, _ := e.(SendMaster); sent.Msg.GetRefusalChanged() != nil {
			got = append(got, sent.Msg.GetRefusalChanged().GetReason())
		}
	}
	if want := []string{"behind", "down", "behind", ""}; !slices.Equal(got, want) {
		t.Errorf("the master heard %q, want %q", got, want)
	}
}

// The master would offer a port a second time if its static reservation changed while a task uses it.
func TestPortInUseIsNotOfferedToAnotherRole(t *testing.T) {
	t.Parallel()
	for after, want := range map[string]string{"cpus:4;ports(web):[80-90]": portClashReason, "cpus:4;ports:[80-80];ports(web):[81-90]": ""} {
		r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;ports:[80-90]") })
		r.register()
		c := r.run("t1", uses(t, "cpus:1;ports:[80-80]"))
		r.cfg.Resources = parse(t, after)
		r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42})
		if r.register(); r.a.link.refusal != want {
			t.Errorf("with %s, the master heard %q, want %q", after, r.a.link.refusal, want)
		}
		if r.exited(c, 0); r.a.link.refusal != "" {
			t.Errorf("after the task has ended, the master heard %q", r.a.link.refusal)
		}
	}
}
