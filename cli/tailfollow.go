package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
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
	copying errgroup.Group
	stop    context.CancelCauseFunc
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
	ctx, f.stop = context.WithCancelCause(ctx)
	defer f.stop(nil)
	err := f.client.Events(ctx, client.Stream{}, func(e *master.Event) error { return f.handle(ctx, e) }, func(err error) {
		f.warn("waiting for the master: %v", err)
	})
	if !errors.Is(err, errAllEnded) {
		f.stop(err)
	}
	err = f.copying.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

func (f *follower) handle(ctx context.Context, e *master.Event) error {
	switch u := e.GetTaskUpdated(); {
	case e.GetSubscribed() != nil:
		f.subscribed(ctx, e.GetSubscribed().GetGetState())
		if !f.matched && len(f.open) == 0 {
			f.warn("no running task matches; waiting for one")
		}
	case e.GetTaskAdded() != nil:
		f.add(ctx, e.GetTaskAdded().GetTask())
	case u != nil:
		if one := f.open[taskRef{u.GetFrameworkId().GetValue(), u.GetStatus().GetTaskId().GetValue()}]; one != nil {
			one.task.Statuses = []*mesos.TaskStatus{u.GetStatus()}
			f.update(ctx, one, framework.IsTerminal(u.GetState()))
		}
	}
	if f.matched && len(f.open) == 0 {
		return errAllEnded
	}
	return nil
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
		f.warn("skipping %s: the limit is %d tasks", taskText(task), maxTailed)
		return
	default:
		one = &followed{task: task, lines: -1, ended: make(chan struct{})}
		f.open[refOf(task)] = one
	}
	f.update(ctx, one, ended)
}

// update starts copying once a task has a status, which says where its sandbox is.
func (f *follower) update(ctx context.Context, one *followed, ended bool) {
	if !one.started && (ended || len(one.task.GetStatuses()) > 0) {
		one.started, f.matched = true, true
		f.start(ctx, one)
	}
	if ended {
		close(one.ended)
		delete(f.open, refOf(one.task))
	}
}

func (f *follower) start(ctx context.Context, one *followed) {
	sandbox, w, name := f.client.Sandbox(one.task), f.writer(one.task), taskText(one.task)
	f.copying.Go(func() error {
		offset, _ := sandbox.LastLines(ctx, f.file, one.lines) // FollowFrom waits for a file or an agent, and reports other errors
		err := sandbox.FollowFrom(ctx, w, f.file, offset, one.ended, func(err error) { f.warn("%s: output interrupted: %v", name, err) })
		switch err = errors.Join(err, w.flush()); {
		case errors.Is(err, syscall.EPIPE):
			f.stop(err)
		case err != nil && ctx.Err() == nil:
			f.warn("%s: %v", name, err)
			return ExitError(ExitFailed)
		}
		return nil
	})
}

func (f *follower) warn(format string, a ...any) {
	fmt.Fprintln(f.cmd.ErrOrStderr(), "mezzo:", Escape(fmt.Sprintf(format, a...)))
}
