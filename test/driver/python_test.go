//go:build linux

package driver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestPython(t *testing.T) {
	t.Parallel()
	s := site()
	s.ZooKeeper = "zk://me:secret@" + cluster.StartZooKeeper(t).Address + "/mesos"
	c := start(t, s)
	packages := t.TempDir() // in one folder, as pip would put them
	for _, from := range []string{installed(t, "mesos.interface-1.7.2/mesos"), filepath.Join(cluster.Suite.Root, "libmesos/python/mesos")} {
		if err := os.CopyFS(filepath.Join(packages, "mesos"), os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	python := command(t, "/usr/bin/python3", testdata("framework.py"), "scheduler")
	python.Env = append(python.Env, "PYTHONPATH="+packages, "MEZZO_MASTER="+s.ZooKeeper)
	run(t, python, "passed")
	awaitTeardown(t, c)

	// An executor without checkpointing is shut down when its agent dies. It exits even though nobody kills it.
	f := cluster.Subscribe(t, c, func(f *cluster.Framework) { f.Info.Checkpoint = new(false) })
	f.Launch(cluster.Shell("orphan", "PYTHONPATH="+packages+" exec /usr/bin/python3 "+testdata("framework.py")+" executor", func(task *mesos.TaskInfo) {
		task.Executor, task.Command = &mesos.ExecutorInfo{
			ExecutorId: &mesos.ExecutorID{Value: new("orphan")}, Command: task.Command,
			Resources: []*mesos.Resource{cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256)},
		}, nil
	}))
	running := f.Await("orphan", mesos.TaskState_TASK_RUNNING)
	first := cluster.InitOf(t, running)
	c.Agents[0].Kill()
	cluster.Eventually(t, "the executor exits", func() error {
		if cluster.Exists(fmt.Sprintf("/proc/%d", first.PID)) {
			return errors.New("its container still runs")
		}
		return nil
	})
	if !cluster.Exists(filepath.Join(packages, "shutdown")) {
		t.Error("the executor's shutdown wasn't called")
	}
	c.Restart(c.Agents[0])
	cluster.Eventually(t, "the next agent removes the container", func() error {
		for _, root := range append(c.Agents[0].CgroupRoots(), "/run/mezzo/"+c.Agents[0].Instance()+"*") {
			if left, _ := filepath.Glob(root + "/*" + running.GetContainerStatus().GetContainerId().GetValue() + "*"); len(left) > 0 {
				return fmt.Errorf("there is still %v", left)
			}
		}
		return nil
	})
}
