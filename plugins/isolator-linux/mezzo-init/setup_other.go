//go:build unix && !linux

package main

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

func hide() error { return nil }

func dropRights(*initproto.Plan, bool) error { return nil }

func signConnections(*initproto.Plan) (bool, error) { return false, nil }

// surviveSignals makes the fatal signals harmless.
func surviveSignals(*initproto.Plan) {
	signal.Notify(make(chan os.Signal, 1), fatal...) // nobody reads them
}

// isAgent relies on the permissions of the control socket's folder.
func isAgent(int, *initproto.Plan) bool { return true }

// setUp returns an error if the plan needs something that only Linux has.
func setUp(plan *initproto.Plan) error {
	if plan.Namespaces || len(plan.Mounts) > 0 || plan.Hostname != "" || len(plan.JoinFiles) > 0 || len(plan.JoinNamespaces) > 0 ||
		len(plan.Volumes) > 0 || plan.Root != nil {
		return errors.New("this system has no namespaces, private mounts or cgroups")
	}
	// As long as the file is locked, a restarted agent knows that this process is running.
	if err := syscall.Flock(initproto.StatusFD, syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return errors.New("lock the status file: " + err.Error())
	}
	return enterSandbox(plan)
}

func forbidCalls(*initproto.Plan) error { return nil }

func dieWithParent(*syscall.SysProcAttr, *initproto.Plan) {}

// killOrphans does nothing, so processes that left the command's process group survive.
func killOrphans() {}

func resetAllTimers() {}

func awaitChild(status *syscall.WaitStatus) (pid int, err error) {
	return syscall.Wait4(-1, status, 0, nil)
}

func accept(listener int) (int, error) {
	fd, _, err := syscall.Accept(listener)
	syscall.CloseOnExec(fd) // no process is started while this runs
	return fd, err
}

// enlarge does nothing: pipes have a fixed size here.
func enlarge(_, _ int) {}

// forward passes a pipe's output to a socket, until either one is closed.
func (p pump) forward(socket int) { p.runWhileRead(descriptor(socket)) }

func awaitAny(polled []unix.PollFd) { _, _ = unix.Poll(polled, -1) }

func obeyQuotas() {}

func (s *streams) divertOwn(plan *initproto.Plan, sandbox int) error {
	return s.divert(plan.Rotation, sandbox, [2]int{1, 2}, anonymousPipe)
}
