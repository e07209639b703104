package mpi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// maxPerAgent is how many instances of a gang the job scheduler puts on one agent.
const maxPerAgent = 50

// Scheduler runs copies of a node as a gang job. It behaves like a jobtask.Runner.
type Scheduler func(ctx context.Context, node client.Job, g *jobtask.Gang, started jobtask.Started) (*mesos.TaskStatus, error)

// RunGang is like Run, for users who may not start a framework. The job scheduler places the nodes.
func RunGang(ctx context.Context, c *client.Client, job Job, schedule Scheduler) (*mesos.TaskStatus, error) {
	r, err := newRunner(ctx, c, job)
	if err != nil {
		return nil, err
	}
	vacancies, _, err := c.Vacancies(ctx, r.Rank)
	if err != nil {
		return nil, err
	}
	each := r.ranksPerNode(vacancies)
	node := r.sized(each)
	// A failed node ends its gang at once, so the others give mpiexec time to report what went wrong.
	const linger = `(%s) || { code=$?; [ $MEZZO_INDEX = 0 ] || sleep %.0f; exit $code; }`
	setCommand(node.Task, fmt.Sprintf(linger, awaitCommand, verdictWait.Seconds()))
	ctx, stop := context.WithCancelCause(ctx)
	started, removed := make(chan []jobtask.Instance, 1), make(chan struct{})
	r.events = make(chan *scheduler.Event, 1)
	go func() {
		defer close(removed)
		gang := &jobtask.Gang{Count: r.Ranks / each, PerHost: r.PerAgent / each, Same: r.Same}
		if status, err := schedule(ctx, node, gang, func(all []jobtask.Instance) { started <- all }); err != nil {
			stop(err)
		} else {
			r.events <- &scheduler.Event{Update: &scheduler.Event_Update{Status: status}}
		}
	}()
	defer func() {
		stop(nil)
		<-removed
	}()
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case all := <-started:
		if err := r.adopt(ctx, all, each); err != nil {
			return nil, err
		}
	}
	return r.supervise(ctx)
}

// ranksPerNode returns the size of a gang's nodes, which is the same for all. Ranks in one node share memory, so it's the largest size that
// has room now. If none has, it's the smallest that fits at all, because a service may keep a large node from ever starting.
func (j Job) ranksPerNode(vacancies []client.Vacancy) int {
	smallest := 1
	for size := min(cmp.Or(j.PerAgent, j.Ranks), j.Ranks); size > 0; size-- {
		if j.Ranks%size != 0 {
			continue
		}
		free, whole := map[string]int{}, map[string]int{} // numbers of nodes, by group
		most := min(cmp.Or(j.PerAgent, j.Ranks)/size, maxPerAgent)
		for _, v := range vacancies {
			group, found := j.groupOf(v.Whole)
			if !found {
				continue
			}
			free[group] += int(min(v.Free/float64(size), float64(most)))
			whole[group] += min(j.roomIn(v.Whole)/size, most)
			if free[group]*size >= j.Ranks {
				return size
			}
			if whole[group]*size >= j.Ranks {
				smallest = size
			}
		}
	}
	return smallest
}

// adopt makes a gang's instances the nodes. Only the master knows their containers.
func (r *runner) adopt(ctx context.Context, instances []jobtask.Instance, ranks int) error {
	tasks, err := r.client.Tasks(ctx)
	if err != nil {
		return err
	}
	all := tasks.All()
	r.frameworkID = instances[0].Framework
	for _, i := range instances {
		n := &node{id: i.ID, agent: i.Agent, host: i.Host, ranks: ranks}
		r.add(n)
		at := slices.IndexFunc(all, func(t *mesos.Task) bool {
			return t.GetTaskId().GetValue() == i.ID && t.GetFrameworkId().GetValue() == i.Framework
		})
		if at < 0 || len(all[at].GetStatuses()) == 0 {
			return fmt.Errorf("the master doesn't show you task %s; you need the right to use `mezzo exec` in your team's tasks", i.ID)
		}
		statuses := all[at].GetStatuses()
		if err := r.connect(n, statuses[len(statuses)-1]); err != nil {
			return err
		}
	}
	return nil
}
