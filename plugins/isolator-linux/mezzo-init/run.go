//go:build unix

package main

import (
	"errors"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// fatal are the signals that would end mezzo-init. Some are sent to all processes of a machine when it's shut down. The command gets
// them too, and mezzo-init has to record how it ends. Agents don't send signals to mezzo-init but use the control socket.
var fatal = []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM}

// run runs the command to its end and returns its raw wait status.
func (s *server) run(socket, status *os.File) syscall.WaitStatus {
	plan := s.plan
	if plan.Idle {
		return s.idle(socket)
	}
	if plan.Outside() && plan.Path == initproto.ReplaceFiles {
		return runReplace(plan, socket)
	}
	var pid int
	signs, err := signConnections(plan)
	if err == nil {
		err = forbidCalls(plan) // also for probes, which this thread starts
	}
	if err == nil {
		pid, err = spawn(plan, s.streams.files)
	}
	if err != nil {
		complain(err.Error())
		_, _ = socket.Write([]byte{initproto.ReplySpawned})
		return failedStatus << 8
	}
	command := &group{pid: pid, leader: pid}
	defer command.cleanUp(plan, status)
	record(status, initproto.Spawned, uint32(pid))      //nolint:gosec // process ids are small
	_, _ = socket.Write([]byte{initproto.ReplySpawned}) // fails if the agent died, which doesn't matter
	if isBusy(plan) {
		beResponsive()
	}
	s.streams.started()
	s.command, s.signal = command, command.signal
	if plan.Visit {
		s.agent = pollable(initproto.SocketFD)
		go func() {
			_, _ = s.agent.Read(make([]byte, 1))
			_ = s.signal(syscall.SIGKILL)
		}()
	}
	if s.probes != nil {
		go s.serve()
		return s.probes.serve(func(other reporter) syscall.WaitStatus { return s.await(status, other) }, s.guests.ended)
	}
	if err := dropRights(plan, signs); err != nil {
		complain("drop capabilities: " + err.Error())
	}
	go s.serve()
	if plan.Outside() {
		// A client can keep us here long after the command has ended, and the command's process ID is in the machine's pid namespace. So neither
		// we nor the agent may use the ID once the command is reaped: it may be another task's by then.
		awaitExit(pid)
		command.end()
		record(status, initproto.Spawned, 0)
	}
	return s.await(status, s.guests.ended)
}

// runReplace stands in for the command initproto.ReplaceFiles.
func runReplace(plan *initproto.Plan, socket *os.File) syscall.WaitStatus {
	_, _ = socket.Write([]byte{initproto.ReplySpawned})
	if err := replaceFiles(plan); err != nil {
		_, _ = os.Stderr.WriteString(err.Error() + "\n")
		return failedStatus << 8
	}
	_, _ = os.Stdout.WriteString(initproto.Replaced) // fails if the client is gone
	return 0
}

// group is the process group of a command.
type group struct {
	pid      int // the command's
	grace    grace
	released sync.Once

	mu     sync.Mutex
	leader int // 0 after end
}

// signal sends a signal to the group. It isn't an error if the group has ended. SIGKILL also ends the grace period.
func (g *group) signal(signal syscall.Signal) error {
	if signal == syscall.SIGKILL {
		g.grace.cut()
	}
	if err := g.send(signal); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// send sends a signal to the group. It returns ESRCH if that has ended.
func (g *group) send(signal syscall.Signal) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader == 0 {
		return syscall.ESRCH
	}
	return syscall.Kill(-g.leader, signal)
}

// release ends the group, and tells the agent that its ID may be reused.
func (g *group) release(plan *initproto.Plan, status *os.File) {
	g.released.Do(func() {
		if g.end(); !plan.OwnProcesses() {
			record(status, initproto.Reaped, 0)
		}
	})
}

// end kills the group. Later signals are dropped.
func (g *group) end() {
	_ = g.send(syscall.SIGKILL)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = 0
}

// cleanUp kills the processes that the command left running. In a pid namespace, they end with mezzo-init.
func (g *group) cleanUp(plan *initproto.Plan, status *os.File) {
	if plan.OwnProcesses() || plan.Outside() { // a visitor has killed the group already, and orphans belong to the container
		return
	}
	g.release(plan, status)
	killOrphans()
}

