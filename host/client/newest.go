package client

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// FindNewestTask is like FindTask, but ref may match several tasks of one principal. It picks the newest, preferring running tasks
// and then starting ones. It also returns the number of matches, which leaves out ended tasks unless all matches have ended.
func (c *Client) FindNewestTask(ctx context.Context, ref, owner string) (task *mesos.Task, among int, err error) {
	task, s, among, err := c.findNewest(ctx, ref, owner, liveness)
	if err != nil {
		return nil, 0, err
	}
	task, err = s.whole(task)
	return task, among, err
}

// FindNewestContainer is like FindNewestTask, but also returns the task's container. Only the task's name, IDs and state are set.
func (c *Client) FindNewestContainer(ctx context.Context, ref, owner string) (box *Container, task *mesos.Task, among int, err error) {
	if task, _, among, err = c.findNewest(ctx, ref, owner, liveness); err == nil {
		box, err = c.Container(task)
	}
	return box, task, among, err
}

// FindReadyTask is like FindNewestTask, but prefers running tasks that pass their checks. If the task is in a group,
// the result includes the executor's networks, because PortOf needs them.
func (c *Client) FindReadyTask(ctx context.Context, ref, owner string) (*mesos.Task, error) {
	task, s, _, err := c.findNewest(ctx, ref, owner, readiness)
	if err != nil {
		return nil, err
	}
	if task, err = s.whole(task); err != nil {
		return nil, err
	}
	return task, c.addGroupNetworks(ctx, task)
}

// findNewest returns the highest-ranked task that matches ref. If several tasks have that rank, it returns the newest.
func (c *Client) findNewest(ctx context.Context, ref, owner string, rank func(*mesos.Task) int) (
	task *mesos.Task, s *skimmer, among int, err error,
) {
	all, s, err := c.skimTasks(ctx)
	if err != nil {
		return nil, nil, 0, err
	}
	found, principals, err := c.matchTasks(ctx, all, ref, owner)
	if err != nil {
		return nil, nil, 0, err
	}
	if len(found) < 2 || !namesakes(ref, found, principals) {
		task, err = onlyTask(ref, found, principals)
		return task, s, 1, err
	}
	if slices.ContainsFunc(found, func(t *mesos.Task) bool { return liveness(t) > 0 }) {
		found = slices.DeleteFunc(found, func(t *mesos.Task) bool { return liveness(t) == 0 })
	}
	starts, ranks := map[*mesos.Task]float64{}, map[*mesos.Task]int{}
	for _, t := range found {
		whole, err := s.whole(t)
		if err != nil {
			return nil, nil, 0, err
		}
		starts[t], ranks[t] = started(whole), rank(whole)
	}
	return slices.MaxFunc(found, func(a, b *mesos.Task) int {
		return cmp.Or(cmp.Compare(ranks[a], ranks[b]), cmp.Compare(starts[a], starts[b]))
	}), s, len(found), nil
}

// namesakes reports whether all of the tasks are named ref and have the same owner. A tenant can copy another tenant's
// task names, so tasks of different frameworks match only if both frameworks are known to have the same principal.
func namesakes(ref string, tasks []*mesos.Task, principals map[string]string) bool {
	first := tasks[0].GetFrameworkId().GetValue()
	_, firstKnown := principals[first]
	return !slices.ContainsFunc(tasks, func(t *mesos.Task) bool {
		owner := t.GetFrameworkId().GetValue()
		principal, known := principals[owner]
		return t.GetName() != ref && t.GetName() != TaskName(ref) || owner != first && (!known || !firstKnown || principal != principals[first])
	})
}

// liveness ranks tasks by how likely it is that their containers can be reached.
func liveness(t *mesos.Task) int {
	switch state := t.GetState(); {
	case state == mesos.TaskState_TASK_RUNNING:
		return 3
	case state == mesos.TaskState_TASK_UNREACHABLE:
		return 1
	case framework.IsTerminal(state):
		return 0
	}
	return 2
}

// readiness is like liveness, with a higher rank for running tasks that pass their checks.
func readiness(t *mesos.Task) int {
	if t.GetState() == mesos.TaskState_TASK_RUNNING && passesChecks(t) {
		return liveness(t) + 1
	}
	return liveness(t)
}

func passesChecks(t *mesos.Task) bool {
	if len(t.GetStatuses()) == 0 {
		return false
	}
	last := t.GetStatuses()[len(t.GetStatuses())-1]
	switch check := last.GetCheckStatus(); {
	case t.GetHealthCheck() != nil && !last.GetHealthy():
		return false
	case check.GetCommand() != nil:
		return check.GetCommand().ExitCode != nil && check.GetCommand().GetExitCode() == 0
	case check.GetHttp() != nil:
		return check.GetHttp().GetStatusCode() >= http.StatusOK && check.GetHttp().GetStatusCode() < http.StatusBadRequest
	case check.GetTcp() != nil:
		return check.GetTcp().GetSucceeded()
	}
	return true
}

// started returns the time of a task's first status. Later statuses won't do, because checks update them. A task
// without a status counts as the newest.
func started(t *mesos.Task) float64 {
	first := math.Inf(1)
	for _, s := range t.GetStatuses() {
		first = min(first, s.GetTimestamp())
	}
	return first
}
