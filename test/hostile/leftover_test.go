//go:build linux

package hostile

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// trace is an attack that keeps a process from ending, even after SIGKILL, until the intruder is killed.
func trace(pid, _ string) error {
	n, err := strconv.Atoi(pid)
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	if _, _, err := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(n), 0, unix.PTRACE_O_TRACEEXIT, 0, 0); err != 0 {
		return err
	}
	for {
		_ = unix.Pause()
	}
}

// One task of a group keeps another task's process alive. The other task's memory isn't offered while the process holds it.
func TestTracedLeftover(t *testing.T) {
	t.Parallel() // it mostly waits
	if scope, _ := os.ReadFile("/proc/sys/kernel/yama/ptrace_scope"); len(scope) > 0 && scope[0] != '0' {
		t.Fatal("this test needs tasks that can trace each other: run sysctl kernel.yama.ptrace_scope=0")
	}
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory))
	ownCgroups := func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), LinuxInfo: &mesos.LinuxInfo{ShareCgroups: new(false)}}
	}
	size := cluster.Resources(cluster.Scalar("cpus", 0.5), cluster.Scalar("mem", 256))
	f.LaunchGroup(cluster.DefaultExecutor("group"),
		cluster.Shell("tracer", "until p=$(pgrep -xf 'sleep 1001'); do sleep 0.1; done; exec "+intruder(t)+" intrude trace $p", ownCgroups, size),
		cluster.Shell("traced", `sleep 1001 & while grep -q 'TracerPid:.0$' /proc/$!/status; do sleep 0.1; done`, ownCgroups, size))
	agent, name := c.Agents[0], f.ContainerOf("traced")
	ended := func() bool { return cluster.Terminal(f.Latest("traced").GetState()) }
	cluster.Within(t, 2*cluster.Timeout, "the agent gives up killing", func() error {
		if !ended() && !strings.Contains(agent.Output(), "waiting for the remaining processes") {
			return errors.New("not yet")
		}
		return nil
	})
	b.unharmed()
	if ended() {
		t.Fatalf("the task has ended, but still has the cgroups %v", agent.Cgroups(name))
	}
	if s := f.Latest("tracer"); s.GetState() != mesos.TaskState_TASK_RUNNING {
		t.Errorf("the other task of the group is %s", s.GetState())
	}
	f.Kill("tracer", 0)
	f.AwaitStatus("traced", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
}
