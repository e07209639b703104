package scheduler

import (
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestHintForJobsOutsideTheNetwork(t *testing.T) {
	t.Parallel()
	team, inside := &Team{Domain: "web.mezzo"}, map[string]bool{"redis": true, "db.shop": true}
	for _, c := range []struct {
		task job.Task
		want string
	}{
		{job.Task{Command: "redis-cli -h redis ping"}, "mentions redis,"},
		{job.Task{Env: map[string]string{"URL": "pg://u@db.shop.web.mezzo:5432/x"}}, "mentions db.shop,"},
		{job.Task{Command: "redis-cli ping"}, ""},
		{job.Task{Command: "redis-cli -h redis ping", Networks: []string{"cluster"}, ClusterNetwork: true}, ""},
	} {
		if got := team.outsideHint(&job.Spec{Name: "a", Task: c.task}, inside); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c.task, got)
		}
	}
}

// If an instance has no forwarded port, the prober uses the agent's port. A machine that refuses the connection is alive.
func TestMachineOfAnInstanceWithoutPortsIsProbed(t *testing.T) {
	t.Parallel()
	agent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	p := newProber(nil)
	p.noteAgents([]*fleet.Agent{{ID: "a", Port: int(netip.MustParseAddrPort(agent.Addr().String()).Port())}})
	p.list(job.NewState().Apply(job.Change{
		Jobs:      []*job.Job{{Name: "db", Versions: []*job.Version{{Spec: job.Spec{Task: job.Task{Networks: []string{"cluster"}, ClusterNetwork: true}}}}}},
		Instances: []*job.Instance{{ID: "db.1", Job: "db", Agent: "a", Address: "127.0.0.1", IP: "10.64.0.1", Phase: job.Running}},
	}))
	b := p.probes[probeKey{"db.1", job.Reachable}]
	if b == nil || b.address != agent.Addr().String() {
		t.Fatalf("the probe is %+v", b)
	}
	must(t, p.try(t.Context(), b))
	must(t, agent.Close())
	must(t, p.try(t.Context(), b))
}

func TestInstancesShareTheProbeOfTheirMachine(t *testing.T) {
	t.Parallel()
	tries, count := machineTries{}, map[string]int{}
	for _, b := range []*probe{
		{address: "a", ofMachine: true}, {address: "a", ofMachine: true}, {address: "b", ofMachine: true}, {address: "c"}, {address: "c"},
	} {
		must(t, tries.share(b, func() error { count[b.address]++; return nil })())
	}
	if want := map[string]int{"a": 1, "b": 1, "c": 2}; !maps.Equal(count, want) {
		t.Errorf("the attempts are %v, want %v", count, want)
	}
}

// A port's `listen` setting changes the PORT variables. Its `to` setting doesn't, because Marathon apps expect these
// variables to hold the agent's port.
func TestListenSetsThePortsVariables(t *testing.T) {
	t.Parallel()
	env := task{
		&job.Task{Ports: []job.Port{{Name: "a", To: 80, Listen: 80}, {Name: "b", To: 81}}},
		&job.Instance{Ports: []job.BoundPort{{Name: "a", Number: 31000}, {Name: "b", Number: 31001}}}, &job.Version{},
	}.environment()
	if env["PORT"] != "80" || env["PORT_B"] != "31001" {
		t.Errorf("got %v", env)
	}
}
