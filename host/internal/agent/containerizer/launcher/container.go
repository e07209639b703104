package launcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// errDestroyed is why a container's context ended if Destroy was called.
var errDestroyed = errors.New("it was destroyed while being launched")

// phase is how far a container has come. It only moves forward, and may skip phases.
type phase uint8

const (
	launching phase = iota
	running         // the command was released
	ended           // no process is left, and none will be started
	reported        // Exited or Failed is emitted next, so limits aren't reported any more
	cleaned         // Cleaned is emitted next
)

// container is one container, from Launch or Recover until it's forgotten. One goroutine takes it through its phases;
// others only look at it, send signals and destroy it.
type container struct {
	id     string
	file   string             // mezzo-init's status file
	plain  bool               // it has no pid namespace
	spec   containerizer.Spec // empty if the container was recovered
	record record             // written only by the container's own goroutine, holding mu
	// ctx ends when the container is destroyed or the launcher closed.
	ctx    context.Context //nolint:containedctx // the life of the container
	cancel context.CancelCauseFunc
	span   trace.Span // of the launch; nil if the container was recovered
	// watchers listen to isolators until stopWatching is called or the isolators have cleaned up.
	watchers     sync.WaitGroup
	stopWatching context.CancelFunc
	changing     sync.Mutex // keeps the isolators' Update and Cleanup from overlapping
	// isolating is closed when the isolators are asked for their plans, and isolated is closed once they have confined the first process. The
	// channels stay open if the launch fails earlier, or if the container was recovered.
	isolating, isolated chan struct{}
	// launched is closed when the container leaves the phase launching, gone when it reaches ended, and told once that's emitted.
	launched, gone, told chan struct{}
	attached             *attachments
	parent               *container          // nil for a root
	children             map[*container]bool // whose end hasn't been emitted; guarded by the launcher's mu
	// lastCPU is the CPU time that the parent's usage includes for this container. endedCPU is the sum of that for children that have
	// ended, so that the parent's time never goes back. Both are guarded by the launcher's mu; see withChildren.
	lastCPU, endedCPU cpuTime
	// addedMounts is how many persistent volumes this agent has mounted in the running container, minus those that it has unmounted.
	addedMounts atomic.Int64
	recordSize  atomic.Int64 // of its last checkpoint, in bytes

	mu        sync.Mutex
	failure   error // why it didn't start
	size      launchSize
	phase     phase
	runtime   runtime // nil until it's chosen
	process   process // nil before the first process starts and after it ended
	started   time.Time
	waiting   string // what the container is waiting for
	dismissed bool   // the agent has recorded its end, so the checkpoint isn't needed any more
	uncounted bool   // it no longer counts toward its principal's backlog
	// These are how many bytes its principal is charged for it; see budget.go.
	forRecord, forSecrets, forBacklog int
	// lost lists the persistent volumes that the executor no longer has. They stay in the record until they are unmounted.
	lost []attachment
	// endReportTurn ends the turn of takeReportTurn. It's nil until the container has one.
	endReportTurn func()
	// While startSocket is open, mezzo-init doesn't exit; see takeExitTurn. Only the container's own goroutine sets it.
	startSocket *os.File
}

func (l *Launcher) newContainer(id string, r record) *container {
	c := &container{id: id, file: l.statusFile(id), plain: !l.config.Namespaces || r.SharedPID || r.Debug, record: r, attached: &attachments{}}
	c.isolating, c.isolated = make(chan struct{}), make(chan struct{})
	c.launched, c.gone, c.told = make(chan struct{}), make(chan struct{}), make(chan struct{})
	c.ctx, c.cancel = context.WithCancelCause(l.ctx)
	return c
}

// signal sends a signal to the first process, which passes it on.
func (c *container) signal(s syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process == nil || c.phase != running {
		return containerizer.ErrUnknownContainer
	}
	return c.process.signal(s)
}

// destroy kills the container or interrupts its launch. If the container has ended, destroy dismisses it instead, and
// reports whether it can be forgotten now.
func (c *container) destroy() (done bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase >= ended {
		if c.dismissed = true; c.endReportTurn != nil {
			c.endReportTurn()
		}
		return c.phase == cleaned
	}
	c.killLocked()
	return false
}

