package spawn

import (
	"errors"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCgroup returns the folder of a cgroup of version 2. Machines with version 1 usually have such a hierarchy, too, without controllers.
func newCgroup(t *testing.T) string {
	t.Helper()
	top := "/sys/fs/cgroup"
	if _, err := os.Stat(top + "/cgroup.controllers"); err != nil {
		top += "/unified"
	}
	folder, err := os.MkdirTemp(top, "mezzo-test-")
	if err != nil {
		t.Fatalf("this test needs root, and a hierarchy of cgroups version 2: %v", err)
	}
	t.Cleanup(func() { check(t, syscall.Rmdir(folder)) })
	return folder
}

// output runs a script, and returns what it has written.
func output(cgroup, script string) (string, error) {
	return outputOf(script, func(c Command) (int, int, error) { return c.Start(cgroup) })
}

func outputOf(script string, start func(Command) (pid, pidfd int, err error)) (string, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer from.Close()
	pid, pidfd, err := start(Command{
		Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"A=b"}, Files: []uintptr{0, to.Fd(), to.Fd(), 1}, Flags: unix.CLONE_NEWPID,
	})
	if err := errors.Join(err, to.Close()); err != nil {
		return "", err
	}
	text, readErr := io.ReadAll(from)
	return string(text), errors.Join(readErr, unix.Waitid(unix.P_PIDFD, pidfd, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.Close(pidfd), reap(pid))
}

func reap(pid int) error {
	_, err := unix.Wait4(pid, nil, 0, nil)
	return err
}

// Apart from its cgroup, the process is like one that package syscall has started.
func TestProcess(t *testing.T) {
	const script = `echo $$ $A; pwd; ulimit -n; readlink /proc/self/fd/0 /proc/self/fd/3; ls /proc/self/fd; grep -E '^Sig(Blk|Ign)' /proc/self/status
		grep ^NSsid /proc/self/status | grep -o '.1$'`
	// The two ways of starting a process reuse different descriptor numbers, so an inherited descriptor might survive only one of them.
	check(t, unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC))
	cgroup := newCgroup(t)
	want, err := outputOf(script, func(c Command) (int, int, error) { return c.forkExec(noCgroup) })
	check(t, err)
	if got, err := output("", script); got != want || err != nil {
		t.Errorf("without a cgroup, got %v and:\n%s\nwant:\n%s", err, got, want)
	}
	got, err := output(cgroup, script+"; grep ^0:: /proc/self/cgroup")
	check(t, err)
	if !strings.HasPrefix(got, want+"0::") || !strings.HasPrefix(got, "1 b\n/\n") || !strings.HasSuffix(got, filepath.Base(cgroup)+"\n") {
		t.Errorf("got:\n%s\nwant this, and the cgroup:\n%s", got, want)
	}
}

func TestErrors(t *testing.T) {
	if _, _, err := (Command{Path: "/missing"}).Start(newCgroup(t)); !errors.Is(err, unix.ENOENT) {
		t.Errorf("without a program: %v", err)
	}
	if _, _, err := (Command{Path: "/bin/sh"}).Start(t.TempDir()); !errors.Is(err, unix.EBADF) {
		t.Errorf("without a cgroup: %v", err)
	}
}

// While a new process gets no CPU time, as in a frozen cgroup, we can still collect garbage, close files and start other processes.
func TestStarvedProcess(t *testing.T) {
	cgroup := newCgroup(t)
	freeze := filepath.Join(cgroup, "cgroup.freeze")
	check(t, os.WriteFile(freeze, []byte("1"), 0))
	// If the runtime is stuck, no goroutine can end the test. So a separate process thaws the cgroup.
	rescue := exec.Command("sh", "-c", "timeout 20 cat; echo 0 >"+freeze)
	thaw, err := rescue.StdinPipe()
	check(t, err)
	check(t, rescue.Start())
	from, to, err := os.Pipe()
	check(t, err)
	defer from.Close()
	done := make(chan error)
	go func() {
		_, err := output(cgroup, "")
		done <- err
	}()
	contains := func(name, text string) bool {
		content, err := os.ReadFile(filepath.Join(cgroup, name))
		return err == nil && strings.Contains(string(content), text)
	}
	for !contains("cgroup.events", "populated 1") && contains("cgroup.freeze", "1") {
		time.Sleep(time.Millisecond)
	}
	runtime.GC()
	_, startErr := output("", "")
	closeErr := to.Close()
	_, readErr := io.ReadAll(from)
	if !contains("cgroup.freeze", "1") {
		t.Error("this program had to wait for the new process")
	}
	check(t, errors.Join(startErr, closeErr, readErr, thaw.Close(), rescue.Wait(), <-done))
}

// Without a cgroup, a start can still wait for a lock in the kernel. Here, that's a lease on the program, which delays its exec.
func TestBlockedStart(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	check(t, os.WriteFile(program, []byte("#!/bin/sh\n"), 0o700))
	holder, err := os.Open(program)
	check(t, err)
	defer holder.Close()
	_, err = unix.FcntlInt(holder.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	check(t, err)
	done := make(chan error)
	go func() {
		pid, pidfd, err := Command{Path: program, Args: []string{program}}.Start("")
		if err == nil {
			err = errors.Join(unix.Close(pidfd), reap(pid))
		}
		done <- err
	}()
	for lease := unix.F_WRLCK; lease == unix.F_WRLCK; time.Sleep(time.Millisecond) { // it changes once somebody waits
		lease, err = unix.FcntlInt(holder.Fd(), unix.F_GETLEASE, 0)
		check(t, err)
	}
	runtime.GC()
	select {
	case <-done: // the kernel breaks a lease after fs.lease-break-time
		t.Fatal("this program had to wait for the new process")
	case <-time.After(100 * time.Millisecond):
	}
	_, err = unix.FcntlInt(holder.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	check(t, errors.Join(err, <-done))
}
