package agent

import (
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// phase is how far a container has come.
type phase uint8

const (
	phaseAuthorizing phase = iota // nothing is recorded yet
	phaseLaunching                // it's being created
	phaseRunning                  // the command has started
	phaseEnded                    // it has ended and is being cleaned up
	phaseOver                     // the end of its task is recorded
)

// container is a container, from the moment that it gets an id until its executor is forgotten.
type container struct {
	id        string
	executor  *executor
	task      *task  // whose command runs in it; nil for a custom or default executor's own
	directory string // its sandbox
	phase     phase
	pid       int
	networks  []isolator.NetworkAddresses // none if it has the agent's address
	netClass  uint32                      // of its packets; 0 for none
	uncovered string                      // see containerizer.Started
	// imageDigest is containerizer.Started.ImageDigest.
	imageDigest string
	end         end
}

// end is how a container ended.
type end struct {
	at          time.Time
	failed      *containerizer.Failed // it never started
	restarted   bool                  // it never started, because the agent was restarted
	waitStatus  int
	known       bool
	cleaned     bool
	freed       bool // its sandbox was removed early
	limitations []containerizer.Limitation
}

// SandboxFolder is the folder in the work directory that contains all sandboxes.
const SandboxFolder = "slaves"

// addContainer creates the container of an executor, or the one that a task's command will run in. t is nil for a custom or
// default executor's own. The path of an executor's sandbox is the same as in Mesos. That of a nested container is next to it,
// where no task can replace it by a link.
func (a *Agent) addContainer(e *executor, t *task) *container {
	c := &container{id: a.randomID(), executor: e, task: t}
	if c.nested() {
		c.id = e.container.id + "." + c.id
	}
	c.directory = filepath.Join(a.cfg.WorkDir, SandboxFolder, a.agentID, "frameworks", folderName(e.framework.id), "executors", folderName(e.id), "runs", c.id)
	a.attach(c)
	return c
}

// attach gives a container to its task and its executor.
func (a *Agent) attach(c *container) {
	a.containers[c.id] = c
	if c.task != nil {
		c.task.own = c
	}
	if !c.nested() {
		c.executor.container, c.executor.announced = c, true
	}
}

// user returns the OS user that the container's command runs as.
func (c *container) user() string {
	if c.task == nil {
		return c.executor.user
	}
	return c.task.user
}

// choice returns how the container's command runs.
func (c *container) choice() runas.Choice {
	if c.task == nil {
		return c.executor.choice
	}
	return c.task.choice
}

// nested reports whether the container is that of a task of the default executor.
func (c *container) nested() bool { return c.task != nil && c.executor.described != nil }

// message returns the container's id as frameworks know it.
func (c *container) message() *mesos.ContainerID {
	var id *mesos.ContainerID
	for part := range strings.SplitSeq(c.id, ".") {
		id = &mesos.ContainerID{Value: proto.String(part), Parent: id}
	}
	return id
}

// maxDescription is the most bytes that a container's record has for policies. Records of ended containers don't count toward any quota.
const maxDescription = 2 << 10

func (c *container) record() record.Container {
	e := c.executor
	r := record.Container{
		Framework: e.framework.id, Principal: e.framework.principal, Executor: e.id, ID: c.id, Directory: c.directory, Ended: c.end.at,
	}
	if c.nested() {
		r.Task = c.task.id
	} else if len(e.name)+len(c.user())+proto.Size(e.labels)+len(e.framework.info) <= maxDescription {
		r.Name, r.User, r.FrameworkInfo = e.name, c.user(), e.framework.info
		r.Labels, _ = proto.Marshal(e.labels) // can't fail: they were decoded
	}
	return r
}

func (c *container) cleanupTimer() TimerID { return TimerID{Kind: TimerCleanup, Key: c.id} }

// containerEvent handles an event of a container. If the agent doesn't know the container, it has given it up and is
// destroying it.
func (a *Agent) containerEvent(ev containerizer.Event) {
	if e, ok := ev.(containerizer.Cleaned); ok && e.Err != nil {
		a.counts.destroyErrors++
	}
	c := a.containers[ev.Container()]
	if c == nil {
		if e, ok := ev.(containerizer.Cleaned); ok {
			a.emit(Destroy{Container: e.ID}) // so that the containerizer forgets it
		}
		return
	}
	switch e := ev.(type) {
	case containerizer.Started:
		c.networks, c.netClass = e.Networks, e.NetClass
		if c.phase == phaseLaunching {
			c.uncovered, c.imageDigest = e.Uncovered, e.ImageDigest
			c.task.addImageCheck(e.ImageCheck)
		}
		a.containerStarted(c, e.Pid)
	case containerizer.Failed:
		if c.phase == phaseLaunching {
			a.containerFailed(c, e)
		}
	case containerizer.Probed:
		a.probed(c.task, e)
	case containerizer.Limited:
		if c.phase < phaseOver {
			c.end.limitations = append(c.end.limitations, e.Limitation)
		}
	case containerizer.Exited:
		if c.phase == phaseLaunching || c.phase == phaseRunning {
			c.end.waitStatus, c.end.known = e.WaitStatus, e.Known
			c.forgetSurvivedKills()
			a.containerEnded(c)
		}
	case containerizer.Cleaned:
		if e.Err != nil {
			a.log(slog.LevelError, "container not cleaned up; trying again later",
				slog.String("container", e.ID), slog.Any("error", e.Err))
		}
		if c.phase == phaseEnded {
			a.containerCleaned(c)
		}
	}
}

// limitWait is how long the end of a task waits for the news that its group has run out of memory.
const limitWait = time.Second

func (a *Agent) containerCleaned(c *container) {
	c.end.cleaned = true
	if c.nested() && c.task.kill == nil && !c.preempted() && len(c.limitations()) == 0 && c.end.maybeKilled() {
		a.setTimer(c.cleanupTimer(), limitWait)
		return
	}
	a.finish(c)
}

// limitations returns the limits that the container has reached, or else those of its executor if they may have ended it.
func (c *container) limitations() []containerizer.Limitation {
	if len(c.end.limitations) > 0 || c.end.known && c.end.waitStatus == 0 {
		return c.end.limitations
	}
	return c.executor.container.end.limitations
}

func (a *Agent) containerStarted(c *container, pid int) {
	if c.phase != phaseLaunching {
		return
	}
	c.phase, c.pid = phaseRunning, pid
	a.touch(c.executor)
	if c.task == nil {
		e := c.executor
		e.granted = e.sized.resources.Amount("mem") - e.resources.Amount("mem") // some of its tasks may have ended already
		a.awaitSubscription(e, a.cfg.RegistrationTimeout)
		a.eachLiveTask(c.executor.tasks, func(t *task) {
			a.announceStart(t)
			if t.own != nil && t.own.end.failed != nil {
				a.finish(t.own)
			}
		})
		return
	}
	a.taskStarted(c.task)
}

// containerFailed ends a container that never started. While its executor is still being launched, a task waits for the result: if the
// executor is the cause, all tasks fail with its message, and none is killed because of another.
func (a *Agent) containerFailed(c *container, why containerizer.Failed) {
	c.end.failed, c.uncovered, c.imageDigest = &why, why.Uncovered, why.ImageDigest
	if !c.nested() || c.stopped() || c.executor.container.phase != phaseLaunching {
		a.finish(c) // nothing runs; the containerizer remembers what it has to clean up
	}
}

// containerEnded waits until the container is cleaned up before the agent reports the task's end. Otherwise, resources
// that are still in use could be offered to others.
func (a *Agent) containerEnded(c *container) {
	c.phase = phaseEnded
	c.end.at = a.now.Wall
	a.touch(c.executor)
	if c.task != nil {
		a.cancelTimer(c.task.timer(TimerKill))
		a.cancelTimer(c.task.timer(TimerCompletion))
		a.stopChecks(c.task)
	} else {
		a.unsettle(c.executor) // its memory is free; see keepers
	}
	a.setTimer(c.cleanupTimer(), a.cfg.CleanupTimeout)
}

// cleanupLate reports the end of a container's task although the container isn't cleaned up yet.
func (a *Agent) cleanupLate(id string) {
	c := a.containers[id]
	if c == nil || c.phase != phaseEnded {
		return
	}
	if !c.end.cleaned {
		a.log(slog.LevelWarn, "container not cleaned up yet; reporting the end of its task anyway",
			slog.String("container", c.id), slog.Duration("waited", a.cfg.CleanupTimeout))
	}
	a.finish(c)
}

// finish reports the end of a container's task or executor. The container is gone or never started.
func (a *Agent) finish(c *container) {
	if c.nested() && c.phase == phaseLaunching && c.executor.container.end.failed != nil {
		c.end.failed = &containerizer.Failed{Message: c.executor.container.end.failed.Message} // that counts as one error
	} else if c.end.failed != nil && c.end.failed.Reason != containerizer.Pulled && !c.stopped() {
		a.counts.launchErrors++
	}
	a.cancelTimer(c.cleanupTimer())
	c.phase = phaseOver
	if c.end.at.IsZero() {
		c.end.at = a.now.Wall
	}
	if c.task == nil {
		a.finishExecutor(c.executor, a.executorEnd(c))
	} else {
		a.terminate(c.task, a.terminalStatus(c))
	}
	if c.end.failed != nil {
		a.budget.Then(func() { c.end.failed.Message = "" }) // the statuses have it by then, and it can be long
	}
}

// stopped reports whether the agent has asked the container to end.
func (c *container) stopped() bool {
	if c.task == nil {
		return c.executor.stop != 0
	}
	return c.task.kill != nil
}
