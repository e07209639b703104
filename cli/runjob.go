package cli

import (
	"context"
	"errors"
	"math"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func (f *runFlags) addTeamFlags(cmd *cobra.Command, o *Options) {
	f.jobs.addSchedulerFlag(cmd, o)
	cmd.Flags().StringVar(&f.jobs.team, "team", "", "run as a job of the team `NAME`")
}

// needsJob reports whether the flags ask for something that only the job scheduler can do.
func (f *runFlags) needsJob() bool {
	return len(f.uploads) > 0 || f.jobs.team != "" || f.gpus != math.Trunc(f.gpus)
}

// A launcher runs a command, and returns its last status. When ctx ends, it kills the command. When output ends, it stops copying.
type launcher func(ctx, output context.Context) (*mesos.TaskStatus, error)

// choose returns the launcher for this user. A user without a role can only run jobs. If the user has no team either, the launcher
// tries a framework after all, so that the master can explain why it rejects that.
func (r *taskRun) choose(f *runFlags, asJob, asFramework launcher) (launcher, error) {
	switch {
	case f.needsJob() && f.role != "":
		return nil, UsageError{errors.New("this command runs as a job of your team, and a job can't have --role")}
	case f.needsJob():
		return asJob, nil
	case f.jobs.cmd == nil || !r.noRole || f.role != "":
		return asFramework, nil
	}
	return func(ctx, output context.Context) (*mesos.TaskStatus, error) {
		status, err := asJob(ctx, output)
		if !errors.Is(err, jobtask.ErrNoTeam) {
			return status, err
		}
		r.complain("%v", err)
		return asFramework(ctx, output)
	}, nil
}

// runOnce has the job scheduler run a task. gang is nil for a single one.
func (f *runFlags) runOnce(ctx context.Context, job client.Job, gang *jobtask.Gang, started jobtask.Started) (*mesos.TaskStatus, error) {
	scheduler, err := f.jobs.scheduler()
	if err != nil {
		return nil, err
	}
	request := jobtask.OneOff{Task: job.Task, Uploads: f.uploads, Gang: gang, Wait: f.wait, Quiet: f.quiet, Ended: f.ended}
	for _, c := range job.Constraints {
		request.Constraints = append(request.Constraints, jobtask.Constraint(c))
	}
	for _, p := range job.Ports {
		request.Ports = append(request.Ports, jobtask.Port(p))
	}
	return scheduler.RunOnce(ctx, request, started)
}

// asJob returns a launcher that connects to a job's task, as to one of this command's own framework.
func (r *taskRun) asJob(run jobtask.Runner) launcher {
	return func(ctx, output context.Context) (*mesos.TaskStatus, error) {
		status, err := run(ctx, func(all []jobtask.Instance) { r.jobStarted(output, all[0]) })
		if err == nil && ctx.Err() != nil && status.GetState() != mesos.TaskState_TASK_FINISHED {
			err = client.ErrKilled
		}
		return status, err
	}
}

func (r *taskRun) jobStarted(ctx context.Context, i jobtask.Instance) {
	task := fromScheduler(r.client, i.Task).task
	s := &mesos.TaskStatus{TaskId: task.GetTaskId(), AgentId: task.GetAgentId(), State: task.State}
	r.framework, r.job.Task.TaskId = task.GetFrameworkId(), task.GetTaskId()
	for _, p := range i.Ports {
		r.ports = append(r.ports, client.Port(p))
	}
	r.announceOn(i.Host, s)
	if r.console == nil || i.Ended {
		r.follow(ctx, s)
		return
	}
	switch task, err := r.client.FindTask(ctx, i.ID, i.Framework); { // only the master knows the container
	case err != nil:
		r.lose(err)
	case framework.IsTerminal(task.GetState()):
		r.follow(ctx, s)
	default:
		r.attach(ctx, task, s)
	}
}

// Follow prints the output of a one-off job as `mezzo run -q` does, and returns the exit code that it would. It reports errors itself.
func (a TaskAccess) Follow(ctx context.Context, run jobtask.Runner) (code int) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // so that the job is stopped after `| head`
	r := &taskRun{client: a.client, out: os.Stdout, err: os.Stderr, quiet: true, done: make(chan struct{})}
	r.job.Task = &mesos.TaskInfo{}
	exit, _ := errors.AsType[ExitError](r.supervise(ctx, r.asJob(run)))
	return int(exit)
}
