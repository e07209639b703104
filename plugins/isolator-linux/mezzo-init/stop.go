//go:build unix

package main

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/stopping"
)

// grace is the grace period of a container or a guest; see initproto.Stop.
type grace struct {
	mu     sync.Mutex
	stop   *stopping.Stop // nil until the grace period begins
	late   bool           // true once the command has ended or cut has been called; a grace period can't begin after that
	killed chan struct{}  // made by begin, and closed by cut
}

// begin starts the grace period and signals the processes. It does nothing if the period has already started, or if g.late is set.
func (g *grace) begin(request initproto.Stopping, command int, image bool, orphans func() []int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stop != nil || g.late {
		return
	}
	g.stop, g.killed = stopping.New(syscall.Signal(request.Signal)), make(chan struct{})
	if !request.Told {
		g.stop.Signal(command, image, orphans())
	}
}

// cut ends the grace period early.
func (g *grace) cut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.killed != nil {
		close(g.killed)
	}
	g.late, g.killed = true, nil
}

// commandEnded records that the command has ended. During a grace period, it returns a function that waits for the remaining
// processes. Otherwise, it returns nil. The look callback returns the orphaned processes, and whether any process is left.
func (g *grace) commandEnded(look func() ([]int, bool)) (wait func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	stop, killed := g.stop, g.killed
	if g.late = true; killed == nil {
		return nil
	}
	return func() { stop.Await(look, killed) }
}

func (s *server) stop(body []byte) error {
	request, err := initproto.ParseStopping(body)
	switch {
	case err != nil:
		return err
	case request.Guest != "":
		s.guests.stop(request)
	case s.command == nil: // the container is idle
		return s.signal(syscall.Signal(request.Signal))
	default:
		s.command.grace.begin(request, s.command.pid, s.plan.Root != nil, s.guests.others)
	}
	return nil
}

type reporter func(pid int, status syscall.WaitStatus)

// await waits for the command. In a grace period, it also waits for the remaining processes, and passes their exits to the reporter.
func (s *server) await(status *os.File, other reporter) syscall.WaitStatus {
	ended := reapAll(s.command.pid, other, s.plan.Visit)
	wait := s.command.grace.commandEnded(func() ([]int, bool) {
		reapEnded(other)
		orphans := s.guests.others()
		if errors.Is(s.command.send(0), syscall.ESRCH) {
			s.command.release(s.plan, status)
			return orphans, len(orphans) > 0
		}
		return orphans, true
	})
	if wait != nil {
		wait()
	}
	return ended
}

// reapEnded reaps the children that have ended, without waiting for more.
func reapEnded(report reporter) {
	for {
		var status syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid <= 0 {
			return
		}
		if status.Exited() || status.Signaled() {
			report(pid, status)
		}
	}
}
