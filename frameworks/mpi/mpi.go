// Package mpi is the framework behind `mezzo mpirun`. It places ranks by offers, and runs them with the Open MPI or MPICH that
// the agents, or the image, have.
//
// Each agent with ranks gets one task, called a node, which waits for a command. The first node's command is mpiexec. Where that
// would use ssh, it writes the command into its sandbox, and this package takes it to the other node. So tasks need no
// credentials, nothing connects to the user's machine, and a job that has started needs neither masters nor agents.
//
// For the members of a team, the nodes are a gang job instead. The package uses only the public API, through sdk/framework and host/client.
package mpi

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const (
	// verdictWait is how long mpiexec may take to end after something has failed. It knows best what went wrong.
	verdictWait = 5 * time.Second
	// teardownWait is how long Run tries to remove its framework. If that fails, the master does after the failover timeout.
	teardownWait = 3 * time.Second
	// failover is how long the ranks keep running without this process.
	failover = time.Minute
)

// Job is a parallel program to run.
type Job struct {
	// Rank has the framework, the constraints, and a task with the resources of one rank. The task's command line is ignored.
	Rank client.Job
	// Ranks is the number of processes, and PerAgent the most on one agent; 0 means no limit.
	Ranks, PerAgent int
	// Same names an attribute, such as "rack", whose value all agents must share. It may be empty.
	Same string
	// Command is the program and its arguments.
	Command []string
	// Mpiexec names the launcher in the tasks.
	Mpiexec string
	// Files are local files and folders to copy into each sandbox.
	Files []string
	// Wait means to wait even if the cluster is too small.
	Wait bool
	// InsecurePorts lets anybody connect to MPI's ports. Otherwise, the nodes sign their TCP connections with a key that only they have.
	InsecurePorts bool
	// Stdin is for rank 0. It's read to its end before the program starts, and may be nil.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Say reports progress.
	Say func(format string, a ...any)
}

// node is the task on one agent.
type node struct {
	id, agent, host string
	ranks           int
	// These are set once it runs.
	address   string
	container *client.Container
}

// runner runs a Job.
type runner struct {
	Job
	client    *client.Client
	framework *framework.Framework // nil for a gang job
	// frameworkID is that of the nodes' tasks.
	frameworkID string
	events      chan *scheduler.Event
	nodes       []*node
}

func newRunner(ctx context.Context, c *client.Client, job Job) (*runner, error) {
	r := &runner{Job: job, client: c, events: make(chan *scheduler.Event)}
	if !job.InsecurePorts {
		r.Rank.Task = withKey(job.Rank.Task)
	}
	return r, r.checkRoom(ctx)
}

// Run runs a job and returns the last status of the task with mpiexec. If ctx ends, it kills the job.
func Run(ctx context.Context, c *client.Client, job Job) (*mesos.TaskStatus, error) {
	r, err := newRunner(ctx, c, job)
	if err != nil {
		return nil, err
	}
	info := proto.CloneOf(job.Rank.Framework)
	info.Name, info.FailoverTimeout = new("mezzo mpirun"), new(failover.Seconds())
	r.framework = framework.New(c.Client, framework.Config{Info: info})
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	ctx, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		stop(r.framework.Run(life, framework.Handlers{
			Disconnected: func(err error) { r.Say("lost the master; trying again: %v", err) },
			Event: func(e *scheduler.Event) {
				select {
				case r.events <- e:
				case <-ctx.Done():
				}
			},
		}))
	})
	defer func() {
		stop(nil)
		r.framework.Teardown()
		time.AfterFunc(teardownWait, end)
		running.Wait()
	}()
	if err := r.place(ctx); err != nil {
		return nil, err
	}
	if err := r.awaitNodes(ctx); err != nil {
		return nil, err
	}
	return r.supervise(ctx)
}

// withKey returns a copy of a task that signs its connections with a new key. MPI itself would run the commands of anybody who connects.
func withKey(task *mesos.TaskInfo) *mesos.TaskInfo {
	task = proto.CloneOf(task)
	task.Command.Environment = &mesos.Environment{Variables: append(task.GetCommand().GetEnvironment().GetVariables(),
		&mesos.Environment_Variable{
			Name: new("MEZZO_TCP_KEY"), Type: mesos.Environment_Variable_SECRET.Enum(),
			Secret: &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte(rand.Text())}},
		},
		// Only connections to ports that the kernel chooses are signed, and Open MPI's ranks would count from 1024.
		&mesos.Environment_Variable{Name: new("OMPI_MCA_btl_tcp_port_min_v4"), Value: new("0")},
		&mesos.Environment_Variable{Name: new("OMPI_MCA_btl_tcp_port_min_v6"), Value: new("0")},
	)}
	return task
}

