//go:build linux

// Package first is the first process of a container that an OCI runtime has started. It runs the command as its child, because
// the kernel drops many signals for the first process itself, and somebody has to reap orphans. It works as mezzo-init does for
// other containers. It also makes terminals, and runs sessions and checks. It has only the command's rights, so that's safe with any runtime.
//
// The process talks with its holder through standard input, a socket: it reads a [Command] and then any number of [Message], and writes
// [Started] and then the command's raw wait status, each on a line. The environment comes this way, too, so it's in no file.
package first

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
	"github.com/mezzo-cluster/mezzo/plugins/internal/stopping"
)

// Argument is the only argument of the first process.
const Argument = "first"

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
	files, err := holder.Receive(&c, MaxMessage)
	if err != nil {
		fail(fmt.Errorf("read the command: %w", err))
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	all := newChildren()
	if c.Visit != nil {
		all.visit(*c.Visit, files, c.prepare())
		os.Exit(0)
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // for a PID namespace that isn't the container's own
	var out output
	if err := out.open(c.Rotation, c.Sandbox); err != nil {
		fail(fmt.Errorf("prepare the output: %w", err))
	}
	command := c.start(all, files)
	_, _ = fmt.Fprintln(holder, Started) // fails if the holder was killed, and then nobody asks for the status
	status := c.run(all, command, signals, all.serve(holder))
	if os.Getpid() == 1 {
		_ = syscall.Kill(-1, syscall.SIGKILL) // all others in the pid namespace
	}
	command.finish()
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
func takeInput() (*Conn, error) {
	fd, err := syscall.Dup(0)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fd)
	_ = syscall.SetNonblock(fd, true) // so that waiting needs no thread
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	defer null.Close() //nolint:errcheck // only read
	return &Conn{Socket: os.NewFile(uintptr(fd), "holder")}, syscall.Dup3(int(null.Fd()), 0, 0)
}

// start starts the command. If that's impossible, the reason goes to stderr, and the command ends at once.
func (c *Command) start(all *children, files []Socket) *child {
	command := newChild()
	err := c.prepare()
	if err == nil && c.Input && len(files) != 1 {
		err = errNoFiles
	}
	if err == nil {
		err = command.connect(c.Size, append(files, nil)[0], os.Stdout, nil)
	}
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "isolator-oci:", err)
		command.refuse(c.Program, err, os.Stderr)
	case !c.Idle:
		all.start(command, c.Program, os.Stderr)
	}
	return command
}

// prepare gives this process the working directory and the limits that all commands inherit.
func (c *Command) prepare() error {
	if err := c.checkGroups(); err != nil {
		return err
	}
	if c.Dir != "" {
		if err := os.Chdir(c.Dir); err != nil {
			return fmt.Errorf("%w; no volume may cover the sandbox, and the task's user must be able to reach it", err)
		}
	}
	if c.InImage {
		if err := checkWorkingDir(); err != nil {
			return fmt.Errorf("enter the working directory: %v: %w", err, syscall.EACCES) //nolint:errorlint // the number is for refuse
		}
	}
	for name, limit := range c.Rlimits {
		resource, _ := kernel.RlimitNumber(name) // the plugin has checked the name
		if err := syscall.Setrlimit(resource, &limit); err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
	}
	return nil
}

// checkGroups returns an error if the runtime has added a group. Some versions of runc look up each group's number as a name in the
// container's /etc/group, which the task controls.
func (c *Command) checkGroups() error {
	groups, err := os.Getgroups()
	for _, id := range groups {
		if !slices.Contains(c.Groups, uint32(id)) { //nolint:gosec // an ID
			return fmt.Errorf("the runtime has added the group %d; remove groups with numeric names from the container's /etc/group: %w", id, syscall.EPERM)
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

// run passes signals on to the command's process group, and returns the command's wait status. If a grace period has begun, the remaining
// processes get its signal too, and run waits for them until the agent kills the container.
func (c *Command) run(all *children, command *child, signals <-chan os.Signal, messages <-chan Message) syscall.WaitStatus {
	var grace *stopping.Stop
	guessed := map[syscall.Signal]*stopping.Stop{}
	for {
		var m Message
		select {
		case received := <-signals:
			if m.Signal, _ = received.(syscall.Signal); m.Signal == syscall.SIGCHLD || m.Signal == syscall.SIGURG || m.Signal == syscall.SIGPIPE {
				continue // these are meant for this process
			}
		case m = <-messages:
		case status := <-command.ended:
			all.killVisits()
			if stop := cmp.Or(grace, guessed[status.Signal()], guessed[syscall.SIGTERM]); stop != nil {
				stop.Await(all.remaining, nil)
			}
			return status
		}
		switch {
		case m.Signal == 0 || command.pid == 0 && !c.Idle:
			command.resize(m.Size)
		case c.Idle:
			return syscall.WaitStatus(m.Signal) //nolint:gosec // a signal's number
		case m.Grace && grace == nil:
			if grace = stopping.New(m.Signal); !m.Told {
				orphans, _ := all.remaining()
				grace.Signal(command.pid, c.InImage, orphans)
			}
		case !m.Grace:
			stop := stopping.New(m.Signal)
			if stop.SignalGroup(command.pid); c.GuessGrace {
				guessed[m.Signal] = stop
			}
		}
	}
}
