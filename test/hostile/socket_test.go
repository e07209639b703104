//go:build linux

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// sendLockedPipe sends a locked pipe to the socket for executors. It retries until its own close of the pipe returns, which means that the
// receiver holds the last reference.
const sendLockedPipe = `exec /usr/bin/python3 -Sc '
import os, socket, time
while not os.path.exists("sent"):
	if os.fork():
		time.sleep(0.1)
		continue
	(r, w), (full, unread) = os.pipe(), socket.socketpair()
	os.write(w, b"x")
	try:
		while True: full.send(bytes(4096), socket.MSG_DONTWAIT)
	except BlockingIOError: pass
	child = os.fork()
	if child == 0: os.close(w); os.splice(r, full.fileno(), 1)
	while open(f"/proc/{child}/stat").read().split()[2] != "S": time.sleep(0.01)
	agent = socket.socket(socket.AF_UNIX)
	agent.connect(os.environ["MESOS_DOMAIN_SOCKET"])
	agent.send(b"POST /")
	socket.send_fds(agent, [b"a"], [w])
	os.close(w)
	open("sent", "w").write("yes")
	break
time.sleep(1000)'`

// Before Linux 6.16, a task that sends a locked pipe doesn't block other tenants' executors. The agent can exit once that task has ended.
func TestLockedPipeOnExecutorSocket(t *testing.T) {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"` + "\n" + `executor_reregistration_timeout = "15s"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(shop), checkpointing)
	run := func(executor, task string) {
		t.Helper()
		f.LaunchIn(exampleExecutor(executor), cluster.Shell(task, `printf %s $MESOS_DOMAIN_SOCKET >socket`))
		f.End(task, "RUNNING FINISHED")
	}
	f.LaunchIn(exampleExecutor("old"), cluster.Shell("survivor", "exec sleep 1000"))
	f.Await("survivor", mesos.TaskState_TASK_RUNNING)
	f.StepAside()
	a.End(syscall.SIGTERM)
	pretendOldKernel(t)
	c.Restart(a)

	m := cluster.Subscribe(t, c, as(mallory), checkpointing)
	m.LaunchIn(cluster.CustomExecutor("locker", sendLockedPipe), cluster.Shell("locker", ""))
	cluster.Eventually(t, "the pipe is sent", func() error {
		if r := cluster.Ask(t, "GET", a.Address, "/files/download?path="+m.SandboxPath("locker", "sent"), "", nil, mallory.Header()...); r.Status != 200 {
			return fmt.Errorf("%d; the task: %v", r.Status, m.Latest("locker"))
		}
		return nil
	})
	m.StepAside()
	f.StepBack()
	run("new", "first")
	f.LaunchIn(exampleExecutor("new"), cluster.Shell("stays", "exec sleep 1000"))
	f.Await("stays", mesos.TaskState_TASK_RUNNING)
	mustBeHidden(t, f.SandboxFile(a, "new", "socket"))

	f.StepAside()
	m.StepBack()
	m.Kill("locker", 0)
	m.Await("locker", mesos.TaskState_TASK_KILLED)
	m.StepAside()
	f.StepBack()
	a.End(syscall.SIGTERM)
	c.Restart(a)
	for _, task := range []string{"survivor", "stays"} {
		mustReturn(t, f, task)
	}
}

// mustBeHidden checks that others can't find a principal's socket or reach the agent's private one.
func mustBeHidden(t *testing.T, socket string) {
	t.Helper()
	folder := filepath.Dir(socket)
	if bound, err := os.ReadFile("/proc/net/unix"); err != nil || strings.Contains(string(bound), filepath.Base(folder)) {
		t.Errorf("/proc/net/unix shows %s: %v", socket, err)
	}
	for path, want := range map[string]os.FileMode{filepath.Dir(folder): 0o711, filepath.Join(folder, "..", "private"): 0o700} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
}

// pretendOldKernel makes SO_PASSRIGHTS fail in the processes that the test's goroutine starts from now on.
func pretendOldKernel(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // the thread ends with the test
	const load, equals, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const call, thirdArgument = 0, 32
	filter := []unix.SockFilter{
		{Code: load, K: call}, {Code: equals, K: unix.SYS_SETSOCKOPT, Jf: 3},
		{Code: load, K: thirdArgument}, {Code: equals, K: unix.SO_PASSRIGHTS, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOPROTOOPT)}, {Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); err != 0 {
		t.Fatal(err)
	}
}

// mustReturn checks that a task's executor has subscribed again after a restart.
func mustReturn(t *testing.T, f *cluster.Framework, task string) {
	t.Helper()
	f.Kill(task, 0)
	if s := f.Await(task, mesos.TaskState_TASK_KILLED); s.GetSource() != mesos.TaskStatus_SOURCE_EXECUTOR {
		t.Errorf("its executor didn't return: %v", s)
	}
}
