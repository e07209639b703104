package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// These are the shortest and longest intervals between checks whether a task has ended.
const (
	endPoll    = 100 * time.Millisecond
	maxEndPoll = 2 * time.Second
)

// Kill asks the master to kill a task of any framework, and doesn't wait for its end. If grace isn't nil, it replaces
// the task's own grace period. If the task has already ended, Kill returns nil.
func (c *Client) Kill(ctx context.Context, task *mesos.Task, grace *time.Duration) error {
	q := url.Values{"framework": {task.GetFrameworkId().GetValue()}, "task": {task.GetTaskId().GetValue()}}
	if grace != nil {
		q.Set("grace", grace.String())
	}
	resp, err := c.Do(ctx, leader.Request{Method: http.MethodPost, Path: "/kill?" + q.Encode()})
	if err != nil {
		return err
	}
	if _, err = leader.Read(resp); err == nil || !leader.IsStatus(err, http.StatusNotFound) {
		return err
	}
	if now, known := c.task(ctx, task); known == nil && framework.IsTerminal(now.GetState()) {
		return nil
	}
	return err
}

// AwaitEnd waits until a task has ended and returns it. It keeps waiting while the master or the agent is down. If the
// task is still running when they are back, it calls back, unless that is nil.
func (c *Client) AwaitEnd(ctx context.Context, task *mesos.Task, back func()) (*mesos.Task, error) {
	away := false
	pause := backoff.Backoff{First: endPoll, Last: maxEndPoll}
	for {
		now, err := c.task(ctx, task)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case leader.IsAway(err):
			away = true
		case err != nil || framework.IsTerminal(now.GetState()):
			return now, err
		case away && back != nil:
			back()
			away = false
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// errAgentAway means that the task's agent isn't connected to the master.
var errAgentAway = leader.Away(errors.New("the agent isn't connected to the master"))

// task returns the current state of a task.
func (c *Client) task(ctx context.Context, task *mesos.Task) (*mesos.Task, error) {
	// Agents report their tasks when they register. The task is gone only if it is still missing after its agent has
	// registered, so look twice.
	for range 2 {
		tasks, s, err := c.skimTasks(ctx)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			if t.GetTaskId().GetValue() == task.GetTaskId().GetValue() && t.GetFrameworkId().GetValue() == task.GetFrameworkId().GetValue() {
				return s.whole(t)
			}
		}
		r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_AGENTS.Enum()})
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(r.GetGetAgents().GetRecoveredAgents(), func(a *mesos.AgentInfo) bool {
			return a.GetId().GetValue() == task.GetAgentId().GetValue()
		}) {
			return nil, errAgentAway
		}
	}
	return nil, fmt.Errorf("task %q: %w; the master no longer remembers it", task.GetTaskId().GetValue(), ErrNotFound)
}