// kill is destroy, but leaves a container alone that has ended.
func (c *container) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase < ended {
		c.killLocked()
	}
}

func (c *container) killLocked() {
	if c.phase == running && !c.wasDestroyed() {
		// If the agent dies before it sees the end, nothing else tells the next one what ended the container.
		_ = appendStatus(c.file, initproto.AppendRecord(nil, initproto.Killed, 0))
	}
	c.cancel(errDestroyed)
	if c.process != nil && c.startSocket == nil { // otherwise, allowExit kills it
		_ = killAll(c.process, c.file, c.plain) // an error means that it has ended
	}
}

// allowExit lets mezzo-init exit once its command has ended. If the container was destroyed, allowExit kills it.
func (c *container) allowExit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.startSocket == nil {
		return
	}
	_ = c.startSocket.Close()
	if c.startSocket = nil; c.wasDestroyed() {
		c.killLocked()
	}
}

// wasDestroyed reports whether the container was destroyed before it ended.
func (c *container) wasDestroyed() bool { return errors.Is(context.Cause(c.ctx), errDestroyed) }

// use sets the runtime that makes the container.
func (c *container) use(r runtime) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runtime = r
}

// adopt sets the container's first process. If the container was destroyed meanwhile, adopt kills the process.
func (c *container) adopt(p process, pid int, start uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.process = p
	c.record.Pid, c.record.Start = pid, start
	if c.wasDestroyed() {
		_ = p.signal(syscall.SIGKILL)
	}
}

// begin moves the container to running. The caller closes launched.
func (c *container) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase, c.started, c.waiting = running, time.Now(), ""
}

// end moves the container to ended.
func (c *container) end() {
	c.release()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == launching {
		close(c.launched)
	}
	if c.phase < ended {
		close(c.gone)
	}
	c.phase, c.waiting = ended, ""
	c.attached.finishPipes()
}

// release closes the process, whether it runs or not. If the container was destroyed, its mezzo-init gets no more time; see killAll.
func (c *container) release() {
	c.allowExit()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		if c.wasDestroyed() && !c.plain && c.record.Control {
			_ = c.process.signal(syscall.SIGKILL) // an error means that it has ended
		}
		c.process.close()
		c.process = nil
	}
}

// alive reports whether the container's first process is known to be running.
func (c *container) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.process.(interface{ ended() bool })
	return ok && !p.ended()
}

// reached reports whether the container has come as far as p.
func (c *container) reached(p phase) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase >= p
}

func (c *container) wait(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = what
}

func (c *container) status() containerizer.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := containerizer.Status{Started: c.started, Message: c.waiting}
	if c.process != nil {
		s.Pid = c.process.number()
	}
	return s
}

// forIsolator describes the container to an isolator.
func (c *container) forIsolator(instance string, i *isolatorState) isolator.Container {
	c.mu.Lock()
	defer c.mu.Unlock()
	return isolator.Container{ID: c.id, Parent: c.record.Parent, Instance: instance, Handle: c.record.handle(i.Name)}
}

// run takes a new container through its life.
func (l *Launcher) run(c *container) {
	err := shorten(withRemedy(&c.spec, l.launch(c)))
	telemetry.EndSpan(c.span, err)
	c.trimSpec()
	_ = l.chargeSecrets(c, 0) // a refund can't fail
	switch {
	case l.ctx.Err() != nil:
		c.release()
		return // the next Recover continues
	case err != nil:
		l.complain(c, "container did not start", slog.Any("error", err))
		l.fail(c, err)
		return
	}
	l.follow(c)
}

// fail ends a container whose command never ran. If a plugin is down, fail reports that at once: the plugin cleans up
// when it's back.
func (l *Launcher) fail(c *container, err error) {
	c.mu.Lock()
	c.failure = err
	c.mu.Unlock()
	c.end()
	l.backings.note(c, backedByItself)
	l.endChildren(c)
	c.report()
	patience := isolatorPatience
	if sdk.CodeOf(err) == sdk.Unavailable {
		patience = 0
	}
	cleaned := l.cleanUpInBackground(c, patience)
	l.emit(containerizer.Failed{ID: c.id, Reason: reasonOf(err), Message: err.Error()})
	l.leaveParent(c)
	l.finish(c, <-cleaned)
}

