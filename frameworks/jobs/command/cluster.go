package command

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/tasklist"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
)

// Cluster reaches tasks through the master. The program provides it, because a framework can't import the host's packages.
type Cluster interface {
	// Forward opens a task's port on this machine until ctx ends, and returns its address.
	Forward(ctx context.Context, t jobtask.Task, port string) (address string, err error)
	// Exec runs a command in a task, and returns the exit code that `mezzo exec` would. It writes errors to the command's Err.
	Exec(ctx context.Context, t jobtask.Task, c jobtask.Command) (code int)
	// Follow prints the output of a one-off job as `mezzo run -q` does, and returns the exit code that it would. It reports errors itself.
	Follow(ctx context.Context, run jobtask.Runner) (code int)
}

func (a *app) cluster() Cluster { return a.newCluster(a.client.Masters()) }

// tunnel implements balancer.Tunnel.
func (a *app) tunnel(ctx context.Context, instance, port string) (address string, err error) {
	var task jobtask.Task
	err = tasklist.List(ctx, a.client, jobtask.Query{Name: instance, Index: jobtask.AnyIndex}, func(t jobtask.Task) error {
		task = t
		return nil
	})
	if err != nil {
		return "", err
	}
	return a.cluster().Forward(ctx, task, port)
}
