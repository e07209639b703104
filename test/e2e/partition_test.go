//go:build linux

package e2e

import (
	"fmt"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An agent that hears nothing from its master connects again, and its tasks keep running.
func TestMasterFallsSilent(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true, Master: "agent_ping_timeout = \"1s\"\nmax_agent_ping_timeouts = 4"})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("stays"))
	stay := cluster.ProcessesOf(t, f.Latest("stays"))
	c.Master.Signal(syscall.SIGSTOP)
	t.Cleanup(func() { c.Master.Signal(syscall.SIGCONT) })
	awaitText(t, a.Output, "no ping from the master")
	c.Master.Signal(syscall.SIGCONT)
	awaitText(t, a.Output, "(?s)no ping from the master.*registered with master")
	allSame(t, stay)

	a.Kill()
	mustSay(t, cluster.Command(t, "mezzo", "agent", replaced(t, a.Config, "work_dir", "hostname = \"other\"\nwork_dir")), 1, "hostname")
	moved := fmt.Sprintf("advertise = \"127.0.0.9:%d\"\nwork_dir", portOf(a.Address))
	a.Args = []string{"agent", replaced(t, a.Config, "work_dir", moved)}
	c.Restart(a)
	awaitText(t, func() string { return c.Mezzo("agents").Stdout }, `127\.0\.0\.9`)
	allSame(t, stay)
}

// The master remembers only so many unreachable tasks and agents.
func TestUnreachableAgentsAreForgotten(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agents: 2, NoAuthorizer: true, NoIsolator: true, Master: `
		agent_reregister_timeout = "1ms"
		registry_gc_interval = "50ms"
		registry_max_agent_count = 1
		max_unreachable_tasks_per_framework = 1`})
	f := cluster.Subscribe(t, c)
	o := f.Offer(func(o *mesos.Offer) bool { return o.GetUrl().GetAddress().GetPort() == portOf(c.Agents[0].Address) })
	if err := f.Accept(o, cluster.Sleeper("a"), cluster.Sleeper("b")); err != nil {
		t.Fatal(err)
	}
	f.Await("a", mesos.TaskState_TASK_RUNNING)
	f.Await("b", mesos.TaskState_TASK_RUNNING)
	c.Agents[0].Kill()
	f.Await("b", mesos.TaskState_TASK_UNREACHABLE)
	if state := decode[any](t, documentOf(c, "/state")()); len(find(state, "a")) != 0 || len(find(state, "b")) != 1 {
		t.Errorf("want only the task b: %v", state)
	}
	f.Launch(cluster.Sleeper("b"))
	awaitText(t, f.Await("b", mesos.TaskState_TASK_ERROR).GetMessage, "ID of an unreachable task")
	c.Agents[1].Kill()
	awaitText(t, func() string {
		askAbout(f, "a")
		return cluster.States(f.History("a"))
	}, "UNREACHABLE UNKNOWN")
}
