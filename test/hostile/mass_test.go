//go:build linux

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Starting and ending containers is mostly the kernel's work, and all tenants share its locks.
func TestManyTasksStartAndEnd(t *testing.T) {
	for name, launch := range map[string]func(*cluster.Framework, []*mesos.TaskInfo){
		"alone":     func(f *cluster.Framework, tasks []*mesos.TaskInfo) { f.Run(tasks...) },
		"in groups": runInGroups,
	} {
		t.Run(name, func(t *testing.T) { startAndEnd(t, launch) })
	}
}

func startAndEnd(t *testing.T, launch func(*cluster.Framework, []*mesos.TaskInfo)) {
	c, b := startForMany(t)
	f := cluster.Subscribe(t, c, as(mallory))
	tasks := manyTasks("exec sleep 1000")
	b.endures(func() { launch(f, tasks) })
	b.endures(func() {
		f.Teardown()
		cluster.Eventually(t, "only the bystander's executors are left", func() error {
			var m map[string]float64
			if err := cluster.GetJSON(c.Agents[0].Address, "/metrics/snapshot", &m, c.Site.Operator.Header()...); err != nil {
				return err
			}
			if n := m["slave/executors_running"] + m["slave/executors_terminating"]; n > 2 {
				return fmt.Errorf("there are %g", n)
			}
			return nil
		})
	})
}

// The agent can't spread out exits that it doesn't cause. They cost the most in task groups.
func TestManyTasksExitTogether(t *testing.T) {
	c, b := startForMany(t)
	f := cluster.Subscribe(t, c, as(mallory))
	gate, err := os.Create(filepath.Join(c.Dir, "gate"))
	if err != nil {
		t.Fatal(err)
	}
	defer gate.Close()
	if err := syscall.Flock(int(gate.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	tasks := manyTasks("exec flock --shared 0 <" + gate.Name())
	runInGroups(f, tasks)
	b.endures(func() {
		_ = gate.Close()
		for _, task := range tasks {
			f.Await(task.GetTaskId().GetValue(), mesos.TaskState_TASK_FINISHED)
		}
	})
}

const roomForMany = "cpus:100;mem:100000;disk:10000"

// startForMany starts a cluster with room for many tasks, and a bystander who has a tenth of its CPUs. That's 0.2 CPUs on a machine with two.
// When the CPUs are busy, the kernel shares them in proportion to the requests. The agent offers far more CPUs than it has, so the
// bystander's usual request would give its processes almost no time.
func startForMany(t *testing.T) (*cluster.Cluster, *bystander) {
	t.Helper()
	c := start(t, cluster.Site{Resources: roomForMany})
	b := newBystander(t, c)
	b.framework.StepBack()
	b.framework.LaunchIn(b.executor.Info, cluster.Shell("share", "", cluster.Resources(cluster.Scalar("cpus", 10), cluster.Scalar("mem", 32))))
	b.executor.Await(executorv1.Event_LAUNCH)
	b.framework.StepAside()
	return c, b
}

func manyTasks(command string) []*mesos.TaskInfo {
	tasks := make([]*mesos.TaskInfo, map[bool]int{false: 300, true: 1500}[*exact])
	for n := range tasks {
		tasks[n] = cluster.Shell(fmt.Sprint(n), command, cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", 32)))
	}
	return tasks
}

func runInGroups(f *cluster.Framework, tasks []*mesos.TaskInfo) {
	for group := range slices.Chunk(tasks, 40) {
		f.LaunchGroup(cluster.DefaultExecutor("of-"+group[0].GetName()), group...)
		for _, task := range group {
			f.Await(task.GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
		}
	}
}
