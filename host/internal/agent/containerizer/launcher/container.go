package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/turn"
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
	tenant string             // see record.tenant
	spec   containerizer.Spec // empty if the container was recovered
	record record             // written only by the container's own goroutine, holding mu, except for Killed
	// ctx ends when the container is destroyed or the launcher closed.
	ctx    context.Context //nolint:containedctx // the life of the container
	cancel context.CancelCauseFunc
	span   trace.Span // of the launch; nil if the container was recovered
	// watchers listen to isolators until stopWatching is called or the isolators have cleaned up.
	watchers     sync.WaitGroup
	stopWatching context.CancelFunc
	changing     sync.Mutex // keeps the isolators' Update and Cleanup from overlapping
	placing      turn.Lines // see inSandbox
	vacated      bool       // the runtime has said that no process is left; set before the cleanup begins
	// readers counts the captures that need the container's files. It only grows in the phase running, while holding mu.
	readers sync.WaitGroup
	// isolating is closed when the isolators are asked for their plans, and isolated is closed once they have confined the first process. The
	// channels stay open if the launch fails earlier, or if the container was recovered.
	isolating, isolated chan struct{}
	beginIsolating      func() // closes isolating, unless it's closed
	// launched is closed when the container leaves the phase launching, gone when it reaches ended, and told once that's emitted.
	launched, gone, told chan struct{}
	attached             *attachments
	parent               *container          // nil for a root
	children             map[*container]bool // whose end hasn't been emitted; guarded by the launcher's mu
	// lastCPU is the CPU time that the parent's usage includes for this container. endedCPU is the sum of that for children that have
	// ended, so that the parent's time never goes back. Both are guarded by the launcher's mu; see withChildren.
	lastCPU, endedCPU cpuTime

	mu        sync.Mutex
	failure   error // why it didn't start
	size      launchSize
	phase     phase
	runtime   *isolatorState // nil until one is asked to create the container
	process   *process       // nil before the first process starts and after it ended
	started   time.Time
	waiting   string // what the container is waiting for
	dismissed bool   // the agent has recorded its end, so the checkpoint isn't needed any more
	// These are how many bytes its principal is charged for it; see budget.go.
	forRecord, forSecrets int
	// lost lists the persistent volumes that the executor no longer has. They stay in the record until they are unmounted.
	lost []attachment
}

func (l *Launcher) newContainer(id string, r record) *container {
	c := &container{id: id, tenant: r.tenant(), record: r, attached: &attachments{}}
	c.isolating, c.isolated = make(chan struct{}), make(chan struct{})
	c.beginIsolating = sync.OnceFunc(func() { close(c.isolating) })
	c.launched, c.gone, c.told = make(chan struct{}), make(chan struct{}), make(chan struct{})
	c.ctx, c.cancel = context.WithCancelCause(l.ctx)
	return c
}

// signal sends a signal to the command in the background.
func (c *container) signal(s isolator.SignalRequest) error {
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
		c.dismissed = true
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
	c.cancel(errDestroyed)
	if c.process == nil {
		return
	}
	if c.phase == running && !c.record.Killed && !c.record.Debug {
		// If the agent dies before the runtime has the signal, nothing else tells the next one to end the container.
		c.record.Killed = true
		if b, err := json.Marshal(&c.record); err == nil {
			_ = c.process.launcher.config.Store.Put(c.id, b)
		}
	}
	c.process.kill()
}

// wasDestroyed reports whether the container was destroyed before it ended.
func (c *container) wasDestroyed() bool { return errors.Is(context.Cause(c.ctx), errDestroyed) }

// adopt sets the container's first process. If the container was destroyed meanwhile, adopt kills the process.
func (c *container) adopt(p *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.process = p
	c.record.Pid, c.record.Start = p.pid, p.begun
	if c.wasDestroyed() {
		p.kill()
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

// release lets go of the process, whether it runs or not.
func (c *container) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		c.process.close()
		c.process = nil
	}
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
		s.Pid = c.process.pid
	}
	if i := c.record.Image; i != nil {
		s.Image, s.ImageDigest = i.Name, cmp.Or(c.record.ImageDigest, i.Digest)
	}
	return s
}

// forIsolator describes the container to an isolator.
func (c *container) forIsolator(instance string, i *isolatorState) isolator.Container {
	c.mu.Lock()
	defer c.mu.Unlock()
	return isolator.Container{ID: c.id, Parent: c.record.Parent, Instance: instance, Handle: c.record.handle(i)}
}

// run takes a new container through its life.
func (l *Launcher) run(c *container) {
	err := shorten(l.blameMachine(c, withRemedy(&c.spec, markPullFailure(c, l.launch(c)))))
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
	l.endChildren(c)
	c.report()
	patience := isolatorPatience
	if sdk.CodeOf(err) == sdk.Unavailable {
		patience = 0
	}
	cleaned := l.cleanUpInBackground(c, patience)
	failed := containerizer.Failed{ID: c.id, Reason: reasonOf(err), Message: err.Error()}
	if errors.Is(err, errUncovered) {
		failed.Uncovered = c.recorded().Uncovered
	} else if errors.Is(err, errPulled) {
		failed.ImageDigest = c.recorded().ImageDigest
	}
	l.emit(failed)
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
	l.keepTokensValid(c)
	status, err := c.process.wait()
	if err != nil { // the launcher is closed
		c.stopWatching()
		c.release()
		return
	}
	l.ended(c, l.noteExit(c, status))
}

// noteExit records how a container has ended, because its runtime is about to forget that.
func (l *Launcher) noteExit(c *container, status isolator.ExitStatus) containerizer.Exited {
	c.mu.Lock()
	if !status.Known && (c.wasDestroyed() || c.record.Killed) {
		status = isolator.ExitOf(int(syscall.SIGKILL))
	}
	e := &exit{Known: status.Known}
	if c.record.Exit = e; e.Known {
		e.WaitStatus = status.WaitStatus()
	}
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		l.log(c).Error("could not record how the container ended", "error", err)
	}
	return containerizer.Exited{ID: c.id, WaitStatus: e.WaitStatus, Known: e.Known}
}

// ended reports the end of a container that has no process left, and cleans up.
func (l *Launcher) ended(c *container, exited containerizer.Exited) {
	c.end()
	l.endChildren(c)
	// Cleaning up makes isolators report the limits that were reached, so the agent learns what ended the container
	// before it learns that it ended. An isolator that is down doesn't delay that for long.
	cleaned := l.cleanUpInBackground(c, isolatorPatience)
	c.report()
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
		defer l.takeEndTurn(l.ctx, c)()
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
	if err := l.config.Store.Delete(c.id); err != nil {
		l.log(c).Error("checkpoint of an ended container not deleted", "error", err)
	}
}
