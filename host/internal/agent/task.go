package agent

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// task is a task from RunTask until its terminal update is acknowledged.
type task struct {
	executor *executor
	own      *container // see container
	group    *group     // nil for a command task
	id       string
	info     []byte       // without the values of secrets
	user     string       // that it was authorized to run as; its framework's may change after a failover
	trusts   runas.Trusts // the ways to run it that are allowed so far
	choice   runas.Choice // set when it's launched
	size     int          // the memory that its principal is charged for
	secrets  [][]byte     // until the task is launched
	proof    []byte       // of the master that launched it
	question string       // the id of its Authorize effect, if any
	facts    facts
	state    mesos.TaskState
	first    bool  // its executor was launched for it
	held     bool  // it hasn't ended, and its resources are in Agent.used
	withheld bool  // it has ended, but its updates wait and its resources stay in Agent.used; see mustWithhold
	kill     *kill // nil if it isn't being killed
	stream   stream
	checking *checking // nil unless it has checks and they're running
}

// facts are the fields of a TaskInfo that the agent needs. The rest stays encoded.
type facts struct {
	name         string
	resources    resource.Resources
	killGrace    time.Duration // negative if not set
	completion   time.Duration // negative if not set
	networks     []*mesos.NetworkInfo
	checks       []check
	checkDetails bool // see checkDetailsLabel
	checkQuiet   bool // see checkQuietLabel
	survivesOOM  bool // see jobproto.SurviveOOMLabel
	imageCheck   imageCheckOptions
	// Only tasks with an executor have these.
	limits     map[string]resource.Limit
	ownCgroups bool
}

// container returns the container that the task's command runs in. For a command task, that's its executor's. It's nil if
// the task was refused, waits for its executor, or has a custom one.
func (t *task) container() *container { return t.own }

// delivered reports whether a custom executor is running the task.
func (t *task) delivered() bool {
	return t.ofCustomExecutor() && !t.group.queued && !terminal(t.state)
}

func (t *task) ofCustomExecutor() bool { return t.group != nil && t.executor.custom }

func (t *task) framework() *framework { return t.executor.framework }

func (t *task) key() string { return t.framework().id + "/" + t.id }

func (t *task) timer(kind TimerKind) TimerID { return TimerID{Kind: kind, Key: t.key()} }

func (a *Agent) taskByKey(key string) *task {
	framework, id, _ := strings.Cut(key, "/")
	return a.task(framework, id)
}

func (a *Agent) task(framework, id string) *task {
	if f := a.frameworks[framework]; f != nil {
		return f.tasks[id]
	}
	return nil
}

// sortedTasks returns the tasks sorted by id.
func (f *framework) sortedTasks() []*task {
	out := make([]*task, 0, len(f.tasks))
	for _, id := range sortedKeys(f.tasks) {
		out = append(out, f.tasks[id])
	}
	return out
}

// addTask adds a task to an executor.
func (a *Agent) addTask(e *executor, t *task) {
	t.executor, t.size = e, sizeOf(t.info)+2*taskinfo.SecretsSize(t.secrets)
	a.charge(e.framework, t.size+a.overhead(t))
	e.tasks = append(e.tasks, t)
	e.framework.tasks[t.id] = t
	a.counts.tasks[t.state]++
	a.touch(e)
}

// setState changes a task's state and updates the counts. Terminal states are counted in total, so a task isn't taken
// out of them.
func (a *Agent) setState(t *task, s mesos.TaskState) {
	if !terminal(t.state) {
		a.counts.tasks[t.state]--
	}
	before := a.overhead(t)
	t.state = s
	a.charge(t.framework(), a.overhead(t)-before)
	a.counts.tasks[s]++
	a.touch(t.executor)
}

// unstarted reports whether the task is still staging or starting.
func (t *task) unstarted() bool {
	return t.state == mesos.TaskState_TASK_STAGING || t.state == mesos.TaskState_TASK_STARTING
}

// announceStart sends TASK_STARTING for a task of the default executor whose container is being launched. As in Mesos, the update has no
// addresses yet.
func (a *Agent) announceStart(t *task) {
	if t.own == nil || t.own.phase != phaseLaunching || t.kill != nil || t.state != mesos.TaskState_TASK_STAGING {
		return
	}
	s := a.executorStatus(t, mesos.TaskState_TASK_STARTING, "")
	s.ContainerStatus.NetworkInfos = nil
	a.update(t, s)
}

