package scheduler

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// defaultIdleTimeout applies to a team that doesn't set workspace_idle.
	defaultIdleTimeout = 4 * time.Hour
	// idleCPUs is the CPU usage below which a workspace can count as idle. An unused JupyterLab or editor server stays below it.
	idleCPUs = 0.02
)

// idleTimeout returns how long a team's workspaces may be idle. 0 means forever.
func (t *Team) idleTimeout() time.Duration {
	if t.Settings().WorkspaceIdle == "" {
		return defaultIdleTimeout
	}
	return job.Duration(t.Settings().WorkspaceIdle).Value()
}

// IdleLimit returns after how long an idle workspace stays stopped. 0 means never, as for a service or a cron job, which start again.
func (t *Team) IdleLimit(s *job.Spec) time.Duration {
	if s.Type != job.Batch || s.Cron != nil || s.IsParameterized() {
		return 0
	}
	return t.idleTimeout()
}

// activity tracks how long a workspace's instance has been idle. The time isn't stored, so a new leader counts from zero.
type activity struct {
	// last is the previous measurement, or nil if there was none.
	last *containerReport
	idle time.Duration
}

// observe adds a measurement, which is nil if the agent didn't answer. A missing or incomplete measurement resets the idle time.
func (a *activity) observe(now *containerReport, hasGPUs bool) {
	before := a.last
	a.last = now
	if before == nil || now == nil || !isIdle(before, now, hasGPUs) {
		a.idle = 0
		return
	}
	a.idle += time.Duration((now.Statistics.Timestamp - before.Statistics.Timestamp) * float64(time.Second))
}

// isIdle reports whether two measurements prove that a container wasn't used between them.
func isIdle(before, now *containerReport, hasGPUs bool) bool {
	from, to := before.Statistics, now.Statistics
	if from.UserSeconds == nil || to.UserSeconds == nil || now.Connections == nil || hasGPUs && len(now.GPUs) == 0 {
		return false
	}
	cpuSeconds := *to.UserSeconds + to.SystemSeconds - *from.UserSeconds - from.SystemSeconds
	seconds := to.Timestamp - from.Timestamp
	usesGPU := slices.ContainsFunc(now.GPUs, func(g gpuReport) bool { return g.Utilization == nil || *g.Utilization > 0 })
	// Don't trust a long gap between measurements: the agent reports only recent connections, and its clock may have jumped.
	isGapless := seconds > 0 && seconds <= 3*usageInterval.Seconds()
	return isGapless && *now.Connections == 0 && cpuSeconds < idleCPUs*seconds && !usesGPU
}

// watchWorkspaces measures the running workspaces, and tells the core how long each has been idle.
func (s *session) watchWorkspaces(ctx context.Context) error {
	known := map[string]*activity{}
	for {
		if err := backoff.Sleep(ctx, usageInterval); err != nil {
			return err
		}
		state, current := s.team.State(), map[string]*activity{}
		byAgent := map[string][]*job.Instance{}
		for _, i := range runningWorkspaces(state) {
			byAgent[i.Agent] = append(byAgent[i.Agent], i)
			current[i.ID] = cmp.Or(known[i.ID], &activity{})
		}
		var asking sync.WaitGroup
		for _, instances := range byAgent {
			asking.Go(func() { s.measureWorkspaces(ctx, state, instances, current) })
		}
		asking.Wait()
		known = current
	}
}

func runningWorkspaces(state *job.State) (all []*job.Instance) {
	for _, j := range state.Jobs() {
		if j.Spec().IsWorkspace() {
			all = append(all, state.Instances(j.Name)...)
		}
	}
	return slices.DeleteFunc(all, func(i *job.Instance) bool { return i.Phase != job.Running })
}

// measureWorkspaces measures instances that are all on the same agent.
func (s *session) measureWorkspaces(ctx context.Context, state *job.State, instances []*job.Instance, activities map[string]*activity) {
	defer s.catchPanic(new(error))
	reports, _ := containersOn(ctx, s.team.Masters, state.Framework, instances[0].Agent) // without a report, a workspace isn't idle
	for _, i := range instances {
		a := activities[i.ID]
		a.observe(reports[i.ID], state.Job(i.Job).TaskOf(i).Request().GPUAmount() > 0)
		idle, timeout := a.idle, s.team.idleTimeout()
		s.post(func() { s.core.Runs.NoteIdle(i.ID, idle, timeout) })
	}
}
