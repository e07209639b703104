package cli

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// errAllEnded ends the events when there's nothing more to follow.
var errAllEnded = errors.New("all tasks have ended")

// follower is `mezzo tail -f`. It learns from the master's events when tasks start and end.
type follower struct {
	*tail
	pattern *regexp.Regexp
	open    map[taskRef]*followed // the tasks that haven't ended
	matched bool                  // whether it has followed any task
	last    map[string]taskRef    // by name, the latest task that has ended
	copying copiers
	// finish ends the events, but lets the copiers print the rest.
	finish context.CancelCauseFunc
	// resume is set while no task is open. It ends the wait for the jobs.
	resume context.CancelFunc
}

type followed struct {
	task    *mesos.Task
	lines   int // negative for all
	started bool
	ended   chan struct{}
}

func (f *follower) run(ctx context.Context, tasks []*mesos.Task) error {
	for _, task := range tasks {
		f.open[refOf(task)] = &followed{task: task, lines: f.lines, ended: make(chan struct{})}
	}
	ctx = f.copying.begin(ctx, f.cmd)
	var events context.Context
	events, f.finish = context.WithCancelCause(ctx)
	defer f.finish(nil)
	err := f.client.Events(events, client.Stream{}, func(e *master.Event) error {
		f.handle(ctx, e)
		return nil
	}, func(err error) {
		warnf(f.cmd, "waiting for the master: %v", err)
	})
	if errors.Is(context.Cause(events), errAllEnded) {
		err = nil
	}
	return f.copying.wait(ctx, err)
}

func (f *follower) handle(ctx context.Context, e *master.Event) {
	switch u := e.GetTaskUpdated(); {
	case e.GetSubscribed() != nil:
		f.subscribed(ctx, e.GetSubscribed().GetGetState())
		if !f.matched && len(f.open) == 0 {
			warnf(f.cmd, "no running task matches; waiting for one")
		}
	case e.GetTaskAdded() != nil:
		f.add(ctx, e.GetTaskAdded().GetTask())
	case u != nil:
		if one := f.open[taskRef{u.GetFrameworkId().GetValue(), u.GetStatus().GetTaskId().GetValue()}]; one != nil {
			one.task.Statuses = []*mesos.TaskStatus{u.GetStatus()}
			f.update(ctx, one, framework.IsTerminal(u.GetState()))
		}
	}
	if f.matched && len(f.open) == 0 && f.resume == nil {
		var idle context.Context
		idle, f.resume = context.WithCancel(ctx)
		go f.awaitJobs(idle, slices.Collect(maps.Values(f.last)))
	}
}

// awaitJobs ends the command, but not while the job of one of the ended tasks may start another task that matches.
func (f *follower) awaitJobs(ctx context.Context, ended []taskRef) {
	byID := &client.Client{Client: f.client.Client, ByID: true}
	for _, ref := range ended {
		task, _ := byID.FindTask(ctx, ref.id, ref.framework) // the events leave out labels; without the task, there is no job to wait for
		job, team := jobOf(task)
		if job == "" || !f.pattern.MatchString(task.GetName()) && !f.pattern.MatchString(strings.ReplaceAll(job, "/", "_")+".any") {
			continue
		}
		lookup := f.jobs
		lookup.team = team
		q := jobtask.Query{Name: job, Index: jobtask.AnyIndex, All: true, Follow: true}
		_ = lookup.each(ctx, q, func(jobtask.Task) error { return nil }) // the same without the scheduler
	}
	if ctx.Err() == nil {
		f.finish(errAllEnded)
	}
}

// subscribed catches up with a state. A task that it lacks has ended, unless its agent has yet to report to a new master.
func (f *follower) subscribed(ctx context.Context, s *master.Response_GetState) {
	missing, expected := maps.Clone(f.open), map[string]bool{}
	for _, task := range slices.Concat(s.GetGetTasks().GetTasks(), s.GetGetTasks().GetUnreachableTasks()) {
		delete(missing, refOf(task))
		f.add(ctx, task)
	}
	for _, a := range s.GetGetAgents().GetRecoveredAgents() {
		expected[a.GetId().GetValue()] = true
	}
	for _, one := range missing {
		f.update(ctx, one, !expected[one.task.GetAgentId().GetValue()])
	}
}

func (f *follower) add(ctx context.Context, task *mesos.Task) {
	one, ended := f.open[refOf(task)], framework.IsTerminal(task.GetState())
	switch {
	case one != nil:
		one.task = task
	case ended || !f.matches(f.pattern, task):
		return
	case len(f.open) == maxTailed:
		warnf(f.cmd, "skipping %s: the limit is %d tasks", taskText(task), maxTailed)
		return
	default:
		one = &followed{task: task, lines: -1, ended: make(chan struct{})}
		f.open[refOf(task)] = one
		if f.resume != nil {
			f.resume()
			f.resume = nil
		}
	}
	f.update(ctx, one, ended)
}

// update starts copying once a task has a status, which says where its sandbox is.
func (f *follower) update(ctx context.Context, one *followed, ended bool) {
	if !one.started && (ended || len(one.task.GetStatuses()) > 0) {
		one.started, f.matched = true, true
		f.copying.follow(ctx, taskText(one.task), f.reader(one.task, one.lines), one.ended)
	}
	if ended {
		close(one.ended)
		delete(f.open, refOf(one.task))
		f.last[one.task.GetName()] = refOf(one.task)
	}
}
