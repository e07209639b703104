package agent

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Recovered is what an earlier agent left in the same work directory. The zero value means nothing.
type Recovered struct {
	// AgentID is the id that a master assigned. If it's empty, no tasks are kept.
	AgentID string
	// Contents are the agent's records. If they're from before a reboot, so that Contents.Boot differs from
	// Config.Boot, the last ones may be missing. Then the agent keeps only tasks that have ended and whose terminal
	// update isn't acknowledged. When it registers, the master notices that the others are missing.
	Contents record.Contents
	// Reserved and Operations are what SaveOperations has stored.
	Reserved   []byte
	Operations map[string][]byte
	// Containers are those that the containerizer found.
	Containers []containerizer.Recovered
	// Errors is the number of records that couldn't be read.
	Errors int
	// Took is how long the search for all this took.
	Took time.Duration
}

// Validate returns an error if a record is invalid. It's for agents that should rather not start than ignore such a
// record.
func (r Recovered) Validate() error {
	if _, _, err := r.readOperations(); err != nil {
		return err
	}
	for id, f := range r.Contents.Frameworks {
		if _, err := decode[mesos.FrameworkInfo]("framework", id, f.Info); err != nil {
			return err
		}
	}
	all := &recordReader{Contents: r.Contents}
	for _, id := range sortedExecutors(r.Contents) {
		if _, err := all.readExecutor(id); len(all.Executors[id].Info) > 0 && err != nil {
			return err
		}
	}
	for _, t := range all.Tasks {
		if _, err := all.readTask(t); err != nil {
			return err
		}
	}
	return nil
}

// recordReader decodes the records of tasks and executors. It decodes as little as possible, because the agent serves nobody until
// it has recovered.
type recordReader struct {
	record.Contents
	lastID string
	last   *mesos.FrameworkInfo
}

// readFramework decodes a framework's description. It caches only the last one, so sort the records by framework first.
func (all *recordReader) readFramework(id string) (_ *mesos.FrameworkInfo, err error) {
	if all.last == nil || all.lastID != id {
		all.lastID = id
		all.last, err = decode[mesos.FrameworkInfo]("framework", id, all.Frameworks[id].Info)
	}
	return all.last, err
}

// skimStatus decodes only a status's task ID, state, time and UUID. The rest can have thousands of labels, which are slow to decode.
// It also returns the encoded status without its data.
func skimStatus(task string, encoded []byte) (_ *mesos.TaskStatus, kept []byte, err error) {
	const taskID, state, data, timestamp, uuid = 1, 2, 3, 6, 11 // field numbers
	var needed []byte
	kept = encoded
	fields := protofield.Scan(encoded)
	for fields.Next() {
		switch fields.Number {
		case taskID, state, timestamp, uuid:
			needed = append(needed, fields.Whole...)
		case data:
			kept = slices.Concat(encoded[:len(encoded)-len(fields.Rest())-len(fields.Whole)], fields.Rest())
		}
	}
	if err := fields.Err(); err != nil {
		return nil, nil, fmt.Errorf("decode status of task %q: %w", task, err)
	}
	status, err := decode[mesos.TaskStatus]("status of task", task, needed)
	return status, kept, err
}

// recordedTask is what the records say about a task.
type recordedTask struct {
	record.TaskContents
	framework *mesos.FrameworkInfo
	info      *mesos.TaskInfo
	container *record.Container // nil if the task was refused
	last      *mesos.TaskStatus // from skimStatus; nil if there were no updates
	stream    stream
}

