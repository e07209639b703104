//go:build linux

package hostile

import (
	"fmt"
	"os"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// When memory runs out, the kernel kills the largest process, unless others have a higher oom_score_adj. So every process that can
// use more than its request needs one. Otherwise a tenant could fill the machine with small ones, and have others' tasks killed.
func TestBorrowersAreKilledFirst(t *testing.T) {
	t.Parallel()
	c := configure(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	cluster.Write(t, c.Site.Policies, "data.json",
		`{"admins": ["operator"], "teams": {"mallory": {"roles": ["mallory"], "users": ["nobody"], "limits": ["mem"]}}}`)
	c.Start()
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory))
	unlimited := func(t *mesos.TaskInfo) {
		t.Limits = map[string]*mesos.Value_Scalar{"mem": {Value: new(1e6)}}
	}
	const marked = "test $(cat /proc/self/oom_score_adj) -gt 500"

	f.Run(cluster.Shell("task", "sleep 1000", unlimited))
	api, own := cluster.AgentAPI{T: t, Address: a.Address, Header: mallory.Header()}, f.ContainerOf("task")
	for i, kind := range []string{launchContainer, launchSession} {
		child := fmt.Sprint(own, ".", i)
		api.Must(cluster.ContainerCall(kind, child, cluster.Running(marked), `"container":{"type":"MESOS","tty_info":{}}`), 200, "")
		api.Must(cluster.ContainerCall("WAIT_CONTAINER", child), 200, `"exit_status":0`)
	}

	ownCgroups := inContainer(&mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), LinuxInfo: &mesos.LinuxInfo{ShareCgroups: new(false)}})
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("checked", "sleep 1000", unlimited, ownCgroups, cluster.Check(&mesos.CheckInfo{
		Type: mesos.CheckInfo_COMMAND.Enum(), DelaySeconds: new(0.0), Command: &mesos.CheckInfo_Command{Command: &mesos.CommandInfo{Value: new(marked)}},
	})))
	if code := f.AwaitCheck("checked").GetCommand().GetExitCode(); code != 0 {
		t.Errorf("the command of a check has a low score: it exits with %d", code)
	}

	p := f.Puppet(a, "grows")
	first := p.Run()
	p.Update(cluster.Status("grows", mesos.TaskState_TASK_FINISHED))
	f.Await("grows", mesos.TaskState_TASK_FINISHED)
	f.LaunchIn(p.Info, cluster.Shell("second", "", unlimited))
	p.Await(executorv1.Event_LAUNCH)
	for _, process := range cluster.ProcessesOf(t, first) {
		if score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", process.PID)); err != nil || strings.TrimSpace(string(score)) == "0" {
			t.Errorf("%s has the score %s, %v", process, score, err)
		}
	}
}
