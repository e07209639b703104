//go:build linux

// Package first is the first process of a container that an OCI runtime has started. It runs the command as its child, because
// the kernel drops many signals for the first process itself, and somebody has to reap orphans. It works as mezzo-init does for
// other containers.
//
// The process talks with its holder through standard input, a socket: it reads a [Command], and writes [Started] and then the
// command's raw wait status, each on a line. The environment comes this way, too, so it's in no file.
package first

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/kernel"
	"github.com/mezzo-cluster/mezzo/internal/stopping"
	"github.com/mezzo-cluster/mezzo/internal/workdir"
)

// Argument is the only argument of the first process.
const Argument = "first"

// Started is what the first process writes when the command runs, and signals reach it.
const Started = "started"

// Command is what the first process runs.
type Command struct {
	Path      string // looked up in the PATH of Env if it has no slash
	Args, Env []string
	Groups    []uint32 // the command doesn't run if this process is in any other group
	Dir       string   // entered with the user's own rights, unless it's empty
	InImage   bool     // the runtime has entered the working directory as root, so it has to be checked

	// Rlimits are set last, because a runtime would also apply them to its own work as root. The keys are names such as RLIMIT_CORE.
	Rlimits map[string]syscall.Rlimit
}

// failedStatus is the exit status if the command can't be executed, as in Mesos.
const failedStatus = 1

// Main runs the command and exits with its status, or with 128 and the number of the signal that ended it.
func Main() {
	// The container's user can't reach this process's descriptors through /proc.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		fail(err)
	}
	holder, err := takeInput()
	if err != nil {
		fail(err)
	}
	var c Command
	if err := json.NewDecoder(holder).Decode(&c); err != nil {
		fail(fmt.Errorf("read the command: %w", err))
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	status := syscall.WaitStatus(failedStatus << 8)
	var out output
	if err := out.open(); err != nil {
		fail(fmt.Errorf("prepare the output: %w", err))
	}
	pid, err := c.start()
	_, _ = fmt.Fprintln(holder, Started) // fails if the holder was killed, and then nobody asks for the status
	if err == nil {
		status = run(signals, pid)
	} else {
		var number syscall.Errno
		if !errors.As(err, &number) { // it's in no folder of PATH
			number = syscall.ENOENT
		}
		fmt.Fprintf(os.Stderr, "Failed to execute '%s': %v\n", c.Path, number)
	}
	if os.Getpid() == 1 {
		_ = syscall.Kill(-1, syscall.SIGKILL) // all others in the pid namespace
	}
	out.finish()
	_, _ = fmt.Fprintln(holder, uint32(status))
	if status.Signaled() {
		os.Exit(128 + int(status.Signal()))
	}
	os.Exit(status.ExitStatus())
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "isolator-oci:", err)
	os.Exit(failedStatus)
}

// takeInput returns the socket, which the command doesn't inherit. Its standard input is empty.
func takeInput() (*os.File, error) {
	fd, err := syscall.Dup(0)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fd)
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	defer null.Close() //nolint:errcheck // only read
	return os.NewFile(uintptr(fd), "holder"), syscall.Dup3(int(null.Fd()), 0, 0)
}

// start starts the command in a session of its own.
func (c *Command) start() (pid int, err error) {
	if err := c.checkGroups(); err != nil {
		fmt.Fprintln(os.Stderr, "isolator-oci:", err)
		return 0, syscall.EPERM
	}
	if c.Dir != "" {
		if err := os.Chdir(c.Dir); err != nil {
			fmt.Fprintf(os.Stderr, "isolator-oci: %v; no volume may cover the sandbox, and the task's user must be able to reach it\n", err)
			return 0, err
		}
	}
	if c.InImage {
		if err := checkWorkingDir(); err != nil {
			fmt.Fprintln(os.Stderr, "isolator-oci: enter the working directory:", err)
			return 0, syscall.EACCES
		}
	}
	for _, v := range c.Env {
		if len(v) > 5 && v[:5] == "PATH=" {
			_ = os.Setenv("PATH", v[5:])
		}
	}
	path, err := exec.LookPath(c.Path)
	if err != nil {
		return 0, err
	}
	for name, limit := range c.Rlimits {
		resource, _ := kernel.RlimitNumber(name) // the plugin has checked the name
		if err := syscall.Setrlimit(resource, &limit); err != nil {
			fmt.Fprintf(os.Stderr, "isolator-oci: set %s: %v\n", name, err)
			return 0, err
		}
	}
	return syscall.ForkExec(path, c.Args, &syscall.ProcAttr{Env: c.Env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setsid: true}})
}

// checkGroups returns an error if the runtime has added a group. Some versions of runc look up each group's number as a name in the
// container's /etc/group, which the task controls.
func (c *Command) checkGroups() error {
	groups, err := os.Getgroups()
	for _, id := range groups {
		if !slices.Contains(c.Groups, uint32(id)) { //nolint:gosec // an ID
			return fmt.Errorf("the runtime has added the group %d; remove groups with numeric names from the container's /etc/group", id)
		}
	}
	return err
}

func checkWorkingDir() error {
	root, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)  //nolint:errcheck // it only names the folder
	path, _ := unix.Getwd() // without it, a closed folder is refused
	return workdir.CheckEntered(root, unix.AT_FDCWD, path)
}

// run passes signals on to the command's process group, and returns the command's wait status.
//
// Plugins aren't told which signal starts a grace period. SIGTERM is taken to, and so is any other that kills the command. The remaining
// processes then get it too, and run waits for them until the agent kills the container.
func run(signals <-chan os.Signal, pid int) syscall.WaitStatus {
	ended := make(chan syscall.WaitStatus)
	go func() { ended <- reap(pid) }()
	sent := map[syscall.Signal]*stopping.Stop{}
	for {
		select {
		case received := <-signals:
			s, _ := received.(syscall.Signal)
			if s != syscall.SIGCHLD && s != syscall.SIGURG && s != syscall.SIGPIPE { // these are meant for this process
				sent[s] = stopping.New(s)
				sent[s].SignalGroup(pid)
			}
		case status := <-ended:
			if stop := cmp.Or(sent[status.Signal()], sent[syscall.SIGTERM]); stop != nil {
				stop.Await(remaining, nil)
			}
			return status
		}
	}
}

// remaining reaps the children that have ended. It returns the others, and whether there are any.
func remaining() (orphans []int, left bool) {
	for {
		if pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 {
			return stopping.Children(os.Getpid()), !errors.Is(err, syscall.ECHILD)
		}
	}
}

// reap waits for all children, including orphans of the container, until the command has ended.
func reap(command int) syscall.WaitStatus {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case pid == command:
			return status
		case err != nil && err != syscall.EINTR: //nolint:errorlint // a plain errno
			return failedStatus << 8
		}
	}
}
