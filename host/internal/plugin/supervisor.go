package plugin

import (
	"context"
	"fmt"
	"time"
)

// supervise monitors the plugin until ctx ends, and then stops it. The first start, successful or not, must be over.
func (p *Plugin) supervise(ctx context.Context) {
	defer close(p.done)
	health := time.NewTicker(p.options.HealthInterval)
	defer health.Stop()
	missed := 0
	for {
		current, wait := p.running()
		var exited <-chan struct{}
		if current != nil {
			exited = current.exited()
		}
		var retry <-chan time.Time
		if current == nil {
			retry = time.After(wait)
		}
		select {
		case <-ctx.Done():
			p.halt()
			return
		case <-exited:
			missed = 0
			p.handleExit(current)
		case <-health.C:
			missed = p.checkHealth(ctx, current, missed)
		case <-retry:
			p.restart(ctx)
		case o := <-p.reloads:
			missed = 0
			o.reply <- p.replace(o.ctx, o.spec)
		}
	}
}

// running returns the current process, or nil and how long to wait before starting the next one.
func (p *Plugin) running() (*instance, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current, max(0, time.Until(p.nextTry))
}

// restart starts the plugin after a back-off.
func (p *Plugin) restart(ctx context.Context) {
	p.mu.Lock()
	action := p.machine.Step(time.Now(), eventWaited)
	p.mu.Unlock()
	if action.Start {
		if err := p.start(ctx); err != nil {
			p.ended(err)
		}
	}
}

// handleExit cleans up after a process that has ended by itself.
func (p *Plugin) handleExit(i *instance) {
	p.route.drop(i)
	i.endStreams()
	i.end(p.options)
	p.ended(fmt.Errorf("the process ended: %s%s", i.process.Load().ExitText(), i.output.lastLines()))
}

// maxMissed is how many health checks in a row must fail before the process is killed.
const maxMissed = 2

// checkHealth kills a process that has stopped answering. It returns how many checks in a row have failed.
func (p *Plugin) checkHealth(ctx context.Context, i *instance, missed int) int {
	if i == nil {
		return 0
	}
	err := i.healthy(ctx, p.options.HealthTimeout)
	if err == nil || ctx.Err() != nil {
		return 0
	}
	if i.exitedWithin(time.Second) {
		return 0 // the check failed because the process has ended, which supervise handles
	}
	if missed++; missed < maxMissed {
		p.logger.Warn("plugin missed a health check", "error", err.Error())
		return missed
	}
	p.route.drop(i)
	i.endStreams()
	i.end(p.options)
	p.ended(fmt.Errorf("killed, because it stopped answering: %w", err))
	return 0
}

// halt stops the plugin for good.
func (p *Plugin) halt() {
	p.mu.Lock()
	current := p.current
	p.current, p.lastErr, p.problem = nil, errStopped, ""
	p.machine.Step(time.Now(), eventStop)
	p.mu.Unlock()
	p.route.set(nil)
	if current != nil {
		current.drain(p.options)
		current.endStreams()
		current.stop(p.options)
		p.logger.Info("plugin stopped")
	}
	p.keep(nil)
}

// replace starts a process with another specification and makes it the current one. If any step fails, the old process
// keeps running.
func (p *Plugin) replace(ctx context.Context, s Spec) (err error) {
	i, err := newInstance(ctx, p.options, s, newOutput(p.logger))
	if err != nil {
		return fmt.Errorf("%s: reload: %w", s, err)
	}
	defer func() {
		if err != nil {
			i.endStreams()
			i.stop(p.options)
		}
	}()
	if err := i.documents.catchUp(ctx); err != nil { // before calls are held, because the first update can be slow
		return fmt.Errorf("%s: reload: %w; the current process keeps running", s, err)
	}
	p.route.hold()
	defer func() {
		if err != nil {
			p.route.unhold()
		}
	}()
	old, _ := p.running()
	if old != nil {
		drain, cancel := context.WithTimeout(ctx, p.options.DrainTimeout)
		defer cancel()
		unpin := time.AfterFunc(p.options.PinTimeout, p.route.unpin)
		left := p.route.drained(drain, old)
		if unpin.Stop(); left > 0 {
			return fmt.Errorf("%s: reload: %d calls to the current process didn't end in time; it keeps running", s, left)
		}
	}
	if err := p.prepare(ctx, i); err != nil {
		return fmt.Errorf("%s: reload: %w; the current process keeps running", s, err)
	}
	p.mu.Lock()
	p.spec, p.refused = s, nil
	p.mu.Unlock()
	if old != nil {
		// End streams before new ones are opened to the new process, so that only one process is active at a time.
		old.endStreams()
	}
	p.install(i, eventReplaced)
	if old != nil {
		old.drain(p.options)
		old.stop(p.options)
	}
	return nil
}