// taskStarted reports that a task's command has started. If the task is already being killed, it sends no updates,
// because the container is being destroyed.
func (a *Agent) taskStarted(t *task) {
	if t.kill != nil {
		return
	}
	if t.state == mesos.TaskState_TASK_STAGING {
		a.update(t, a.executorStatus(t, mesos.TaskState_TASK_STARTING, ""))
	}
	a.update(t, a.executorStatus(t, mesos.TaskState_TASK_RUNNING, ""))
	a.startChecks(t)
	if t.facts.completion >= 0 {
		a.setTimer(t.timer(TimerCompletion), t.facts.completion)
	}
}

// terminate sends a task's terminal update. Each task gets only one.
func (a *Agent) terminate(t *task, status *mesos.TaskStatus) {
	a.cancelTimer(t.timer(TimerKill))
	a.cancelTimer(t.timer(TimerCompletion))
	a.abandonQuestion(t.question)
	a.stopChecks(t)
	a.releaseTask(t)
	a.update(t, status)
	if c := t.container(); c != nil {
		a.emit(Destroy{Container: c.id}) // its end is recorded, so nobody needs the container anymore
	}
	if t.group != nil {
		a.endGroupWith(t)
	}
	if t.framework().terminating {
		a.forget(t)
	}
	a.exitIfDone()
}

// forget removes a task when nobody waits for its updates anymore. If its framework was removed, the master still needs to
// know that the task has ended, even if earlier updates were never acknowledged.
func (a *Agent) forget(t *task) {
	e, f := t.executor, t.framework()
	if f.tasks[t.id] != t || t.withheld { // it has gone together with its group, or sendWithheld forgets it
		return
	}
	if n := len(t.stream.waiting); n > 1 && f.terminating && a.reportsOn(f) {
		a.sendStatus(f.id, f.principal, e.id, 0, t.stream.waiting[n-1], t.state)
	}
	a.cancelTimer(t.timer(TimerUpdate))
	a.eraseTask(f.id, t.id, t.stream.dropped, len(t.stream.statuses))
	delete(f.tasks, t.id)
	a.charge(f, -t.size-a.overhead(t))
	e.tasks = slices.DeleteFunc(e.tasks, func(other *task) bool { return other == t })
	seen := t.snapshot()
	e.completed, e.forgotten = append(e.completed, seen), append(e.forgotten, seen)
	if e.described != nil {
		a.keepCompleted(t)
		return
	}
	a.retire(e)
	a.completeFramework(f)
}

// recordTask writes a task to the run store together with its container, and a command task's executor.
func (a *Agent) recordTask(t *task) {
	e, f := t.executor, t.framework()
	written := record.Task{Executor: e.key, Info: t.info, Proof: t.proof, User: t.user, Trust: uint64(t.choice.Trust)}
	if t.group == nil {
		a.recordExecutor(e)
	} else if written.Group = t.group.id; t.own != nil {
		written.Container = t.own.id
		a.write(record.ContainerKey(t.own.id), t.own.record().Encode())
	}
	value := written.Encode()
	a.write(record.TaskKey(f.id, t.id), value)
	t.info = record.Last(value, len(t.info))
}

// eraseTask deletes all records of a task.
func (a *Agent) eraseTask(framework, id string, first uint64, updates int) {
	for n := range updates {
		a.write(record.UpdateKey(framework, id, first+uint64(n)), nil)
	}
	a.write(record.AckKey(framework, id), nil)
	a.write(record.KillKey(framework, id), nil)
	a.write(record.TaskKey(framework, id), nil)
}

func terminal(s mesos.TaskState) bool {
	switch s {
	case mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_KILLED,
		mesos.TaskState_TASK_ERROR, mesos.TaskState_TASK_LOST, mesos.TaskState_TASK_DROPPED,
		mesos.TaskState_TASK_GONE, mesos.TaskState_TASK_GONE_BY_OPERATOR:
		return true
	}
	return false
}
