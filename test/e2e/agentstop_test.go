//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An agent leaves its tasks running after SIGTERM, and ends them after SIGUSR1.
func TestAgentStops(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		a.End(s)
		allSame(t, stay)
		c.Restart(a)
		allSame(t, stay)
	}
	a.End(syscall.SIGUSR1)
	gone(t, pidsOf(stay))
	f.End("runs-on", "STARTING RUNNING KILLED")
	cluster.Eventually(t, "the agent has left", func() error {
		var list cluster.Slaves
		if err := c.Get("/slaves", &list); err != nil || len(list.Slaves) != 0 {
			return fmt.Errorf("the agents are %v %w", list, err)
		}
		return nil
	})
}

// An agent that gets SIGUSR1 while it starts leaves as soon as it has recovered.
func TestAgentLeavesDuringStart(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("ends"))
	pids := pidsOf(cluster.ProcessesOf(t, f.Await("ends", mesos.TaskState_TASK_RUNNING)))
	a.End(syscall.SIGTERM)
	const opened = "no authorizer configured"
	before := strings.Count(a.Output(), opened)
	a.Start()
	for end := time.Now().Add(cluster.Timeout); strings.Count(a.Output(), opened) == before; { // no pause: the start is quick
		if time.Now().After(end) {
			t.Fatal("the agent doesn't start")
		}
	}
	a.End(syscall.SIGUSR1)
	gone(t, pids)
}

// Tasks of a framework without checkpointing are lost with the agent. The next agent removes what is left of them.
func TestWithoutCheckpoints(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a := c.Agents[0]
	f := cluster.Subscribe(t, c, cluster.With(func(i *mesos.FrameworkInfo) { i.Checkpoint = proto.Bool(false) }))
	f.Run(cluster.Sleeper("goes"))
	pids := pidsOf(cluster.ProcessesOf(t, f.Await("goes", mesos.TaskState_TASK_RUNNING)))
	files := "/run/mezzo/" + a.Instance() + "*/*" + f.ContainerOf("goes") + "*"
	if found, _ := filepath.Glob(files); len(found) == 0 {
		t.Fatalf("the container has no %s", files)
	}
	a.Kill()
	if s := f.End("goes", "STARTING RUNNING LOST"); s.GetReason() != mesos.TaskStatus_REASON_AGENT_DISCONNECTED {
		t.Errorf("the reason is %s", s.GetReason())
	}
	c.Restart(a)
	gone(t, pids)
	cluster.Eventually(t, "the container is cleaned up", func() error {
		if left, _ := filepath.Glob(files); len(left) > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
	checkWholeOffers(t, f, 1)
}

// An agent whose resources or attributes have changed doesn't start, unless reconfiguration_policy allows it. The error
// shows the change.
func TestAgentReconfigured(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	a.Kill()
	more := replaced(t, a.Config, "cpus:4;", "cpus:6;", "work_dir ", "attributes = { rack = \"r9\" }\n  work_dir ")
	mustSay(t, cluster.Command(t, "mezzo", "agent", more), 1, "reconfiguration_policy", "cpus", "6")
	less := replaced(t, a.Config, "cpus:4;", "cpus:2;", "work_dir ", "reconfiguration_policy = \"additive\"\n  work_dir ")
	mustSay(t, cluster.Command(t, "mezzo", "agent", less), 1, "cpus", `reconfiguration_policy = "any"`)
	allSame(t, stay)
	more = replaced(t, a.Config, "cpus:4;", "cpus:6;", "work_dir ", "attributes = { rack = \"r9\" }\n  reconfiguration_policy = \"additive\"\n  work_dir ")
	a.Args = []string{"agent", more}
	c.Restart(a)
	allSame(t, stay)
	cluster.Eventually(t, "what is new is on offer", func() error {
		for _, o := range f.Offers() {
			if o.GetAttributes()[0].GetName() == "rack" && cluster.Amount(o, "cpus") > 5 {
				return nil
			}
		}
		return fmt.Errorf("the offers are %v", f.Offers())
	})
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")

	// With any policy, any change is possible after SIGUSR1.
	f.Teardown()
	mustSay(t, c.Mezzo("reserve", agentIDs(c)[0], "cpus:1", "--role", "kept"), 0)
	awaitText(t, documentOf(c, "/agents/"+agentIDs(c)[0]+"/state"), `"kept"`)
	a.End(syscall.SIGUSR1)
	a.Args = []string{"agent", replaced(t, a.Config, "cpus:4;", "cpus:2;")}
	c.Restart(a)
	awaitText(t, documentOf(c, "/slaves"), `"reserved_resources":{"kept"`)
}

// An agent doesn't start if it can't read its state, unless strict is false. The error has the path.
func TestAgentStateDamaged(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("forgotten"), cluster.Shell("more", "exit 0"))
	pids := pidsOf(cluster.ProcessesOf(t, f.Await("forgotten", mesos.TaskState_TASK_RUNNING)))
	f.End("more", "STARTING RUNNING FINISHED")
	a.Kill()
	logs, err := filepath.Glob(filepath.Join(a.WorkDir(), "run", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("the run store has no log: %v", err)
	}
	damage(t, logs[len(logs)-1])
	mustSay(t, cluster.Command(t, "mezzo", "agent", a.Config), 1, logs[len(logs)-1], "strict = false")
	a.Args = []string{"agent", replaced(t, a.Config, "work_dir ", "strict = false\n  work_dir ")}
	c.Restart(a)
	if !strings.Contains(a.Output(), "ignored unreadable part") {
		t.Error("the log doesn't say that something was ignored")
	}
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	f.Teardown()
	gone(t, pids)
}

// damage changes a byte in the middle of a file.
func damage(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 0x55
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