// idle stands in for a command that any signal ends.
func (s *server) idle(socket *os.File) syscall.WaitStatus {
	_, _ = socket.Write([]byte{initproto.ReplySpawned})
	ended := make(chan syscall.Signal)
	s.signal = func(signal syscall.Signal) error {
		ended <- signal
		return nil
	}
	go s.serve()
	go s.guests.reap()
	return syscall.WaitStatus(<-ended) //nolint:gosec // signals are small
}

// reap waits for all children, including orphans of the container, until the command has ended.
func reap(command int) syscall.WaitStatus { return reapAll(command, nil, false) }

// reapAll is like reap, but also passes the other children to other, if it isn't nil. If urgent is false, the first wait may hold up other
// goroutines for up to 20 ms. That lets short commands finish before mezzo-init starts more threads.
func reapAll(command int, other func(pid int, status syscall.WaitStatus), urgent bool) syscall.WaitStatus {
	wait := awaitChild
	if !urgent {
		wait = func(status *syscall.WaitStatus) (int, error) { return syscall.Wait4(-1, status, 0, nil) }
	}
	var status syscall.WaitStatus // allocated only once: it escapes to the heap, and the collector is off
	for ; ; wait = awaitChild {
		pid, err := wait(&status)
		switch {
		case pid == command && (status.Exited() || status.Signaled()):
			return status
		case err == nil && other != nil && (status.Exited() || status.Signaled()):
			other(pid, status)
		case err != nil && !errors.Is(err, syscall.EINTR):
			complain("wait for the command: " + err.Error())
			return failedStatus << 8
		}
	}
}

// spawn starts a plan's command in its own session, with these descriptors as 0, 1 and 2. It returns the process ID.
func spawn(plan *initproto.Plan, files []uintptr) (int, error) {
	if needsStage(plan) {
		return spawnStage(plan, files)
	}
	path, err := lookUp(plan.Path, plan.Env)
	if err != nil {
		return 0, executeError(plan.Path, err)
	}
	attributes := &syscall.SysProcAttr{Setsid: true, Setctty: plan.Terminal}
	dieWithParent(attributes, plan)
	if plan.SwitchUser {
		attributes.Credential = &syscall.Credential{Uid: plan.UID, Gid: plan.GID, Groups: plan.Groups}
	}
	pid, err := syscall.ForkExec(path, plan.Args, &syscall.ProcAttr{Env: plan.Env, Files: files, Sys: attributes})
	if err != nil {
		return 0, executeError(plan.Path, err)
	}
	return pid, nil
}

// enterSandbox makes the sandbox the working directory, and runs the plan's Prestart hooks there.
func enterSandbox(plan *initproto.Plan) error {
	if err := os.Chdir(plan.Dir); err != nil {
		return errors.New("enter the sandbox: " + err.Error())
	}
	return runHooks(plan.Prestart, os.Getpid())
}

// lookUp finds a program as execvp(3) does, but in the command's PATH.
func lookUp(program string, env []string) (string, error) {
	if program == "" {
		return "", syscall.ENOENT
	}
	if isPath(program) {
		return program, nil
	}
	found := syscall.ENOENT
	list, ok := searchPath(env)
	if !ok {
		return "", found
	}
	for folder := range strings.SplitSeq(list, ":") {
		name := folder + "/" + program
		if folder == "" {
			name = "./" + program
		}
		info, err := os.Stat(name)
		if err != nil || info.IsDir() {
			continue
		}
		if info.Mode()&0o111 != 0 {
			return name, nil
		}
		found = syscall.EACCES
	}
	return "", found
}

func isPath(program string) bool { return strings.Contains(program, "/") }

// searchPath returns the value of PATH.
func searchPath(env []string) (string, bool) {
	for _, variable := range env {
		if list, ok := strings.CutPrefix(variable, "PATH="); ok {
			return list, true
		}
	}
	return "", false
}

func cannotExecute(program string) string { return "Failed to execute '" + program + "'" }

func executeError(program string, err error) error {
	return errors.New(cannotExecute(program) + ": " + err.Error())
}
