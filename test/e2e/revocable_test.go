//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const slackPlugin = "oversubscription-slack"

// borrowed returns normal CPUs with revocable memory.
func borrowed(mem float64) []*mesos.Resource {
	r := cluster.Scalar("mem", mem)
	r.Revocable = &mesos.Resource_RevocableInfo{}
	return []*mesos.Resource{cluster.Scalar("cpus", 0.1), r}
}

// borrow returns the ID of a running task. It tries again if a new estimate rescinds the offer.
func borrow(f *cluster.Framework, name string, launch func(*mesos.TaskInfo)) (id string) {
	f.T.Helper()
	attempt := 0
	cluster.Eventually(f.T, name+" runs", func() error {
		attempt++
		id = fmt.Sprint(name, attempt)
		launch(cluster.Shell(id, "exec sleep 100000", cluster.Resources(borrowed(32)...)))
		s := f.AwaitStatus(id, "it runs or has ended", func(s *mesos.TaskStatus) bool {
			return s.GetState() == mesos.TaskState_TASK_RUNNING || cluster.Terminal(s.GetState())
		})
		if cluster.Terminal(s.GetState()) {
			return errors.New(s.GetMessage())
		}
		return nil
	})
	return id
}

// awaitBetween waits until a daemon's metric is in a range.
func awaitBetween(t *testing.T, address, name string, least, most float64) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("%s is between %v and %v", name, least, most), func() error {
		var all map[string]float64
		err := cluster.GetJSON(address, "/metrics/snapshot", &all)
		if v, ok := all[name]; err == nil && (!ok || v < least || v > most) {
			return fmt.Errorf("it is %v", v)
		}
		return err
	})
}

// withSlack starts a cluster whose agent has 256 MB, and is quick to lend them.
func withSlack(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := withExamples(t, "", map[string]string{slackPlugin: "interval = \"200ms\"\nwindow = \"400ms\"\nheadroom = 0.15"})
	c.Site.Resources = "cpus:4;mem:256;disk:4096"
	cluster.Write(t, c.Agents[0].Dir, "agent.hcl", c.AgentConfig(c.Agents[0]))
	c.Start()
	return c
}

// lender returns a task that holds some memory, and uses most of it once wake is called.
func lender(t *testing.T, mem float64) (_ *mesos.TaskInfo, wake func()) {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "wake")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	task := cluster.Shell("lender", fmt.Sprintf("read x <%s; dd if=/dev/zero bs=%.0fM count=1 | sleep 100000", pipe, mem-46),
		cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", mem)))
	return task, func() {
		cluster.Eventually(t, "the lender wakes up", func() error {
			file, err := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
			if err != nil {
				return err
			}
			return file.Close()
		})
	}
}

// Tasks borrow what another leaves unused. They outlive the plugin, the agent and the master, until the lender needs its memory.
func TestOversubscription(t *testing.T) {
	t.Parallel()
	c := withSlack(t)
	a := c.Agents[0]
	mustSay(t, c.Mezzo("run", "--revocable", "--", "true"), 125, "no agent has 0.1 CPUs to lend")
	f := cluster.Subscribe(t, c, cluster.Capable(mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES))
	task, wake := lender(t, 256)
	f.Run(task)
	lends := func() { awaitBetween(t, c.Address, "master/mem_revocable_total", 128, 192) }
	lends()
	ids := []string{
		borrow(f, "command", func(task *mesos.TaskInfo) { _ = f.Accept(f.Roomy(), task) }),
		borrow(f, "member", func(task *mesos.TaskInfo) {
			e := cluster.DefaultExecutor("of-" + task.GetTaskId().GetValue())
			e.Resources = append(borrowed(32), cluster.Scalar("disk", 32))
			f.LaunchGroup(e, task)
		}),
	}
	f.StepAside()
	cluster.Eventually(t, "mezzo run borrows", func() error {
		if r := c.Mezzo("run", "--revocable", "--", "cat /proc/self/oom_score_adj"); strings.TrimSpace(r.Stdout) != "1000" {
			return errors.New(r.String())
		}
		return nil
	})

	up := takeDown(t, c, a.Address, slackPlugin)
	awaitBetween(t, c.Address, "master/mem_revocable_total", 0, 0)
	up()
	lends()
	a.Kill()
	c.Restart(a)
	lends()
	c.Master.Kill()
	f.AwaitClosed()
	c.Master.Start()
	lends()
	f.Resubscribe()
	awaitBetween(t, c.Address, "master/mem_revocable_used", 96, 96)

	wake()
	for _, id := range ids {
		if s := f.Await(id, mesos.TaskState_TASK_GONE); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_PREEMPTED {
			t.Errorf("%s has ended with %v", id, s)
		}
	}
	awaitBetween(t, a.Address, "slave/executors_preempted", 2, 2)
	awaitBetween(t, a.Address, "slave/mem_revocable_total", 0, 0)
	awaitBetween(t, c.Address, "master/mem_revocable_used", 0, 0)
	if h := f.History("lender"); slices.ContainsFunc(h, func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }) {
		t.Errorf("the lender has ended: %v", h)
	}
}

// If a task has its own cgroups, the executor's cgroups don't count its memory. The agent still must not lend memory that the task is using.
func TestOversubscriptionMeasuresTasksWithOwnCgroups(t *testing.T) {
	t.Parallel()
	c := withSlack(t)
	f := cluster.Subscribe(t, c)
	task, wake := lender(t, 224)
	task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), LinuxInfo: &mesos.LinuxInfo{ShareCgroups: new(false)}}
	f.LaunchGroup(cluster.DefaultExecutor("group"), task)
	f.Await("lender", mesos.TaskState_TASK_RUNNING)
	awaitBetween(t, c.Address, "master/mem_revocable_total", 128, 192)
	wake()
	awaitBetween(t, c.Address, "master/mem_revocable_total", 0, 32)
	type topLine struct {
		Mem float64 `json:"used_mem"`
	}
	if r := c.Mezzo("top", "-o", "json"); decode[[]topLine](t, r.Stdout)[0].Mem < 128 {
		t.Errorf("mezzo top doesn't show the task's memory: %s", r)
	}
	f.Kill("lender", 0)
	f.Await("lender", mesos.TaskState_TASK_KILLED) // so it was still running
}
