package jobtask

import (
	"context"
	"errors"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// ErrNoTeam means that the user has no team to run a job in, or that no job scheduler could say so.
var ErrNoTeam = errors.New("can't run the task as a job")

// ErrDetached leaves a one-off job running for up to a week if it's the cause that ends the run's context.
var ErrDetached = errors.New("detached from the task")

// OneOff is a command to run once, as a batch job.
type OneOff struct {
	// Task is what `mezzo run` would launch with a framework of its own.
	Task *mesos.TaskInfo
	// Constraints are attributes that an agent must have.
	Constraints []Constraint
	Ports       []Port
	// Uploads are local files and folders to send into the sandbox.
	Uploads []string
	// Gang is nil for a single task.
	Gang *Gang
	// Wait means to wait even if the cluster is too small, and Quiet not to say why the job waits.
	Wait, Quiet bool
	// Ended is called when the command has ended, before its job is removed. It may be nil.
	Ended func()
}

// Constraint is an attribute and its value.
type Constraint struct{ Name, Value string }

// Port is a port of a task. A number is 0 if any will do.
type Port struct {
	Agent, Container uint16
	Protocol         string
}

// Gang asks for several copies of a task that start together.
type Gang struct {
	// Count is the number of copies, and PerHost the most on one machine; 0 means no limit.
	Count, PerHost int
	// Same names an attribute whose value all agents must share. It may be empty.
	Same string
}

// Instance is a task of a one-off job that has started its command.
type Instance struct {
	Task

	Host  string
	Ports []Port
}

// Started is called once, when all tasks of a one-off job have started. They're in the order of their indexes.
type Started func([]Instance)

// A Runner runs a one-off job, and then removes it. It returns the last status of the first task, or of the task whose failure has ended
// the gang. If ctx ends, it stops the job and waits for that status, unless the cause is ErrDetached.
type Runner func(ctx context.Context, started Started) (*mesos.TaskStatus, error)