// readTask decodes the records of a task, its framework and its executor.
func (all *recordReader) readTask(c record.TaskContents) (_ *recordedTask, err error) {
	t := &recordedTask{TaskContents: c}
	if _, known := all.Frameworks[c.Framework]; !known {
		return nil, fmt.Errorf("task %q: framework %q is not recorded", c.ID, c.Framework)
	}
	if t.framework, err = all.readFramework(c.Framework); err != nil {
		return nil, err
	}
	if t.info, err = decode[mesos.TaskInfo]("task", c.ID, c.Info); err != nil {
		return nil, err
	}
	e, known := all.Executors[record.ExecutorID{Framework: c.Framework, ID: c.Executor}]
	if !known {
		return nil, fmt.Errorf("task %q: executor %q is not recorded", c.ID, c.Executor)
	}
	if t.stream.dropped = c.Dropped; len(e.Info) > 0 {
		e.Container = c.Container
	}
	if e.Container != "" {
		written, known := all.Containers[e.Container]
		if !known {
			return nil, fmt.Errorf("executor %q: container %q is not recorded", c.Executor, e.Container)
		}
		t.container = &written
	}
	for i, u := range c.Updates {
		var kept []byte
		if t.last, kept, err = skimStatus(c.ID, u.Status); err != nil {
			return nil, err
		}
		t.stream.uuids = append(t.stream.uuids, t.last.GetUuid())
		t.stream.statuses = append(t.stream.statuses, kept)
		if i >= c.Acknowledged {
			t.stream.waiting = append(t.stream.waiting, update{state: t.last.GetState(), uuid: t.last.GetUuid(), status: u.Status})
		}
	}
	return t, nil
}

// recover restores the state of an earlier agent. Started then carries out what has to be done about it.
func (a *Agent) recover(rec Recovered) {
	a.counts.recoveryErrors = int64(rec.Errors)
	a.counts.recoverySeconds = rec.Took.Seconds()
	all := &recordReader{Contents: rec.Contents}
	executors := a.recoverExecutors(rec, all)
	var tasks []*task
	var dropped []record.TaskContents
	for _, c := range rec.Contents.Tasks {
		t, err := all.readTask(c)
		switch {
		case err != nil:
			a.counts.recoveryErrors++
			a.onStart = append(a.onStart, func() {
				a.log(slog.LevelError, "could not recover task", slog.String("task", c.ID), slog.Any("error", err))
			})
			dropped = append(dropped, c)
		case a.keeps(t, rec):
			tasks = append(tasks, a.recoverTask(t, rec.Contents.Frameworks[c.Framework].Info))
		default:
			dropped = append(dropped, c)
		}
	}
	a.holdTasks(slices.DeleteFunc(slices.Clone(tasks), func(t *task) bool { return terminal(t.state) })...)
	for _, t := range tasks {
		if terminal(t.state) && t.mustWithhold() {
			a.hold(t.facts.resources, &t.withheld)
		}
	}
	a.onStart = append(a.onStart, func() {
		a.dropAll(dropped, rec.Contents)
		found := a.sortFound(rec.Containers)
		loop.Each(a.budget, executors, func(e *executor) { e.locate(found) })
		loop.Each(a.budget, tasks, func(t *task) { a.resume(t, found) })
		loop.Each(a.budget, executors, func(e *executor) { a.resumeExecutor(e, found) })
		loop.Each(a.budget, sortedKeys(rec.Contents.Frameworks), func(id string) {
			if rec.Contents.Frameworks[id].Removed != 0 {
				a.shutdownFramework(id)
			}
		})
		if len(tasks) > 0 {
			a.log(slog.LevelInfo, "recovered tasks", slog.Int("tasks", len(tasks)), slog.Int("dropped", len(dropped)))
		}
	})
}

func (a *Agent) rebooted(rec Recovered) bool {
	return rec.Contents.Boot != "" && rec.Contents.Boot != a.cfg.Boot
}

// keeps reports whether the agent continues with a task.
func (a *Agent) keeps(t *recordedTask, rec Recovered) bool {
	over := terminal(t.last.GetState())
	switch {
	case rec.AgentID == "",
		// This task belongs to an id that the agent has given up. The agent had reported how the task ended, and
		// deleted its records, but a reboot undid that. Nobody can acknowledge updates from the old id.
		t.info.GetAgentId().GetValue() != rec.AgentID,
		// Without checkpoints, the master gave up the task when the earlier agent's connection ended.
		!t.framework.GetCheckpoint(),
		a.rebooted(rec) && !over,
		t.Group != "" && (a.frameworks[t.Framework] == nil || a.frameworks[t.Framework].executors[t.Executor] == nil),
		over && len(t.stream.waiting) == 0:
		return false
	}
	return true
}

