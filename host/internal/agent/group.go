package agent

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// group is the tasks of one launch in an executor: a task group, or a single task. They reach the executor together or not at all.
type group struct {
	id        string
	executor  *executor
	tasks     []*task // until they're forgotten
	atomic    bool    // it came with LAUNCH_GROUP
	queued    bool    // it waits for the executor
	ending    bool    // all its tasks have been told to end
	undecided int     // how many of its tasks wait for the authorizer
	after     *task   // it stays queued until this has finished
}

func (a *Agent) runGroup(m *linkv1.RunGroup) {
	runs := m.GetTasks()
	if len(runs) == 0 {
		return
	}
	fi, first, ok := a.decodeRun(runs[0])
	infos := []*mesos.TaskInfo{first}
	for _, run := range runs[1:] {
		ti, err := decode[mesos.TaskInfo]("task", "", run.GetTaskInfo())
		ok = ok && err == nil && validIDs(ti) && ti.GetExecutor() != nil &&
			!slices.ContainsFunc(infos, func(other *mesos.TaskInfo) bool { return other.GetTaskId().GetValue() == ti.GetTaskId().GetValue() })
		infos = append(infos, ti)
	}
	if !ok || first.GetExecutor() == nil {
		a.log(slog.LevelError, "invalid task group from the master", slog.String("framework", fi.GetId().GetValue()))
		return
	}
	if f := a.frameworkFor(runs[0], fi, infos...); f != nil {
		a.runInExecutor(f, fi, &group{atomic: true}, runs, infos)
	}
	a.forgetOldest(fi.GetPrincipal(), len(runs))
}

// arrival is a launch that the agent has neither accepted nor refused yet.
type arrival struct {
	*group
	framework *framework
	user      string            // the framework's, when the master authorized the launch
	infos     []*mesos.TaskInfo // of group.tasks
	proofs    [][]byte          // for the shrunk forms of infos; see linkv1.Shrunk
	amounts   taskinfo.Amounts  // of a task group, for the authorizer
	info      *mesos.ExecutorInfo
	fresh     bool  // the master counts a new executor
	repeated  bool  // tasks were left out, because the agent has their ids
	invalid   error // the first thing that is wrong with a task
}

// runInExecutor records the tasks of a launch and queues them for their executor, or refuses all of them.
func (a *Agent) runInExecutor(f *framework, fi *mesos.FrameworkInfo, g *group, runs []*linkv1.RunTask, infos []*mesos.TaskInfo) {
	x := &arrival{group: g, framework: f, user: fi.GetUser(), info: infos[0].GetExecutor(), fresh: runs[0].GetLaunchExecutor()}
	g.id, g.executor = a.randomID(), f.current[x.info.GetExecutorId().GetValue()]
	for i, ti := range infos {
		x.add(runs[i], ti, a.cfg.TaskUser)
	}
	if len(g.tasks) == 0 && (g.executor != nil || !x.fresh) {
		a.log(slog.LevelInfo, "task already exists; ignoring the repeat", slog.String("framework", f.id),
			slog.String("task", infos[0].GetTaskId().GetValue()))
		return
	}
	if status := a.refusal(x); status != nil {
		a.refuseArrival(x, status)
		return
	}
	if g.atomic && a.cfg.AuthorizeTasks {
		x.amounts = taskinfo.AmountsOf(x.info, infos...)
	}
	g.after = x.predecessor()
	if x.fresh {
		g.executor = a.startExecutor(x, runs[0])
	}
	g.queued, g.executor.queue = true, append(g.executor.queue, g)
	for _, t := range g.tasks {
		t.executor = g.executor
	}
	a.holdTasks(g.tasks...)
	loop.Each(a.budget, slices.Clone(g.tasks), func(t *task) {
		a.addTask(g.executor, t)
		a.chargeUpdates(t)
		a.recordTask(t)
		if a.cfg.AuthorizeTasks {
			t.question = a.randomID()
			a.undecided[t.question] = g
			g.undecided++
			a.authorize(t.question, f, runs[0], t.info, t.trusts, x.amounts)
		}
	})
	a.unsettle(g.executor)
}

