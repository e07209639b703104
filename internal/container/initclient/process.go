//go:build unix

package initclient

import (
	"context"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

const (
	// flushPatience is how long mezzo-init may take to kill a container with a pid namespace, and to write the rest of its output.
	flushPatience = time.Second
	// Patience is how long mezzo-init may take to end after it or its command was killed.
	Patience = 3 * time.Second
	// KillPatience is how long all processes of a killed container may take to end.
	KillPatience = 30 * time.Second
)

// initProcess is a container's own mezzo-init. Signals go through its control socket, except SIGKILL for mezzo-init itself.
type initProcess struct {
	*proc.Process
	c *Container
}

// Signal asks mezzo-init to forward a signal.
func (p *initProcess) Signal(ctx context.Context, s syscall.Signal) error {
	if !p.c.Control {
		return p.Process.Signal(s)
	}
	err := p.c.Ask(ctx, initproto.SignalRequest(uint32(s))) //nolint:gosec // signals are small
	for begun := time.Now(); err != nil && time.Since(begun) < time.Second; time.Sleep(10 * time.Millisecond) {
		if p.Ended() { // the control socket closes just before mezzo-init exits, so the error may only mean that it was exiting
			return nil
		}
	}
	return err
}

// Stop starts the grace period. An older mezzo-init doesn't support that, so Stop falls back to sending the signal.
func (p *initProcess) Stop(ctx context.Context, s initproto.Stopping) error {
	if p.c.Ask(ctx, initproto.StopRequest(s)) == nil || s.Told {
		return nil
	}
	return p.Signal(ctx, syscall.Signal(s.Signal))
}

// Kill kills the container. Killing mezzo-init directly would lose output that it hasn't copied yet, so in a pid
// namespace, Kill first asks mezzo-init to do the killing. Without a pid namespace, killing mezzo-init would leave
// stray processes behind, so Kill kills the command's process group and lets mezzo-init kill the rest.
func (p *initProcess) Kill() {
	c, r := p.c, p.c.runtime
	force := func() { _ = p.Process.Signal(syscall.SIGKILL) } // an error means that the process has already ended
	ask := func() error { return c.Ask(r.ctx, initproto.SignalRequest(uint32(syscall.SIGKILL))) }
	switch s, _ := ReadStatus(c.Status); {
	case c.session: // killing mezzo-init would orphan the command, so close the start socket, which makes mezzo-init kill it
		closeFiles(c.socket)
		time.AfterFunc(Patience, force)
		return
	case c.plain() && s.Pid > 0 && !s.Exited:
		if !s.Reaped { // once the command is reaped, another process may have its pid
			killGroup(s.Pid)
		}
		go ask() //nolint:errcheck // mezzo-init may be waiting out a grace period; if the request fails, the timer below kills it
		time.AfterFunc(Patience, force)
		return
	case c.Control && s.Released && !s.Exited:
		go func() {
			if ask() != nil {
				force()
			}
		}()
		time.AfterFunc(flushPatience, force)
	default:
		force()
	}
	if r.System != nil && !c.session {
		r.System.Sweep(c, p.Process)
	}
}

func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) }