func (a *Agent) recoverFramework(fi *mesos.FrameworkInfo, encoded []byte) *framework {
	f := a.frameworks[fi.GetId().GetValue()]
	if f == nil {
		f = a.addFramework(fi, encoded)
		f.recorded = true
	}
	return f
}

// recoverTask adds a recorded task with its executor, its container, and its framework.
func (a *Agent) recoverTask(r *recordedTask, frameworkInfo []byte) *task {
	f := a.recoverFramework(r.framework, frameworkInfo)
	t := &task{id: r.ID, info: r.Info, proof: r.Proof, state: mesos.TaskState_TASK_STAGING, stream: r.stream}
	t.user = cmp.Or(r.User, runas.Task(r.info, r.framework.GetUser(), a.cfg.TaskUser))
	t.choice = runas.Choose(containerizer.Trust(r.Trust), r.info) //nolint:gosec // it was a Trust
	t.facts, _ = readFacts(r.info)                                // an error is fine: tasks that were refused because of it are recorded, too
	if r.last != nil {
		t.state = r.last.GetState()
	}
	if r.Group == "" {
		a.addTask(f.addCommandExecutor(r.info, t.facts.role()), t)
		a.chargeUpdates(t)
	} else {
		a.rejoinGroup(f.executors[r.Executor], r.Group, t)
	}
	if r.container != nil {
		a.recoverContainer(t, r)
	}
	if !terminal(t.state) && r.Kill != nil {
		t.kill = a.recoverKill(*r.Kill)
	}
	return t
}

func (a *Agent) recoverContainer(t *task, r *recordedTask) {
	c := &container{id: r.container.ID, executor: t.executor, task: t, directory: r.container.Directory, phase: phaseLaunching}
	if n := len(t.stream.statuses); n > 0 {
		last, _ := decode[mesos.TaskStatus]("status of task", t.id, t.stream.statuses[n-1]) // can't fail: the agent wrote it
		c.pid = int(last.GetContainerStatus().GetExecutorPid())
	}
	if terminal(t.state) {
		c.phase, c.end.at = phaseOver, statusTime(r.last)
	}
	a.attach(c)
}

func statusTime(s *mesos.TaskStatus) time.Time { return time.UnixMicro(int64(s.GetTimestamp() * 1e6)) }

// recoverKill restores a kill with the time that it had left. If the clock was set back, that's at most the original
// grace period.
func (a *Agent) recoverKill(k record.Kill) *kill {
	left := min(k.Deadline.Sub(a.now.Wall), k.Deadline.Sub(k.Asked))
	return &kill{cause: cause(k.Cause), asked: k.Asked, deadline: a.now.Mono + max(left, 0), by: k.By, policy: k.Policy}
}

// dropAll deletes the records that aren't kept, and schedules the removal of sandboxes that nobody needs anymore. Then
// it records the present boot id, because the remaining records are still true after the reboot.
func (a *Agent) dropAll(dropped []record.TaskContents, contents record.Contents) {
	loop.Each(a.budget, contents.Unread, func(key string) { a.write(key, nil) })
	loop.Each(a.budget, dropped, func(t record.TaskContents) { a.eraseTask(t.Framework, t.ID, t.Dropped, len(t.Updates)) })
	loop.Each(a.budget, sortedExecutors(contents), func(id record.ExecutorID) {
		if f := a.frameworks[id.Framework]; f == nil || f.executors[id.ID] == nil {
			a.write(record.ExecutorKey(id.Framework, id.ID), nil)
		}
	})
	oldestFirst := slices.SortedFunc(maps.Values(contents.Containers), func(x, y record.Container) int {
		return cmp.Or(cmp.Or(x.Ended, a.now.Wall).Compare(cmp.Or(y.Ended, a.now.Wall)), cmp.Compare(x.ID, y.ID))
	})
	loop.Each(a.budget, oldestFirst, func(c record.Container) {
		switch {
		case a.containers[c.ID] != nil:
		case c.Ended.IsZero():
			c.Ended = a.now.Wall
			a.keepSandbox(c)
		default:
			a.scheduleRemoval(record.ContainerKey(c.ID), c)
		}
	})
	loop.Each(a.budget, sortedKeys(contents.Frameworks), func(id string) {
		if a.frameworks[id] == nil {
			a.write(record.FrameworkKey(id), nil)
		}
	})
	if contents.Boot != a.cfg.Boot {
		a.budget.Then(func() { a.write(record.BootKey(), record.Boot{ID: a.cfg.Boot}.Encode()) })
	}
}

