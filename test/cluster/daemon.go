//go:build linux

package cluster

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// Daemon is a `mezzo` process that runs in the background and can be started again.
type Daemon struct {
	T    *testing.T
	Name string   // for messages
	Args []string // after `mezzo`
	Env  []string // in addition to Environment
	// Bin is the folder with `mezzo`, if it isn't the suite's.
	Bin string
	// Through is the beginning of a command line that runs the process, such as strace's.
	Through []string
	// OpenFiles limits the files that the process may open; 0 leaves the limit as it is.
	OpenFiles int
	log       string // the file that output goes to

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{} // closed when the current process has ended
}

// NewDaemon prepares a process that runs `mezzo` with these arguments. If the test fails, the end of its log is
// printed.
func NewDaemon(t *testing.T, name, dir string, args ...string) *Daemon {
	t.Helper()
	d := &Daemon{T: t, Name: name, Args: args, log: filepath.Join(dir, name+".log")}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s's log ends:\n%s", name, tail(d.Output(), 6000))
		}
	})
	return d
}

func tail(s string, n int) string { return s[max(0, len(s)-n):] }

// Start starts the process.
func (d *Daemon) Start() {
	d.T.Helper()
	log, err := os.OpenFile(d.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		d.T.Fatal(err)
	}
	defer log.Close()
	args := append([]string{filepath.Join(cmp.Or(d.Bin, Suite.Bin), "mezzo")}, d.Args...)
	args = append(slices.Clone(d.Through), args...)
	if d.OpenFiles > 0 {
		args = append([]string{"sh", "-c", `ulimit -n "$0" && exec "$@"`, fmt.Sprint(d.OpenFiles)}, args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(Environment(), d.Env...)
	if err := cmd.Start(); err != nil {
		d.T.Fatalf("start %s: %v", d.Name, err)
	}
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // how it ended is in cmd.ProcessState
		close(done)
	}()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cmd, d.done = cmd, done
}

// Environment returns the environment for programs under test: this process's, without MEZZO_ variables.
func Environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MEZZO_") })
	// Commands neither read nor write the saved logins of whoever runs the tests. A test that saves logins appends its own folder.
	return append(env, "MEZZO_CONFIG_DIR="+os.DevNull)
}

func (d *Daemon) process() (*exec.Cmd, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cmd, d.done
}

// PID returns the id of the latest process.
func (d *Daemon) PID() int {
	cmd, _ := d.process()
	return cmd.Process.Pid
}

// Running reports whether the process has started and not ended.
func (d *Daemon) Running() bool {
	cmd, done := d.process()
	if cmd == nil {
		return false
	}
	select {
	case <-done:
		return false
	default:
		return true
	}
}

// Signal sends a signal to the process.
func (d *Daemon) Signal(s syscall.Signal) {
	d.T.Helper()
	cmd, _ := d.process()
	if err := cmd.Process.Signal(s); err != nil {
		d.T.Errorf("send %v to %s: %v", s, d.Name, err)
	}
}

// Kill ends the process with SIGKILL and waits until it is gone.
func (d *Daemon) Kill() {
	d.T.Helper()
	d.Signal(syscall.SIGKILL)
	d.Wait()
}

// End sends a signal that asks the process to end, and fails the test unless it exits with status 0.
func (d *Daemon) End(s syscall.Signal) {
	d.T.Helper()
	d.Signal(s)
	d.Wait()
	cmd, _ := d.process()
	if !cmd.ProcessState.Success() {
		d.T.Errorf("%s after %v: %s", d.Name, s, cmd.ProcessState)
	}
}

// Wait waits until the process has ended. After Timeout it kills the process and fails the test.
func (d *Daemon) Wait() {
	d.T.Helper()
	cmd, done := d.process()
	select {
	case <-done:
	case <-time.After(Timeout):
		d.T.Errorf("%s did not end within %v; killing it", d.Name, Timeout)
		_ = cmd.Process.Signal(syscall.SIGQUIT) // this writes its stack traces to the log
		time.Sleep(time.Second)
		_ = cmd.Process.Kill()
		<-done
	}
}

// Output returns everything that the daemon has logged.
func (d *Daemon) Output() string {
	data, err := os.ReadFile(d.log)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		d.T.Error(err)
	}
	return string(data)
}

// Command runs a program from the bin folder until it ends.
func Command(t *testing.T, program string, args ...string) Result {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.Command(filepath.Join(Suite.Bin, program), args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, &errs, Environment()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	limit := time.AfterFunc(3*time.Minute, func() { _ = cmd.Process.Kill() })
	defer limit.Stop()
	_ = cmd.Wait() // Result has the exit status
	return Result{out.String(), errs.String(), cmd.ProcessState.ExitCode()}
}

// Look returns the process with this id, and fails the test if there is none.
func Look(t *testing.T, pid int) leak.Process {
	t.Helper()
	p, err := leak.Look(pid)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// InitOf returns the first process of a running task's container.
func InitOf(t *testing.T, s *mesos.TaskStatus) leak.Process {
	t.Helper()
	pid := int(s.GetContainerStatus().GetExecutorPid())
	if pid == 0 {
		t.Fatalf("the status has no pid: %v", s)
	}
	return Look(t, pid)
}

// ProcessesOf returns the processes in a running task's container, the first one first.
func ProcessesOf(t *testing.T, s *mesos.TaskStatus) []leak.Process {
	t.Helper()
	first := InitOf(t, s)
	rest, err := leak.Descendants(first.PID)
	if err != nil {
		t.Fatal(err)
	}
	return append([]leak.Process{first}, rest...)
}