func (x *arrival) add(m *linkv1.RunTask, ti *mesos.TaskInfo, agentUser string) {
	t := &task{
		id: ti.GetTaskId().GetValue(), group: x.group, info: m.TaskInfo, secrets: m.Secrets, proof: m.Proof, state: mesos.TaskState_TASK_STAGING,
		user: runas.Task(ti, x.user, agentUser), trusts: trustsOf(m),
	}
	if x.framework.tasks[t.id] != nil {
		x.repeated = true
		return
	}
	var err error
	t.facts, err = readFacts(ti)
	err = cmp.Or(err, t.refuseCheckUsers(ti, x.user), taskinfo.GiveSecrets(ti, t.secrets))
	taskinfo.TakeSecrets(ti)
	if err != nil && x.invalid == nil {
		x.invalid = fmt.Errorf("task %q: %w", t.id, err)
	}
	x.tasks, x.infos, x.proofs = append(x.tasks, t), append(x.infos, ti), append(x.proofs, m.ShrunkProof)
}

// refusal returns the status for all tasks of a launch that the agent can't accept, or nil.
func (a *Agent) refusal(x *arrival) *mesos.TaskStatus {
	f, e := x.framework, x.executor
	switch {
	case x.repeated:
		return f.dropped(mesos.TaskStatus_REASON_TASK_GROUP_INVALID, "The agent still has a task with the ID of one in the group")
	case a.drain != nil:
		return drainedLaunch()
	case x.fresh != (e == nil) || e != nil && !e.takesTasks():
		return f.dropped(mesos.TaskStatus_REASON_EXECUTOR_TERMINATED, "Executor terminating/terminated")
	}
	need, size, err := x.needs()
	if lacking := a.lacksToLaunch(f, size); lacking != "" {
		return refusedStatus(lacking)
	}
	if err = cmp.Or(x.invalid, err, x.checkExecutor(need), x.checkMounts()); err != nil {
		reason := mesos.TaskStatus_REASON_TASK_INVALID
		if x.atomic {
			reason = mesos.TaskStatus_REASON_TASK_GROUP_INVALID
		}
		return agentStatus(mesos.TaskState_TASK_ERROR, reason, err.Error())
	}
	if !a.fits(need) {
		return f.dropped(mesos.TaskStatus_REASON_RESOURCES_UNKNOWN, "The launch needs "+need.String()+", which the agent does not have free")
	}
	return nil
}

// needs returns the resources that a launch takes, and the agent's memory.
func (x *arrival) needs() (all resource.Resources, size int, err error) {
	if x.fresh {
		size = executorSize(x.info)
		all, err = wire.FromMesos(x.info.GetResources())
	}
	for _, t := range x.tasks {
		if size += reservedForUpdates + sizeOf(t.info) + 2*taskinfo.SecretsSize(t.secrets); err == nil {
			all, err = all.Add(t.facts.resources)
		}
	}
	return all, size, err
}

// checkExecutor returns an error if the executor can't be launched, or can't take the tasks.
func (x *arrival) checkExecutor(need resource.Resources) error {
	switch e, first := x.executor, &x.tasks[0].facts; {
	case x.fresh:
		c := x.info.GetContainer()
		if err := cmp.Or(unsupported(runas.Executor(x.infos[0])), refuseParent(c), checkNetworks(c, need)); err != nil {
			return fmt.Errorf("the executor is invalid: %w", err)
		}
	case len(e.tasks)+len(x.tasks) > maxExecutorTasks:
		return fmt.Errorf("the executor already has %d tasks, and at most %d are allowed", len(e.tasks), maxExecutorTasks)
	case first.role() != e.role:
		return fmt.Errorf("the executor runs in the role %q, and the task in %q", e.role, first.role())
	case need.Amount("gpus") > 0:
		return errors.New("an executor gets its GPUs when it starts: give them to the executor or its first tasks, or use a new executor")
	case slices.ContainsFunc(e.tasks, func(t *task) bool { return t.held && t.facts.ownCgroups != first.ownCgroups }):
		return errors.New("all tasks of an executor must have the same value of share_cgroups")
	}
	return nil
}

// checkMounts returns an error if the executor's container can't have its persistent volumes. A custom one also gets those of
// all its tasks.
func (x *arrival) checkMounts() error {
	own, _ := wire.FromMesos(x.info.GetResources()) // needs reports errors
	all := []resource.Resources{own}
	if x.info.GetType() != mesos.ExecutorInfo_DEFAULT {
		if x.executor != nil {
			all[0] = x.executor.needs().resources
		}
		for _, t := range x.tasks {
			all = append(all, t.facts.resources)
		}
	}
	return conversion.CheckUse(all...)
}

