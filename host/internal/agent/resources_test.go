package agent

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func parse(t *testing.T, text string) resource.Resources {
	t.Helper()
	r, err := resource.Parse(text, "*")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// uses makes a task ask for these resources.
func uses(t *testing.T, text string) taskOption {
	return with(func(ti *mesos.TaskInfo) {
		ti.Resources = wire.ToMesos(parse(t, text).Allocate("*"), wire.Format{RefinedReservations: true, AllocationInfo: true})
	})
}

// told returns the totals that the master was told.
func told(t *testing.T, effects []Effect) []string {
	t.Helper()
	var out []string
	for _, e := range effects {
		send, ok := e.(SendMaster)
		if !ok || send.Msg.GetResourcesChanged() == nil {
			continue
		}
		var all []*mesos.Resource
		for _, encoded := range send.Msg.GetResourcesChanged().GetResources() {
			r := &mesos.Resource{}
			if err := proto.Unmarshal(encoded, r); err != nil {
				t.Fatal(err)
			}
			all = append(all, r)
		}
		total, err := wire.FromMesos(all)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, total.String())
	}
	return out
}

// TestResourcesShrink loses two of four GPUs while tasks use three.
func TestResourcesShrink(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;gpus:4") })
	r.register()
	big, small := r.run("big", uses(t, "cpus:1;gpus:2")), r.run("small", uses(t, "cpus:1;gpus:1"))
	left := parse(t, "cpus:4;gpus:2")
	r.step(ResourcesChanged{Total: left})
	if got := told(t, r.did); len(got) != 1 || got[0] != left.String() {
		t.Fatalf("the master was told %q", got)
	}
	s := r.a.State()
	if m := s.Metrics(r.now.Wall); !s.Total.Equal(left) || m["slave/gpus_total"] != 2 || m["slave/gpus_used"] != 3 || len(s.Info.Resources) != 2 {
		t.Errorf("total %s, description %v", s.Total, s.Info)
	}
	refused := func(id, resources string) {
		t.Helper()
		r.say(runMessage("f1", id, uses(t, resources)))
		r.expect("append", "update "+id+" TASK_LOST REASON_RESOURCES_UNKNOWN", "timer update 10s")
	}
	refused("none left", "gpus:1")
	r.exited(small, 0)
	refused("still none left", "gpus:1")
	r.launch("without", uses(t, "cpus:3"))
	r.exited(big, 0)
	refused("more than there are", "gpus:3")
	r.launch("last", uses(t, "gpus:2"))
	r.step(ResourcesChanged{Total: left})
	r.expect()
}

// A change that comes while the agent registers is told once the master has registered it.
func TestResourcesChangeDuringRegistration(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;gpus:4") })
	r.connect()
	r.step(ResourcesChanged{Total: parse(t, "cpus:4;gpus:3")})
	if got := told(t, r.did); len(got) > 0 {
		t.Fatalf("told %q before the registration", got)
	}
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: testAgent}}})
	r.step(Synced{ID: 1})
	if got := told(t, r.did); len(got) != 1 {
		t.Fatalf("told %q after the registration", got)
	}
	r.step(MasterGone{Conn: testConn})
	r.log = nil
	r.register()
	if got := told(t, r.log); len(got) > 0 {
		t.Errorf("told %q, although the registration had it", got)
	}
}

// A restarted agent with fewer resources keeps its tasks, and counts what they use.
func TestRestartWithFewerResources(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;gpus:4") })
	r.register()
	c := r.run("t1", uses(t, "cpus:1;gpus:4"))
	r.cfg.Resources = parse(t, "cpus:4;gpus:3")
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42})
	if !r.a.free.Equal(parse(t, "cpus:3")) {
		t.Errorf("free: %s", r.a.free)
	}
	r.register()
	r.exited(c, 0)
	if !r.a.free.Equal(r.cfg.Resources) {
		t.Errorf("free after the task's end: %s", r.a.free)
	}
}
