package proc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
)

// A task chooses the names of its processes, and could try to look like another one.
func TestStartTime(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "a) S 1 2 (b")
	if err := os.Symlink("/bin/true", program); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p, err := procfs.NewProc(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	want, err := p.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := StartTime(p.PID); err != nil || got != want.Starttime {
		t.Errorf("got %d, %v; want %d", got, err, want.Starttime)
	}
	_ = cmd.Wait()
	if _, err := StartTime(-1); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without such a process, got %v", err)
	}
}

// While no agent runs, a task's thread can get the number of a container that has ended. The next agent must still start.
func TestNumberOfAThread(t *testing.T) {
	t.Parallel()
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil || len(threads) < 2 {
		t.Fatal(threads, err)
	}
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if p, err := Find(id, 1, ""); p != nil || err != nil {
			t.Errorf("thread %d: got %v, %v; want no process", id, p, err)
		}
	}
}

// Reading a task's arguments could take forever, and it could pose as a container that the agent has to end.
func TestTasksAreNotFoundByName(t *testing.T) {
	t.Parallel()
	name := "container-" + strconv.Itoa(os.Getpid())
	task, own := startNamed(t, name, 65534), startNamed(t, name, 0)
	found, err := FindNamed("mezzo-init", name)
	var pids []int
	for _, p := range found {
		pids = append(pids, p.PID)
		p.Close()
	}
	if err != nil || !slices.Equal(pids, []int{own}) {
		t.Errorf("found %v, error %v; want the agent's process %d, and not the task %d", pids, err, own, task)
	}
}

// startNamed starts a process that looks like a container's mezzo-init, and returns its ID.
func startNamed(t *testing.T, name string, user uint32) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "yes", name)
	cmd.Args[0], cmd.SysProcAttr = "mezzo-init", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user}}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal("this test must run as root:", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	// Start can return before /proc shows the arguments. Once the process has printed something, it does.
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

// Otherwise, a sweep would keep reading the process table for every container that was ever killed.
func TestClosedProcessCountsAsEnded(t *testing.T) {
	t.Parallel()
	start, err := StartTime(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	p, err := Find(os.Getpid(), start, "")
	if err != nil || p == nil {
		t.Fatalf("find this process: got %v, %v", p, err)
	}
	if p.Close(); !p.Ended() {
		t.Error("a closed process still counts as running")
	}
}