// next waits for an update about a node.
func (r *runner) next(ctx context.Context) (*node, *mesos.TaskStatus, error) {
	for {
		select {
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		case e := <-r.events:
			r.decline(e.GetOffers().GetOffers())
			s := e.GetUpdate().GetStatus()
			if i := slices.IndexFunc(r.nodes, func(n *node) bool { return n.id == s.GetTaskId().GetValue() }); i >= 0 {
				return r.nodes[i], s, nil
			}
		}
	}
}

// isOver reports whether a node is of no more use. MPI can't wait for one that is unreachable.
func isOver(s *mesos.TaskStatus) bool {
	return framework.IsTerminal(s.GetState()) || s.GetState() == mesos.TaskState_TASK_UNREACHABLE || s.GetState() == mesos.TaskState_TASK_UNKNOWN
}

func (n *node) failure(s *mesos.TaskStatus) error {
	return fmt.Errorf("task %[1]s on %s is %s: %s; see `mezzo logs --stderr %[1]s`", n.id, n.host, s.GetState(), s.GetMessage())
}

func (r *runner) taskOf(n *node, statuses ...*mesos.TaskStatus) *mesos.Task {
	return &mesos.Task{
		FrameworkId: &mesos.FrameworkID{Value: &r.frameworkID}, TaskId: &mesos.TaskID{Value: &n.id},
		AgentId: &mesos.AgentID{Value: &n.agent}, Statuses: statuses,
	}
}

// awaitNodes waits until all nodes run.
func (r *runner) awaitNodes(ctx context.Context) error {
	for slices.ContainsFunc(r.nodes, func(n *node) bool { return n.container == nil }) {
		n, s, err := r.next(ctx)
		if err == nil && (isOver(s) || s.GetState() == mesos.TaskState_TASK_RUNNING) {
			err = r.connect(n, s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add adds a node that has been launched.
func (r *runner) add(n *node) {
	r.Say("task %s runs %d of %d ranks on %s", n.id, n.ranks, r.Ranks, n.host)
	r.nodes = append(r.nodes, n)
}

// connect notes the container and the address of a node that has started. It returns an error if the node has ended.
func (r *runner) connect(n *node, s *mesos.TaskStatus) (err error) {
	if isOver(s) {
		return n.failure(s)
	}
	n.address = n.host
	if networks := s.GetContainerStatus().GetNetworkInfos(); len(networks) > 0 && len(networks[0].GetIpAddresses()) > 0 {
		n.address = networks[0].GetIpAddresses()[0].GetIpAddress()
	}
	n.container, err = r.client.Container(r.taskOf(n, s))
	return err
}

// supervise starts mpiexec, and copies its output until it has ended.
func (r *runner) supervise(ctx context.Context) (*mesos.TaskStatus, error) {
	watching, giveUp := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	var working sync.WaitGroup
	defer func() {
		giveUp(nil)
		close(ended)
		working.Wait()
	}()
	fail := func(err error) { time.AfterFunc(verdictWait, func() { giveUp(err) }) }
	sandbox := r.client.Sandbox(r.taskOf(r.nodes[0]))
	working.Go(func() {
		if err := r.start(watching, sandbox); err != nil {
			fail(err)
		}
	})
	for file, to := range map[string]io.Writer{"stdout": r.Stdout, "stderr": r.Stderr} {
		working.Go(func() {
			if err := sandbox.Follow(ctx, to, file, ended, nil); err != nil && ctx.Err() == nil {
				r.Say("%s may be incomplete: %v", file, err)
			}
		})
	}
	for {
		switch n, s, err := r.next(watching); {
		case err != nil:
			return nil, err
		case isOver(s) && n == r.nodes[0]:
			return s, nil
		case isOver(s) && s.GetState() != mesos.TaskState_TASK_FINISHED:
			r.Say("%v", n.failure(s))
			fail(n.failure(s))
		}
	}
}
