//go:build linux

package leak

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// stage is the environment variable that tells a process its role. It's not set when the program is started normally.
// That process starts the first process in the new namespaces, which in turn starts the program again.
const (
	stage  = "MEZZO_LEAK_STAGE"
	first  = "first"
	inside = "inside"
)

// leakStatus is the exit status if the program succeeded but left something behind.
const leakStatus = 3

// patience is how long processes and files may take to disappear after the program has ended.
var patience = 20 * time.Second

// Contain runs the calling program again in new PID, mount and cgroup namespaces, with an empty /run/mezzo and TMPDIR,
// and exits with its status. It returns only in the new process. If the program leaves anything behind, Contain prints
// it, and the exit status isn't 0. Call it first in main or TestMain.
func Contain() {
	var status int
	var err error
	switch os.Getenv(stage) {
	case inside:
		return
	case first:
		runtime.LockOSThread() // cgroup namespaces belong to a thread and the processes it starts
		status, err = runFirst()
	default:
		status, err = runOutside()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "leak check:", err)
		status = max(status, 1)
	}
	os.Exit(status)
}

// private lists the folders that are empty for the program.
var private = []string{"/run/mezzo", "/run/netns", "/run/docker/plugins"}

// again returns a command that runs this program with the same arguments in another stage.
func again(next string, env ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(append(os.Environ(), stage+"="+next), env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd
}

// runOutside starts the first process of the namespaces. Afterwards it removes what can only be removed from outside.
func runOutside() (status int, err error) {
	temp, err := os.MkdirTemp("", "mezzo-")
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp), removeGroups(filepath.Base(temp))) }()
	if err := os.Chmod(temp, 0o777|os.ModeSticky); err != nil {
		return 1, err
	}
	for _, dir := range private {
		// If another process removed this folder, the program's own mount on it would disappear. A folder that isn't
		// empty can't be removed.
		keep := filepath.Join(dir, filepath.Base(temp))
		if err := os.MkdirAll(keep, 0o755); err != nil {
			return 1, err
		}
		defer os.Remove(keep)
	}
	cmd := again(first, "TMPDIR="+temp)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if err := cmd.Start(); err != nil {
		return 1, fmt.Errorf("create namespaces (this needs root): %w", err)
	}
	forward(cmd.Process)
	return exitStatus(cmd.Wait())
}

// forward forwards the signals that ask a program to end.
func forward(to *os.Process) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, unix.SIGTERM, unix.SIGINT, unix.SIGQUIT, unix.SIGHUP)
	go func() {
		for s := range signals {
			_ = to.Signal(s) // the process may have ended
		}
	}()
}

func exitStatus(err error) (int, error) {
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return max(1, failed.ExitCode()), nil
	}
	return 0, err
}

// runFirst is the first process in the namespaces. It runs the program and checks what's left afterwards.
func runFirst() (int, error) {
	places := Places{Folders: append([]string{os.TempDir()}, private...), Cgroup: "mezzo"}
	if err := isolate(filepath.Base(os.TempDir())); err != nil {
		return 1, err
	}
	before, err := Take(places)
	if err != nil {
		return 1, err
	}
	cmd := again(inside)
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	forward(cmd.Process)
	status, err := reap(cmd.Process.Pid)
	if err != nil {
		return 1, err
	}
	left, err := before.Leaked(places, patience)
	for _, l := range left {
		fmt.Fprintln(os.Stderr, "left behind:", l)
	}
	if len(left) > 0 && status == 0 {
		status = leakStatus
	}
	return status, err
}

// reap waits for the program and returns its exit status. From then on, it collects orphaned processes in the
// background.
func reap(program int) (int, error) {
	for {
		var s unix.WaitStatus
		pid, err := unix.Wait4(-1, &s, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 1, fmt.Errorf("wait for the program: %w", err)
		case pid == program:
			go func() {
				for ; ; time.Sleep(10 * time.Millisecond) {
					_, _ = unix.Wait4(-1, nil, unix.WNOHANG, nil) // there may be no children
				}
			}()
			if s.Signaled() {
				return 128 + int(s.Signal()), nil
			}
			return s.ExitStatus(), nil
		}
	}
}

// isolate gives this process its own view of processes, mounts, cgroups and some folders.
func isolate(group string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	// As with systemd, new mounts propagate to containers. They no longer reach the machine.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("share mounts: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	for _, dir := range private {
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
			return fmt.Errorf("mount an empty %s: %w", dir, err)
		}
	}
	return isolateGroups(group)
}

// isolateGroups joins a new group in each cgroup hierarchy, and mounts the hierarchies so that this group looks like
// the root.
func isolateGroups(group string) error {
	all, err := hierarchies()
	if err != nil {
		return err
	}
	for _, m := range all {
		if err := join(m, group); err != nil {
			return fmt.Errorf("join a cgroup: %w", err)
		}
	}
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return fmt.Errorf("make a cgroup namespace: %w", err)
	}
	for _, m := range all {
		if err := unix.Unmount(m.point, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount %s: %w", m.point, err)
		}
		if err := unix.Mount(m.kind, m.point, m.kind, 0, m.options); err != nil {
			return fmt.Errorf("mount %s again: %w", m.point, err)
		}
	}
	return nil
}

// join moves this process into a new group.
func join(m mount, group string) error {
	dir := filepath.Join(m.point, group)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if strings.Contains(m.options, "cpuset") { // a new group has no CPUs and no memory
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
			data, err := os.ReadFile(filepath.Join(m.point, file))
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, file), data, 0); err != nil {
				return err
			}
		}
	}
	return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte("0"), 0)
}

// removeGroups removes the groups that join has created, with everything in them.
func removeGroups(group string) error {
	all, err := hierarchies()
	if err != nil {
		return err
	}
	for _, m := range all {
		err = errors.Join(err, removeGroup(filepath.Join(m.point, group)))
	}
	return err
}

func removeGroup(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := removeGroup(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	for range 100 { // killed processes take a moment to leave the group
		if err = os.Remove(dir); err == nil || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return err
}