// refuseArrival ends the tasks of a launch at once. They get an executor of their own, which has ended. Little more than the ids is
// kept, because there might be no room for more.
func (a *Agent) refuseArrival(x *arrival, status *mesos.TaskStatus) {
	s := stageReported
	if x.fresh && x.executor == nil {
		s = stageEnded
	} else if x.fresh {
		a.shutDown(x.executor) // the master takes it for the new one, and waits for its end
	}
	id := x.info.GetExecutorId()
	x.executor, x.ending = a.addExecutor(x.framework, a.newExecutorKey(id.GetValue()), &mesos.ExecutorInfo{ExecutorId: id}, s), true
	a.recordExecutor(x.executor)
	for i, t := range x.tasks {
		t.shrink(x.infos[i], x.proofs[i])
	}
	a.eachLiveTask(x.tasks, func(t *task) {
		a.addTask(x.executor, t)
		a.refuse(t, proto.CloneOf(status))
	})
}

// refusal returns the status of tasks that may not run, or nil if they may.
func (e Authorized) refusal(grouped bool) *mesos.TaskStatus {
	switch {
	case e.Unavailable != "":
		return refusedStatus(e.Unavailable)
	case e.Denied == "":
		return nil
	case grouped:
		return agentStatus(mesos.TaskState_TASK_ERROR, mesos.TaskStatus_REASON_TASK_GROUP_UNAUTHORIZED, e.Denied)
	}
	return agentStatus(mesos.TaskState_TASK_ERROR, mesos.TaskStatus_REASON_TASK_UNAUTHORIZED, e.Denied)
}

func (a *Agent) groupAuthorized(g *group, answer Authorized) {
	delete(a.undecided, answer.Container)
	if !g.queued {
		return
	}
	g.undecided--
	for _, t := range g.tasks {
		if t.question == answer.Container {
			t.trusts &^= answer.Refused
		}
	}
	if status := answer.refusal(g.atomic); status != nil {
		a.refuseGroup(g, status)
	}
	a.unsettle(g.executor)
}

// next returns the group whose turn it is, or nil if there is none or it must still wait.
func (e *executor) next() *group {
	if len(e.queue) == 0 || e.queue[0].undecided > 0 || e.queue[0].waits() {
		return nil
	}
	return e.queue[0]
}

func (a *Agent) dequeue(g *group) {
	g.queued, g.after = false, nil
	g.executor.queue = slices.DeleteFunc(g.executor.queue, func(other *group) bool { return other == g })
	a.unsettle(g.executor)
}

// refuseGroup ends all tasks of a group that waits for its executor.
func (a *Agent) refuseGroup(g *group, status *mesos.TaskStatus) {
	a.dequeue(g)
	g.ending = true
	a.eachLiveTask(g.tasks, func(t *task) { a.refuse(t, proto.CloneOf(status)) })
}

// deliverQueue delivers the groups that are ready. The executor's container has room for all of them, and checking that again for each
// would take long.
func (a *Agent) deliverQueue(e *executor) {
	a.budget.Do(func() bool {
		g := e.next()
		if g != nil {
			a.deliver(g)
		}
		return g == nil
	})
}

// deliver hands a group to its executor.
func (a *Agent) deliver(g *group) {
	e := g.executor
	a.dequeue(g)
	if !e.custom {
		a.eachLiveTask(g.tasks, func(t *task) { a.launch(a.addContainer(e, t), t.decoded()) })
		return
	}
	var infos []*mesos.TaskInfo
	for _, t := range g.tasks {
		a.budget.Weigh(t.size)
		ti := t.decoded()
		_ = taskinfo.GiveSecrets(ti, t.secrets) // it worked when the task arrived
		infos, t.secrets = append(infos, ti), nil
	}
	ev := &executorv1.Event{Type: executorv1.Event_LAUNCH.Enum(), Launch: &executorv1.Event_Launch{Task: infos[0]}}
	if g.atomic {
		ev = &executorv1.Event{
			Type: executorv1.Event_LAUNCH_GROUP.Enum(), LaunchGroup: &executorv1.Event_LaunchGroup{TaskGroup: &mesos.TaskGroupInfo{Tasks: infos}},
		}
	}
	a.tellExecutor(e, ev)
}

func (t *task) decoded() *mesos.TaskInfo {
	ti, _ := decode[mesos.TaskInfo]("task", t.id, t.info) // it was read before
	return ti
}

// endGroupWith kills the rest of a group of the default executor, unless the task that has ended has finished.
func (a *Agent) endGroupWith(ended *task) {
	g := ended.group
	a.unsettle(g.executor)
	if g.ending || g.executor.custom || ended.state == mesos.TaskState_TASK_FINISHED {
		return
	}
	g.ending = true
	a.eachLiveTask(g.tasks, func(t *task) {
		if t.kill == nil {
			a.endTask(t, kill{cause: causeGroup}, a.killGrace(t, nil))
		}
	})
}