// report moves an ended container to reported.
func (c *container) report() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase = reported
	if c.stopWatching != nil {
		c.stopWatching()
	}
}

// follow waits for the end of a running container.
func (l *Launcher) follow(c *container) {
	done := l.takeExitTurn(c)
	err := c.process.wait(l.ctx)
	if done(); err != nil {
		if l.ctx.Err() == nil {
			l.log(c).Error("watching the container failed", "error", err)
		}
		c.stopWatching()
		c.release()
		return
	}
	l.ended(c)
}

// ended reports the end of a container that has no process left, and cleans up.
func (l *Launcher) ended(c *container) {
	exited := c.runtime.exit(c)
	c.end()
	l.backings.note(c, backedByItself)
	l.endChildren(c)
	// Cleaning up makes isolators report the limits that were reached, so the agent learns what ended the container
	// before it learns that it ended. An isolator that is down doesn't delay that for long.
	cleaned := l.cleanUpInBackground(c, isolatorPatience)
	l.awaitLeftovers(c, cleaned)
	c.report()
	l.takeReportTurn(c)
	l.emit(exited)
	l.leaveParent(c)
	l.finish(c, <-cleaned)
}

// isolatorPatience is how long the report of a container's end waits for the clean-up.
const isolatorPatience = 3 * time.Second

// cleanUpInBackground starts to clean up, and returns when the container's end can be reported or patience has passed. The result comes on
// the channel. Waiting for a turn doesn't count toward patience. Otherwise, the container's GPUs and ports could be offered while
// isolators still hold them.
func (l *Launcher) cleanUpInBackground(c *container, patience time.Duration) <-chan error {
	if patience > 0 {
		l.awaitAgent() // otherwise, patience could run out before isolators have had a chance to report a limit
		defer l.cleaning.takePluginEndTurn(l.ctx, c)()
		defer l.takeEndTurn(c)()
	}
	cleaned, reportable := make(chan error, 1), make(chan struct{})
	l.group.Go(func() {
		cleaned <- l.cleanUp(c, func() {
			c.watchers.Wait()
			close(reportable)
		})
	})
	late := time.NewTimer(patience)
	defer late.Stop()
	select {
	case <-reportable:
	case <-late.C:
		c.wait("isolators, to clean up")
	}
	return cleaned
}

// finish moves the container to cleaned. Its checkpoint stays until the container is dismissed: if the agent dies first,
// the next one has to report the end.
func (l *Launcher) finish(c *container, err error) {
	if err != nil && l.ctx.Err() != nil {
		return // the next Recover continues
	}
	if err != nil {
		l.log(c).Error("container was not cleaned up; trying again later", "error", err)
		l.spawn(func() { l.cleanUpLater(c) })
	}
	c.cancel(nil)
	c.mu.Lock()
	c.phase = cleaned
	dismissed := c.dismissed
	c.mu.Unlock()
	if dismissed {
		l.forget(c)
	}
	// This comes last, because the agent may answer by launching a container with the same id.
	l.emit(containerizer.Cleaned{ID: c.id, Err: err})
}

// cleanUpLater goes on until a container is cleaned up. The agent has long heard of its end.
func (l *Launcher) cleanUpLater(c *container) {
	for pause := (backoff.Backoff{First: time.Second, Last: 10 * time.Minute}); pause.Wait(l.ctx) == nil; {
		if l.cleanUp(c, func() {}) == nil {
			l.log(c).Info("container cleaned up after all")
			return
		}
	}
}

// forget removes everything that was kept about a container.
func (l *Launcher) forget(c *container) {
	l.mu.Lock()
	if l.containers[c.id] != c {
		l.mu.Unlock()
		return
	}
	delete(l.containers, c.id)
	l.linger(c)
	l.mu.Unlock()
	l.refundRecord(c)
	var err error
	if c.runtime != nil {
		err = c.runtime.forget(c)
	}
	if e := l.config.Store.Delete(c.id); e != nil {
		err = errors.Join(err, fmt.Errorf("delete the checkpoint: %w", e))
	}
	if err != nil {
		l.log(c).Error("files of an ended container not removed", "error", err)
	}
}
