//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An agent tries other resources and attributes, and goes back to its first file while tasks and a reservation use the extra.
func TestAgentChangesAndGoesBack(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Resources: "cpus:4;mem:4000;disk:1000;ports:[31000-31009]", Agent: `attributes = { pool = "old" }`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	id, events := agentIDs(c)[0], subscribeAt(t, c.Address+"/api/v1", typeJSON, cluster.Login{})
	threeCPUs := cluster.Resources(cluster.Scalar("cpus", 3), cluster.Scalar("mem", 64))
	f.Run(cluster.Shell("first", "sleep 100000", threeCPUs))
	stay := cluster.ProcessesOf(t, f.Await("first", mesos.TaskState_TASK_RUNNING))
	edited := func(policy string, oldnew ...string) string {
		return replaced(t, a.Config, append(oldnew, "work_dir ", fmt.Sprintf("reconfiguration_policy = %q\n  work_dir ", policy))...)
	}
	restart := func(path string) {
		a.End(syscall.SIGTERM)
		a.Args = []string{"agent", path}
		c.Restart(a)
	}
	more := []string{"cpus:4;", "cpus:8;licenses:2;", `pool = "old"`, `pool = "new"`}
	awaitRefusal(t, edited("equal", more...), "incompatible agent info")
	awaitRefusal(t, edited("additive", more...), "attribute pool must not be changed")
	awaitRefusal(t, edited("any", "cpus:4;", "cpus:2;"), "lack cpus:1 that running tasks use")
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", edited("any", "cpus:4;", "cpus:3;")), 0)
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", edited("any", more...)), 0)

	restart(edited("any", more...))
	events.await(t, "AGENT_ADDED")
	awaitOffer(t, f, "new", 5)
	f.Run(cluster.Shell("second", "sleep 100000", threeCPUs))
	stay = append(stay, cluster.ProcessesOf(t, f.Await("second", mesos.TaskState_TASK_RUNNING))...)
	awaitRefusal(t, edited("any", "cpus:4;", "cpus:4;licenses:2;"), "lack cpus:2 that running tasks use")
	f.StepAside()
	mustSay(t, c.Mezzo("reserve", id, "licenses:1", "--role", "kept"), 0)
	awaitRefusal(t, edited("any", "cpus:4;", "cpus:8;"), "no room for these reservations and volumes: licenses")

	// A new leader has the attributes from its registry, before the agent returns.
	a.End(syscall.SIGTERM)
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", a.Config), 0)
	c.Master.Kill()
	c.Master.Start()
	awaitText(t, documentOf(c, "/slaves"), `"recovered_slaves":\[.*"value":"new"`)

	a.Args = []string{"agent", a.Config}
	c.Restart(a)
	f.Resubscribe()
	f.StepBack()
	awaitOffer(t, f, "old", 0)
	allSame(t, stay)
	if now := agentIDs(c); len(now) != 1 || now[0] != id {
		t.Errorf("the agents are %v, want %s", now, id)
	}
	f.Kill("second", 0)
	f.Await("second", mesos.TaskState_TASK_KILLED)
	awaitOffer(t, f, "old", 1)
}

// awaitRefusal waits until `config validate` refuses a file. What it knows about the running agent can be a second old.
func awaitRefusal(t *testing.T, path, why string) {
	t.Helper()
	cluster.Eventually(t, "validate says "+why, func() error {
		if r := cluster.Command(t, "mezzo", "config", "validate", path); r.Status != 1 || !strings.Contains(r.String(), why) {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
}

// awaitOffer waits until the framework's offers all have this pool, and together this many CPUs.
func awaitOffer(t *testing.T, f *cluster.Framework, pool string, cpus float64) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("%v CPUs in the pool %s are on offer", cpus, pool), func() error {
		offers, sum := f.Offers(), 0.0
		for _, o := range offers {
			if sum += cluster.Amount(o, "cpus"); o.GetAttributes()[0].GetText().GetValue() != pool {
				return fmt.Errorf("got %v", o)
			}
		}
		if len(offers) == 0 || sum != cpus {
			return fmt.Errorf("the offers are %v", offers)
		}
		return nil
	})
}
