package client

import (
	"context"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Agents returns the registered agents. It leaves out those that haven't come back yet after a master restart.
func (c *Client) Agents(ctx context.Context) ([]*master.Response_GetAgents_Agent, error) {
	r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_AGENTS.Enum()})
	return r.GetGetAgents().GetAgents(), err
}

// Frameworks returns the current and the removed frameworks.
func (c *Client) Frameworks(ctx context.Context) (active, completed []*master.Response_GetFrameworks_Framework, err error) {
	r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_FRAMEWORKS.Enum()})
	return r.GetGetFrameworks().GetFrameworks(), r.GetGetFrameworks().GetCompletedFrameworks(), err
}

// Tasks has the tasks of a cluster.
type Tasks struct {
	// Active are the tasks that haven't ended.
	Active []*mesos.Task
	// Unreachable are the tasks on unreachable agents.
	Unreachable []*mesos.Task
	// Completed are the tasks that have ended. The master remembers a limited number.
	Completed []*mesos.Task
}

// All returns all tasks.
func (t Tasks) All() []*mesos.Task {
	all := make([]*mesos.Task, 0, len(t.Active)+len(t.Unreachable)+len(t.Completed))
	all = append(all, t.Active...)
	all = append(all, t.Unreachable...)
	return append(all, t.Completed...)
}

// Tasks returns all tasks that the user may see, without details such as containers and networks. Of the labels, a task keeps only
// mezzo.owner. FindTask returns a whole task.
func (c *Client) Tasks(ctx context.Context) (Tasks, error) {
	data, err := c.encodedTasks(ctx)
	if err != nil {
		return Tasks{}, err
	}
	tasks, err := decodeTasks(data)
	return tasks, decodingTasks(err)
}

// Teardown ends a framework and all its tasks.
func (c *Client) Teardown(ctx context.Context, framework string) error {
	_, err := c.Operator(ctx, &master.Call{
		Type:     master.Call_TEARDOWN.Enum(),
		Teardown: &master.Call_Teardown{FrameworkId: &mesos.FrameworkID{Value: &framework}},
	})
	return err
}

// Leader returns the URL of the leading master.
func (c *Client) Leader(ctx context.Context) (string, error) {
	if _, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_HEALTH.Enum()}); err != nil {
		return "", err
	}
	return c.Last().String(), nil
}
