package agent

import (
	"cmp"
	"log/slog"
	"strings"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// runTask checks, authorizes, records and launches a task. If the task already exists, the message is a repeat, and
// runTask ignores it.
func (a *Agent) runTask(m *linkv1.RunTask) {
	fi, ti, ok := a.decodeRun(m)
	if !ok {
		return
	}
	defer a.forgetOldest(fi.GetPrincipal(), 1)
	f := a.frameworkFor(m, fi, ti)
	if f == nil {
		return
	}
	if ti.GetExecutor() != nil {
		a.runInExecutor(f, fi, &group{}, []*linkv1.RunTask{m}, []*mesos.TaskInfo{ti})
		return
	}
	id := ti.GetTaskId().GetValue()
	if f.tasks[id] != nil {
		a.log(slog.LevelInfo, "task already exists; ignoring the repeat", slog.String("framework", f.id), slog.String("task", id))
		return
	}
	t := &task{id: id, info: m.TaskInfo, secrets: m.Secrets, proof: m.Proof, state: mesos.TaskState_TASK_STAGING}
	t.user, t.trusts = runas.Task(ti, fi.GetUser(), a.cfg.TaskUser), trustsOf(m)
	var err error
	t.facts, err = readFacts(ti)
	a.addTask(f.addCommandExecutor(ti, t.facts.role()), t)
	if lacking := a.lacksToLaunch(f, 0); lacking != "" {
		a.refuseForRoom(t, ti, m.ShrunkProof, lacking)
		return
	}
	if a.drain != nil {
		a.refuse(t, drainedLaunch())
		return
	}
	if err == nil {
		err = t.refuseCheckUsers(ti, fi.GetUser())
	}
	if err != nil {
		a.refuse(t, agentStatus(mesos.TaskState_TASK_ERROR, mesos.TaskStatus_REASON_TASK_INVALID, err.Error()))
		return
	}
	if !a.fits(t.facts.resources) {
		a.refuse(t, agentStatus(f.lost(mesos.TaskState_TASK_DROPPED), mesos.TaskStatus_REASON_RESOURCES_UNKNOWN,
			"The task needs "+t.facts.resources.String()+", which the agent does not have free"))
		return
	}
	a.holdTasks(t)
	c := a.addContainer(t.executor, t)
	if a.cfg.AuthorizeTasks {
		t.question = c.id
		a.authorize(t.question, f, m, t.info, t.trusts, nil)
		return
	}
	a.launch(c, ti)
}

// trustsOf returns the ways in which the master lets a task run.
func trustsOf(m *linkv1.RunTask) runas.Trusts {
	return cmp.Or(runas.Trusts(m.GetTrusts()), runas.OnlyAsUser)
}

// frameworkFor returns the framework of new tasks, and adds it if necessary. It returns nil if the agent can't keep them. m is
// the message of the first one.
func (a *Agent) frameworkFor(m *linkv1.RunTask, fi *mesos.FrameworkInfo, tasks ...*mesos.TaskInfo) *framework {
	f := a.frameworks[fi.GetId().GetValue()]
	a.link.noteLaunch(fi.GetId().GetValue(), m.GetNumber())
	if a.exit != nil || (f != nil && (f.terminating || f.principal != fi.GetPrincipal())) {
		a.complain(slog.LevelWarn, fi.GetPrincipal(), "task ignored: the agent or its framework is shutting down",
			slog.String("framework", fi.GetId().GetValue()), slog.String("task", tasks[0].GetTaskId().GetValue()))
		if a.exit == nil { // otherwise the master ends them together with the agent
			a.dropLaunch(f, m, tasks)
		}
		return nil
	}
	if f == nil {
		return a.addNewFramework(fi, m.FrameworkInfo)
	}
	if f.outdated {
		a.redescribe(f, fi, m.FrameworkInfo)
	}
	return f
}

// dropLaunch tells the master once that a launch won't happen. If that gets lost, the next registration shows it.
func (a *Agent) dropLaunch(f *framework, m *linkv1.RunTask, tasks []*mesos.TaskInfo) {
	for _, ti := range tasks {
		if id := ti.GetTaskId().GetValue(); f.tasks[id] == nil || f.unreported {
			a.sendDropped(f.id, id, m.GetNumber(), "The agent is still ending an earlier framework with this ID")
		}
	}
	if m.GetLaunchExecutor() {
		a.sendExited(f.id, tasks[0].GetExecutor().GetExecutorId().GetValue(), -1)
	}
}

// decodeRun decodes a RunTask. It returns false if the message is so wrong that the agent can't even report the task as
// failed.
func (a *Agent) decodeRun(m *linkv1.RunTask) (*mesos.FrameworkInfo, *mesos.TaskInfo, bool) {
	fi, err := decode[mesos.FrameworkInfo]("framework", "", m.GetFrameworkInfo())
	if err == nil {
		var ti *mesos.TaskInfo
		ti, err = decode[mesos.TaskInfo]("task", "", m.GetTaskInfo())
		if err == nil && validID(fi.GetId().GetValue()) && validIDs(ti) {
			return fi, ti, true
		}
	}
	a.log(slog.LevelError, "invalid task from the master", slog.Any("error", err),
		slog.String("framework", fi.GetId().GetValue()))
	return nil, nil, false
}

func validIDs(ti *mesos.TaskInfo) bool {
	return validID(ti.GetTaskId().GetValue()) && (ti.GetExecutor() == nil || validID(ti.GetExecutor().GetExecutorId().GetValue()))
}

// validID reports whether an id can be part of a path and of a record's key. The master rejects other ids before they
// get here.
func validID(id string) bool {
	return id != "" && id != "." && id != ".." && utf8.ValidString(id) && !strings.ContainsFunc(id, func(r rune) bool {
		return r == '/' || r == '\\' || r < ' ' || r == 0x7f
	})
}

// authorized launches or refuses a task that was waiting for the authorizer.
func (a *Agent) authorized(e Authorized) {
	a.forgetQuestion(e.Container)
	if g := a.undecided[e.Container]; g != nil {
		a.groupAuthorized(g, e)
		return
	}
	c := a.containers[e.Container]
	if c == nil || c.phase != phaseAuthorizing {
		return // it was killed in the meantime
	}
	t := c.task
	switch {
	case t == nil:
		a.executorAuthorized(c.executor, e)
	case e.refusal(false) != nil:
		a.refuse(t, e.refusal(false))
	default:
		t.trusts &^= e.Refused
		a.launch(c, t.decoded())
	}
}

func (a *Agent) launch(c *container, ti *mesos.TaskInfo) {
	a.budget.Weigh(c.task.size)
	err := taskinfo.GiveSecrets(ti, c.task.secrets)
	c.task.secrets = nil
	if err != nil {
		a.refuse(c.task, agentStatus(mesos.TaskState_TASK_FAILED, mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED,
			"Failed to launch container: "+err.Error()))
		return
	}
	if ti.Container == nil {
		ti.Container = a.defaultContainer(c)
	}
	c.phase, c.task.choice = phaseLaunching, runas.Choose(c.task.trusts.Best(ti), ti)
	a.recordTask(c.task)
	a.touch(c.task.executor)
	a.emit(Launch{Spec: a.spec(c, ti)})
	if c.nested() && c.executor.container.phase == phaseRunning {
		a.announceStart(c.task)
	}
}

// refuse ends a task that never got a container.
func (a *Agent) refuse(t *task, status *mesos.TaskStatus) {
	t.secrets = nil
	a.complain(slog.LevelInfo, t.framework().principal, "task not launched", slog.String("framework", t.framework().id), slog.String("task", t.id),
		slog.String("reason", status.GetMessage()))
	if c := t.container(); c != nil {
		delete(a.containers, c.id)
		if t.own = nil; !c.nested() {
			t.executor.container = nil
		}
	}
	a.recordTask(t)
	a.terminate(t, status)
}
