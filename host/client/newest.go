package client

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// FindNewestTask is like FindTask. But if ref is the name of several tasks of one principal, it returns the newest one that runs. If none
// runs, that's the newest one that is about to, or else the newest one that has ended. among is how many tasks it chose from: those that have
// ended count only if all have.
func (c *Client) FindNewestTask(ctx context.Context, ref, owner string) (task *mesos.Task, among int, err error) {
	task, s, among, err := c.findNewest(ctx, ref, owner)
	if err != nil {
		return nil, 0, err
	}
	task, err = s.whole(task)
	return task, among, err
}

// FindNewestContainer finds a task as FindNewestTask does, and also returns the container that it runs in. The task has no details.
func (c *Client) FindNewestContainer(ctx context.Context, ref, owner string) (box *Container, task *mesos.Task, among int, err error) {
	if task, _, among, err = c.findNewest(ctx, ref, owner); err == nil {
		box, err = c.Container(task)
	}
	return box, task, among, err
}

func (c *Client) findNewest(ctx context.Context, ref, owner string) (task *mesos.Task, s *skimmer, among int, err error) {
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
	starts := map[*mesos.Task]float64{}
	for _, t := range found {
		whole, err := s.whole(t)
		if err != nil {
			return nil, nil, 0, err
		}
		starts[t] = started(whole)
	}
	return slices.MaxFunc(found, func(a, b *mesos.Task) int {
		return cmp.Or(cmp.Compare(liveness(a), liveness(b)), cmp.Compare(starts[a], starts[b]))
	}), s, len(found), nil
}

// namesakes reports whether all tasks have the name ref and the same principal. Any tenant can copy the name of another's task, so a framework
// whose principal is unknown counts as another tenant's.
func namesakes(ref string, tasks []*mesos.Task, principals map[string]string) bool {
	first := tasks[0].GetFrameworkId().GetValue()
	_, firstKnown := principals[first]
	return !slices.ContainsFunc(tasks, func(t *mesos.Task) bool {
		owner := t.GetFrameworkId().GetValue()
		principal, known := principals[owner]
		return t.GetName() != ref && t.GetName() != TaskName(ref) || owner != first && (!known || !firstKnown || principal != principals[first])
	})
}

// liveness ranks tasks by how likely their containers can be reached.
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

// started returns the time of a task's first status. Checks renew the later ones. A task without a status has just been launched.
func started(t *mesos.Task) float64 {
	first := math.Inf(1)
	for _, s := range t.GetStatuses() {
		first = min(first, s.GetTimestamp())
	}
	return first
}
