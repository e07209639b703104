//go:build linux

package hostile

import (
	"fmt"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func checkpointing(f *cluster.Framework) { f.Info.Checkpoint = new(true) }

// A tenant can have only a few containers and sessions that it hasn't requested memory for, even after the agent restarts.
func TestTinyTasks(t *testing.T) {
	t.Parallel()
	const advice = "request at least 32 MB"
	c := start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), checkpointing)
	tiny := func(id any) *mesos.TaskInfo {
		return cluster.Shell(fmt.Sprint(id), "exec sleep 1000", cluster.Resources(cluster.Scalar("mem", 0.001)))
	}
	refused := func(id string) {
		t.Helper()
		if s := f.AwaitStatus(id, "an outcome", func(s *mesos.TaskStatus) bool {
			return s.GetState() != mesos.TaskState_TASK_STARTING
		}); s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), advice) {
			t.Fatalf("task %s: %v", id, s)
		}
	}
	var tasks []*mesos.TaskInfo
	for i := range 32 {
		tasks = append(tasks, tiny(i))
	}
	f.Run(tasks...)
	f.Launch(tiny("more"))
	refused("more")
	f.StepAside() // the restart would make its offers invalid
	a.Kill()
	c.Restart(a)
	f.StepBack()
	f.Run(cluster.Shell("honest", "exec sleep 1000"))
	f.Launch(tiny("again"))
	refused("again")

	api, own := cluster.AgentAPI{T: t, Address: a.Address, Header: mallory.Header()}, f.ContainerOf("honest")
	api.Open(cluster.ContainerCall(launchSession, own+".backed", cluster.Running("exec sleep 1000")))
	api.Must(cluster.ContainerCall(launchSession, own+".unbacked", cluster.Running("true")), 400, advice)

	f.LaunchGroup(cluster.DefaultExecutor("pod"), tiny("guest")) // it counts toward its executor's limit
	f.Await("guest", mesos.TaskState_TASK_RUNNING)
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("terminal", "exec sleep 1000", func(t *mesos.TaskInfo) {
		t.Resources, t.Container = tiny("").GetResources(), &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), TtyInfo: &mesos.TTYInfo{}}
	}))
	f.Await("terminal", mesos.TaskState_TASK_RUNNING) // the executor's request backs one

	f.Kill("0", 0)
	f.Await("0", mesos.TaskState_TASK_KILLED)
	f.Run(tiny("replacement"))
	f.StepAside()
	cluster.Subscribe(t, c, as(shop)).Run(tiny("shops"))
}

// Cgroups don't count the memory of a network namespace. So a tiny task with its own network counts as small, even in a group.
func TestTinyTasksWithNetworks(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Agent: "max_small_containers_per_principal = 1", Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "cni", fmt.Sprintf("config {\n    config_dir = %q\n  }", t.TempDir()))
	}})
	f := cluster.Subscribe(t, c, as(mallory))
	launch := func(id string) *mesos.TaskStatus {
		f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell(id, "exec sleep 1000", cluster.Resources(cluster.Scalar("mem", 0.001)),
			inContainer(&mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{Name: new("none")}}})))
		return f.AwaitStatus(id, "an outcome", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
	}
	runs := func(id string) {
		t.Helper()
		if s := launch(id); s.GetState() != mesos.TaskState_TASK_RUNNING {
			t.Fatalf("task %s: %v", id, s)
		}
	}
	runs("backed") // by the executor's request
	runs("small")
	if s := launch("more"); s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "request at least 32 MB") {
		t.Fatalf("the third task is %s: %s", s.GetState(), s.GetMessage())
	}
	f.Kill("small", 0)
	f.Await("small", mesos.TaskState_TASK_KILLED)
	runs("replacement")
}

// A container's description no longer counts once the container has ended, or if its launch is refused.
func TestLargeLaunchesAreRefunded(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{Agent: `max_principal_memory = "16MiB"`})
	f := cluster.Subscribe(t, c, as(mallory))
	f.Run(cluster.Sleeper("task"))
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: mallory.Header()}
	command := cluster.Running("true #" + strings.Repeat("x", 125_000))
	for i := range 140 {
		name := fmt.Sprint(f.ContainerOf("task"), ".", i)
		api.Must(cluster.ContainerCall(launchContainer, name, command, `"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":99}}]`), 400, "has only")
		api.Must(cluster.ContainerCall(launchContainer, name, command), 200, "")
	}
}
