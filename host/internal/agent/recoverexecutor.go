package agent

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// recordedExecutor is what the records say about a custom or default executor.
type recordedExecutor struct {
	record.Executor
	framework *mesos.FrameworkInfo
	info      *mesos.ExecutorInfo
}

func (all *recordReader) readExecutor(id record.ExecutorID) (r recordedExecutor, err error) {
	r.Executor = all.Executors[id]
	if _, known := all.Containers[r.Container]; !known && r.Container != "" {
		return r, fmt.Errorf("executor %q: container %q is not recorded", id.ID, r.Container)
	}
	if r.info, err = decode[mesos.ExecutorInfo]("executor", id.ID, r.Info); err != nil {
		return r, err
	}
	r.framework, err = all.readFramework(id.Framework)
	return r, err
}

func sortedExecutors(all record.Contents) []record.ExecutorID {
	return slices.SortedFunc(maps.Keys(all.Executors), func(x, y record.ExecutorID) int {
		return cmp.Or(cmp.Compare(x.Framework, y.Framework), cmp.Compare(x.ID, y.ID))
	})
}

// recoverExecutors adds the recorded custom and default executors that the agent continues with.
func (a *Agent) recoverExecutors(rec Recovered, all *recordReader) (kept []*executor) {
	for _, id := range sortedExecutors(rec.Contents) {
		if len(rec.Contents.Executors[id].Info) == 0 {
			continue
		}
		switch r, err := all.readExecutor(id); {
		case err != nil:
			a.counts.recoveryErrors++
			a.onStart = append(a.onStart, func() { a.log(slog.LevelError, "could not recover executor", slog.Any("error", err)) })
		case r.Agent == rec.AgentID && r.framework.GetCheckpoint(): // as for tasks; see keeps
			kept = append(kept, a.recoverExecutor(id, r, rec))
		}
	}
	return kept
}

func (a *Agent) recoverExecutor(id record.ExecutorID, r recordedExecutor, rec Recovered) *executor {
	if a.rebooted(rec) {
		r.Stage = uint64(stageReported) // the master notices that it's missing
	}
	e := a.addExecutor(a.recoverFramework(r.framework, rec.Contents.Frameworks[id.Framework].Info), id.ID, r.info, stage(r.Stage))
	e.user, e.role, e.tokenKey, e.stop, e.used = r.User, r.Role, r.TokenKey, stop(r.Stop), r.Used != 0
	e.choice = runas.Choose(containerizer.Trust(r.Trust), &mesos.TaskInfo{Executor: r.info}) //nolint:gosec // it was a Trust
	e.evicted, e.proof, e.recovered = r.Evicted, r.Proof, true
	e.gpus, e.status = resource.Scalar(r.GPUs), int(r.Status)-1 //nolint:gosec // both are small
	if r.Container != "" {
		c := &container{id: r.Container, executor: e, directory: rec.Contents.Containers[r.Container].Directory, phase: phaseLaunching}
		if e.stage != stageAlive {
			c.phase, c.end.at = phaseOver, a.now.Wall
		}
		a.attach(c)
	}
	if a.rebooted(rec) {
		a.onStart = append(a.onStart, func() { a.recordExecutor(e) })
	}
	return e
}

// rejoinGroup adds a recorded task to its executor and its group. The group counts as ending until resumeExecutor, so that no
// task is killed before the agent knows what became of its container.
func (a *Agent) rejoinGroup(e *executor, id string, t *task) {
	t.group = &group{id: id, executor: e, ending: true}
	if i := slices.IndexFunc(e.tasks, func(other *task) bool { return other.group.id == id }); i >= 0 {
		t.group = e.tasks[i].group
	}
	t.group.tasks = append(t.group.tasks, t)
	a.addTask(e, t)
	a.chargeUpdates(t)
}

// locate notes the addresses of an executor's container, which the statuses of its tasks need.
func (e *executor) locate(all map[string]containerizer.Recovered) {
	if c := e.container; c != nil {
		c.networks, c.netClass, c.pid = all[c.id].Networks, all[c.id].NetClass, all[c.id].Pid
	}
}

// resumeExecutor continues an executor where the earlier agent stopped.
func (a *Agent) resumeExecutor(e *executor, all map[string]containerizer.Recovered) {
	c := e.container
	if c == nil {
		if e.stage == stageAlive {
			a.finishExecutor(e, e.framework.restarted())
		}
		return
	}
	switch found, there := all[c.id]; {
	case c.phase == phaseOver:
		if there {
			a.emit(Destroy{Container: c.id})
		}
	case !there, found.State == containerizer.Unstarted:
		c.end.restarted = !slices.ContainsFunc(e.tasks, func(t *task) bool { return t.held && len(t.stream.statuses) > 0 })
		a.finish(c)
	case found.State == containerizer.Ended:
		c.end.waitStatus, c.end.known = found.WaitStatus, found.Known
		a.containerEnded(c)
	default:
		c.phase = phaseRunning
		a.resumeRunningExecutor(e)
	}
}

func (a *Agent) resumeRunningExecutor(e *executor) {
	for _, t := range e.tasks {
		t.group.ending = false
	}
	loop.Each(a.budget, slices.Clone(e.tasks), func(t *task) {
		switch {
		case terminal(t.state):
			a.endGroupWith(t)
		case e.custom: // its next SUBSCRIBE says whether it got the task
			a.enforceKill(t)
		case t.own == nil:
			a.terminate(t, e.framework.restarted())
		}
	})
	switch e.stop {
	case 0:
		// It needs time for many attempts: any task can make some of them fail, by flooding the agent with connections.
		a.awaitSubscription(e, max(a.cfg.RegistrationTimeout, a.cfg.ReregistrationTimeout))
	case stopShutdown:
		a.shutDown(e)
	default:
		a.emit(Destroy{Container: e.container.id})
	}
}