// Keeps reports whether the agent keeps a recovered container. If not, it treats the container's resources as free right away.
// Call it before the first Step.
func (a *Agent) Keeps(container string) bool { return a.containers[container] != nil }

// sortFound returns the containers that were found, by id. It destroys those that belong to no task.
func (a *Agent) sortFound(all []containerizer.Recovered) map[string]containerizer.Recovered {
	found := make(map[string]containerizer.Recovered, len(all))
	var stray []containerizer.Recovered
	for _, c := range all {
		if found[c.ID] = c; a.containers[c.ID] == nil {
			stray = append(stray, c)
		}
	}
	loop.Each(a.budget, stray, func(c containerizer.Recovered) {
		a.log(slog.LevelWarn, "destroying a container that belongs to no task", slog.String("container", c.ID),
			slog.String("state", c.State.String()))
		a.emit(Destroy{Container: c.ID})
	})
	return found
}

// resume continues a task where the earlier agent stopped. found are the containers that the containerizer found.
func (a *Agent) resume(t *task, all map[string]containerizer.Recovered) {
	c := t.container()
	if c == nil {
		return // it was refused, or resumeExecutor takes care of it
	}
	found, there := all[c.id]
	c.networks, c.netClass = found.Networks, found.NetClass
	c.uncovered, c.imageDigest = found.Uncovered, found.ImageDigest
	t.addImageCheck(found.ImageCheck)
	switch {
	case c.phase == phaseOver:
		if there {
			a.emit(Destroy{Container: c.id})
		}
	case !there, found.State == containerizer.Unstarted:
		c.end.restarted = t.unstarted()
		a.finish(c)
	case found.State == containerizer.Ended:
		if t.unstarted() && t.kill == nil {
			a.containerStarted(c, 0)
		}
		c.end.waitStatus, c.end.known = found.WaitStatus, found.Known
		a.containerEnded(c)
	default:
		a.resumeRunning(c, found.Pid)
	}
}

// resumeRunning continues a task whose container is running.
func (a *Agent) resumeRunning(c *container, pid int) {
	t := c.task
	if t.unstarted() && t.kill == nil {
		a.containerStarted(c, pid)
		return
	}
	c.phase, c.pid = phaseRunning, pid
	a.touch(t.executor)
	switch {
	case t.kill == nil:
		a.startChecks(t)
		if t.facts.completion >= 0 {
			a.setTimer(t.timer(TimerCompletion), t.facts.completion-max(a.now.Wall.Sub(t.runningSince()), 0))
		}
	case t.kill.cause == causeLaunching:
		a.emit(Destroy{Container: c.id})
	case t.kill.deadline <= a.now.Mono:
		a.forceKill(t)
	default:
		// The earlier agent may not have sent this signal.
		a.emit(Stop{Container: c.id})
		a.setTimer(t.timer(TimerKill), t.kill.deadline-a.now.Mono)
	}
}

// runningSince returns when the task's TASK_RUNNING update was made.
func (t *task) runningSince() time.Time {
	for _, encoded := range t.stream.statuses {
		if s, err := decode[mesos.TaskStatus]("status of task", t.id, encoded); err == nil && s.GetState() == mesos.TaskState_TASK_RUNNING {
			return statusTime(s)
		}
	}
	return time.Time{}
}
