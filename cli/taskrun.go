package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// outputWait is how long to wait for the rest of an ended task's output after an interrupt, or while no master answers.
const outputWait = 5 * time.Second

var errNoMaster = errors.New("no master answers")

// taskRun is a task of 'mezzo run' and the copying of its output.
type taskRun struct {
	client      *client.Client
	out, err    io.Writer
	wait, quiet bool
	console     *console // nil without -i and -t

	noRole    bool // set if policies let the user start a framework in no role that the master can name
	job       client.Job
	stop      context.CancelCauseFunc
	broken    error // why the console lost the task
	framework *mesos.FrameworkID
	ports     []client.Port
	copying   sync.WaitGroup
	started   map[string]bool // by task
	killed    []string        // the names of the tasks that were killed
	done      chan struct{}   // closed when the task has ended
	ending    sync.Once
	away      sync.Once
	nextNote  time.Duration // how long to wait for resources before the next message
}

func (r *taskRun) run(ctx context.Context, f *runFlags, job client.Job) error {
	if err := r.chooseIdentity(ctx, f, job); err != nil {
		return err
	}
	if err := r.checkRoom(ctx, job); err != nil {
		return err
	}
	r.job, f.ended = job, r.end
	launch, err := r.choose(f, r.asJob(func(ctx context.Context, started jobtask.Started) (*mesos.TaskStatus, error) {
		return f.runOnce(ctx, job, nil, started)
	}), r.asFramework)
	if err != nil {
		return err
	}
	return r.supervise(ctx, launch)
}

func (r *taskRun) asFramework(ctx, output context.Context) (*mesos.TaskStatus, error) {
	job := r.job
	job.Subscribed = func(id *mesos.FrameworkID) { r.framework = id }
	job.Bound = func(ports []client.Port) { r.ports = ports }
	job.Update = func(s *mesos.TaskStatus) { r.update(output, s) }
	job.Waiting = func(since time.Duration) { r.waiting(ctx, job, since) }
	job.Reconnecting = func(limit time.Duration) { r.say("%v; trying again for %s", errNoMaster, limit.Round(time.Second)) }
	return r.client.Run(ctx, job)
}

// supervise launches the task and copies its output. It returns the error that makes the program exit as the task did.
func (r *taskRun) supervise(ctx context.Context, launch launcher) error {
	r.started = map[string]bool{}
	ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	r.out, r.err = stopIfUnread{r.out, r.stop}, stopIfUnread{r.err, r.stop}
	// Copy the output to its end even if ctx is cancelled.
	rest, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	status, err := launch(ctx, rest)
	r.end()
	if leader.IsAway(err) {
		cancel(errNoMaster)
	} else if status.GetState() == mesos.TaskState_TASK_LOST {
		cancel(errors.New("the task is lost"))
	}
	go func() { cancel(r.limitOutput(ctx, rest)) }()
	r.copying.Wait()
	if errors.Is(err, client.ErrKilled) && errors.Is(context.Cause(ctx), syscall.EPIPE) {
		return ExitError(exitNotRead)
	}
	return r.conclude(status, err)
}

// end tells the copiers that the task has ended. It's idempotent.
func (r *taskRun) end() { r.ending.Do(func() { close(r.done) }) }

// conclude reports how the run has ended, and returns the error with the exit code.
func (r *taskRun) conclude(status *mesos.TaskStatus, err error) error {
	switch {
	case r.broken != nil:
		return r.console.exit(0, r.broken)
	case errors.Is(err, client.ErrDetached):
		fmt.Fprintln(r.err)
		r.complain("detached; to return, run `mezzo attach %s`", r.job.Task.GetTaskId().GetValue())
		return nil
	case errors.Is(err, client.ErrKilled):
		r.say("interrupted; the task was killed")
		return ExitError(exitInterrupted)
	case errors.Is(err, context.Canceled):
		r.say("interrupted before the task was launched")
		return ExitError(exitInterrupted)
	case err != nil && len(r.started) > 0:
		r.complain("lost contact with the task, which may still be running (see `mezzo ps`): %v", err)
		return ExitError(exitNotRun)
	case err != nil && strings.Contains(err.Error(), "register_framework"):
		r.complain("%v. Members of a team may not start frameworks; they use `mezzo run` without --role, or `mezzo job run`", err)
		return ExitError(exitNotRun)
	case err != nil:
		r.complain("%v", savedlogin.Advise(err))
		return ExitError(exitNotRun)
	}
	return r.exit(status)
}

// limitOutput returns when it's no use waiting for the rest of the output, and says why. The output comes through the master.
func (r *taskRun) limitOutput(ctx, rest context.Context) error {
	for backoff.Sleep(rest, outputWait) == nil && ctx.Err() == nil {
		if _, err := r.client.Leader(ctx); leader.IsAway(err) {
			return errNoMaster
		}
	}
	return errors.New("interrupted")
}

// stopIfUnread ends the task once nobody reads the output, as after `| head`. SIGPIPE can't tell that: it also comes when the
// connection to a master breaks.
type stopIfUnread struct {
	to   io.Writer
	stop context.CancelCauseFunc
}

func (s stopIfUnread) Write(data []byte) (int, error) {
	n, err := s.to.Write(data)
	if errors.Is(err, syscall.EPIPE) {
		s.stop(syscall.EPIPE)
	}
	return n, err
}

