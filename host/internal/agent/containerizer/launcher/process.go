package launcher

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// process is a container's first process, or the command of a session.
type process struct {
	launcher *Launcher
	runtime  *isolatorState
	c        *container
	pid      int    // 0 if the process isn't on this machine
	begun    uint64 // see proc.Process.Start
	session  *session
	started  bool // the runtime confirmed the start; only the container's goroutine uses this
	// ctx ends when the process is closed, or when SIGKILL can't be delivered.
	ctx   context.Context //nolint:containedctx // see above
	close context.CancelFunc

	killing sync.Once
	mu      sync.Mutex
	waiting int           // signals that haven't been delivered
	last    chan struct{} // closed when the latest signal is delivered; nil if none was sent
}

func (l *Launcher) newProcess(i *isolatorState, c *container, pid int, begun uint64) *process {
	p := &process{launcher: l, runtime: i, c: c, pid: pid, begun: begun}
	p.ctx, p.close = context.WithCancel(l.ctx)
	return p
}

const (
	// maxSignals is how many signals can wait for a runtime that is down.
	maxSignals = 64
	// signalPatience is how long SIGKILL waits for earlier signals to be delivered.
	signalPatience = 250 * time.Millisecond
	// killInterval is how often to resend SIGKILL to the built-in runtime for a container that doesn't end.
	killInterval = 30 * time.Second
)

// signal sends a signal in the background, after all earlier signals. Callers hold the container's mu.
func (p *process) signal(s isolator.SignalRequest) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == maxSignals {
		return fmt.Errorf("%d signals are already waiting for isolator %q", maxSignals, p.runtime.Name)
	}
	before, done := p.last, make(chan struct{})
	p.waiting, p.last = p.waiting+1, done
	p.launcher.spawn(func() {
		defer close(done)
		if before != nil {
			<-before
		}
		if err := p.send(s); err != nil {
			p.launcher.complain(p.c, "signal not delivered", slog.String("signal", syscall.Signal(s.Signal).String()), slog.Any("error", err))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.waiting--
	})
	return nil
}

// kill sends SIGKILL in the background. If the runtime refuses the signal, the runtime's Cleanup ends the container.
func (p *process) kill() {
	p.killing.Do(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		before := p.last
		p.launcher.spawn(func() {
			if before != nil {
				select {
				case <-before:
				case <-time.After(signalPatience):
				}
			}
			if err := p.send(isolator.SignalRequest{Signal: int(syscall.SIGKILL)}); err != nil {
				p.launcher.log(p.c).Error("signal not delivered", "signal", syscall.SIGKILL.String(), "error", err)
				p.close()
			}
			// After SIGKILL, the runtime keeps killing whatever blocks the container's exit. If the runtime restarts,
			// it forgets that it was doing this, so send SIGKILL again periodically.
			for p.runtime.builtIn && p.session == nil && backoff.Sleep(p.ctx, killInterval) == nil && runs(p.pid, p.begun) {
				_ = p.send(isolator.SignalRequest{Signal: int(syscall.SIGKILL)})
			}
		})
	})
}

// send delivers a signal. It's no error if the process has ended.
func (p *process) send(s isolator.SignalRequest) error {
	i, target := p.runtime, p.c
	if p.session != nil {
		if target, s.Exec = p.c.parent, p.c.id; !i.can(isolator.CanEnter) {
			p.close() // the runtime can't signal a session, so cancel Exec, which kills the command
			return nil
		}
	}
	defer p.launcher.takeEndTurn(p.ctx, p.c)()
	s.Container = target.forIsolator(p.launcher.config.Instance, i)
	err := i.call(p.ctx, func(ctx context.Context) error {
		request := s
		if !i.can(isolator.CanGiveGrace) {
			if request.Grace = false; request.Told {
				return nil
			}
		}
		if ctx.Err() != nil { // don't send the signal: another container may have the same ID by now
			return ctx.Err()
		}
		return i.Launcher.Signal(ctx, request)
	})
	if err == nil || p.ctx.Err() != nil || sdk.CodeOf(err) == sdk.NotFound {
		return nil
	}
	return i.named(err)
}

func (p *process) start(ctx context.Context) error {
	i := p.runtime
	err := i.call(ctx, func(ctx context.Context) error {
		return i.Launcher.Start(ctx, isolator.StartRequest{Container: p.c.forIsolator(p.launcher.config.Instance, i)})
	})
	if err != nil {
		return i.explain(ctx, "start", err)
	}
	p.started = true
	return nil
}

// wait waits for the container's exit status, and retries if the runtime fails. While the state is unknown, wait assumes that the
// container is running, so that its resources aren't given to others. It only returns an error if the launcher is closed.
func (p *process) wait() (status isolator.ExitStatus, err error) {
	if p.session != nil {
		<-p.session.done
		return p.session.status, p.launcher.ctx.Err()
	}
	said := ""
	for pause := (backoff.Backoff{First: firstBackoff, Last: lastBackoff}); ; _ = pause.Wait(p.ctx) {
		if status, err = p.waitOnce(); err == nil {
			return status, nil
		} else if p.ctx.Err() != nil {
			return isolator.ExitStatus{}, p.launcher.ctx.Err()
		}
		if said != err.Error() {
			said = err.Error()
			p.launcher.log(p.c).Error("container state unknown; assuming it is running", "error", err)
		}
	}
}

func (p *process) waitOnce() (status isolator.ExitStatus, err error) {
	i, ctx := p.runtime, p.ctx
	if !p.started && !p.c.wasDestroyed() {
		// This agent or an earlier one meant to start the command, but the call may not have reached the runtime.
		if err := p.start(ctx); err != nil && sdk.CodeOf(err).Final() && ctx.Err() == nil {
			p.launcher.log(p.c).Error("could not start the command; ending the container", "error", err)
			p.c.kill()
		}
	}
	here := p.pid != 0 && p.c.record.Boot == p.launcher.boot
	if here && i.builtIn {
		awaitExit(ctx, p.pid, p.begun) // wait here first: pending Wait calls use memory in both the agent and the runtime
	}
	err = i.call(ctx, func(ctx context.Context) (err error) {
		status, err = i.Launcher.Wait(ctx, isolator.WaitRequest{Container: p.c.forIsolator(p.launcher.config.Instance, i)})
		return err
	})
	if err != nil && sdk.CodeOf(err) != sdk.NotFound {
		return status, i.named(err)
	}
	if here && !i.builtIn && p.lives(ctx) {
		return status, i.Launcher.Bug("it says that container %s has ended, but its first process %d is running", p.c.id, p.pid)
	}
	p.c.vacated = err == nil
	return status, nil
}

// endPatience is how long a container's first process may linger after the plugin reports that the container has ended.
const endPatience = 2 * time.Second

func (p *process) lives(ctx context.Context) bool {
	for begun := time.Now(); runs(p.pid, p.begun); time.Sleep(firstBackoff) {
		if time.Since(begun) > endPatience || ctx.Err() != nil {
			return true
		}
	}
	return false
}