// checkRoom returns an error if no agent in the cluster can run the task, unless --wait is set.
func (r *taskRun) checkRoom(ctx context.Context, job client.Job) error {
	active, err := r.client.Room(ctx, job)
	var none *client.NoRoomError
	switch {
	case ctx.Err() != nil:
		return ExitError(exitInterrupted)
	case errors.As(err, &none) && r.wait:
		r.say("%v; waiting for an agent that can run the task", err)
	case errors.As(err, &none):
		r.complain("%v; pass --wait to wait for a suitable agent", err)
		return ExitError(exitNotRun)
	case err != nil:
		r.complain("%v", savedlogin.Advise(err))
		return ExitError(exitNotRun)
	case active == 0:
		r.say("all agents that can run the task are disconnected; waiting for one")
	}
	return nil
}

// update starts copying the output as soon as the task has a sandbox.
func (r *taskRun) update(ctx context.Context, s *mesos.TaskStatus) {
	if s.GetState() == mesos.TaskState_TASK_KILLED {
		r.killed = append(r.killed, r.nameOf(s.GetTaskId()))
	}
	switch {
	case r.started[s.GetTaskId().GetValue()] || s.GetAgentId() == nil:
	case framework.IsTerminal(s.GetState()):
		r.follow(ctx, s)
	case r.job.Group != nil && s.GetState() == mesos.TaskState_TASK_STARTING: // its container is still being launched
	case r.console != nil && s.GetState() != mesos.TaskState_TASK_RUNNING:
	case r.console != nil:
		r.announce(ctx, s)
		r.attach(ctx, r.taskOf(s), s)
	case r.job.Group == nil || s.GetContainerStatus() != nil:
		r.announce(ctx, s)
		r.follow(ctx, s)
	}
}

func (r *taskRun) announce(ctx context.Context, s *mesos.TaskStatus) {
	r.announceOn(r.hostname(ctx, s.GetAgentId().GetValue()), s)
}

func (r *taskRun) announceOn(host string, s *mesos.TaskStatus) {
	r.started[s.GetTaskId().GetValue()] = true
	r.say("task %s runs on %s", s.GetTaskId().GetValue(), host)
	r.announcePorts(host)
}

// taskOf returns what a status says about its task.
func (r *taskRun) taskOf(s *mesos.TaskStatus) *mesos.Task {
	return &mesos.Task{
		TaskId: s.GetTaskId(), FrameworkId: r.framework, AgentId: s.GetAgentId(), ExecutorId: r.job.Group.GetExecutor().GetExecutorId(),
		State: s.State, Statuses: []*mesos.TaskStatus{s},
	}
}

// follow copies a task's output from its sandbox.
func (r *taskRun) follow(ctx context.Context, s *mesos.TaskStatus) {
	over, sandbox := framework.IsTerminal(s.GetState()), r.client.Sandbox(r.taskOf(s))
	for file, to := range map[string]io.Writer{"stdout": r.out, "stderr": r.err} {
		r.copying.Go(func() {
			if r.console == nil {
				safe, flush := escaped(to)
				to = safe
				defer func() { _ = flush() }()
			}
			to, flush := r.labeled(to, s.GetTaskId())
			defer flush()
			err := sandbox.Follow(ctx, to, file, r.done, func(err error) {
				r.away.Do(func() { r.say("output interrupted; trying again: %v", err) })
			})
			// A task that never started may have written nothing.
			if err != nil && !(over && leader.IsStatus(err, 404)) {
				r.complain("%s may be incomplete: %v", file, cmp.Or(context.Cause(ctx), err))
			}
		})
	}
}

func (r *taskRun) hostname(ctx context.Context, agent string) string {
	if a, err := r.client.FindAgent(ctx, agent); err == nil {
		return a.GetAgentInfo().GetHostname()
	}
	return agent
}

// waiting prints why the task hasn't started, at growing intervals.
func (r *taskRun) waiting(ctx context.Context, job client.Job, since time.Duration) {
	r.nextNote = max(r.nextNote, 5*time.Second)
	if since < r.nextNote {
		return
	}
	r.nextNote *= 2
	why := "the agents that can run the task are busy"
	if active, err := r.client.Room(ctx, job); err != nil {
		why = err.Error()
	} else if active == 0 {
		why = "all agents that can run the task are disconnected"
	}
	r.say("waiting for %s: %s (for details, run `mezzo explain %s`)", since.Round(time.Second), why, r.framework.GetValue())
}

// say prints a message unless --quiet is set.
func (r *taskRun) say(format string, a ...any) {
	if !r.quiet {
		r.complain(format, a...)
	}
}

func (r *taskRun) complain(format string, a ...any) {
	fmt.Fprintln(r.err, "mezzo: "+escapeLines(fmt.Sprintf(format, a...)))
}

// exit returns the error that makes the program exit as the task did.
func (r *taskRun) exit(s *mesos.TaskStatus) error {
	code, ok := taskExit(s)
	name := r.nameOf(s.GetTaskId())
	if !ok || code != 0 && (r.job.Group != nil || s.GetState() == mesos.TaskState_TASK_KILLED) {
		why := FirstLine(s.GetMessage())
		if s.GetReason() == mesos.TaskStatus_REASON_MAX_COMPLETION_TIME_REACHED {
			why = "it ran longer than --timeout and was killed"
		}
		r.complain("task %s ended as %s: %s", name, s.GetState(), why)
	}
	if others := slices.DeleteFunc(r.killed, func(other string) bool { return other == name }); len(others) > 0 {
		r.complain("the rest of the pod was killed: %s", strings.Join(others, ", "))
	}
	if !ok {
		return ExitError(exitNotRun)
	}
	if code == 0 {
		return nil
	}
	return ExitError(code)
}
