package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// JobScheduler is what this package's commands need from the job scheduler. The daemons link this package, so it can't import the client.
type JobScheduler interface {
	// Tasks calls report for each task that matches the query.
	Tasks(ctx context.Context, q jobtask.Query, report func(jobtask.Task) error) error
	// Usage decodes the usage of the user's teams into report.
	Usage(ctx context.Context, q allocator.UsageRequest, report any) error
	// RunOnce runs a task as a one-off job; see jobtask.Runner. If the user has no team, the error is jobtask.ErrNoTeam.
	RunOnce(ctx context.Context, request jobtask.OneOff, started jobtask.Started) (*mesos.TaskStatus, error)
}

// jobLookup asks the job scheduler for a job's tasks. Unlike the master, the scheduler remembers old tasks and knows their indexes.
type jobLookup struct {
	cmd           *cobra.Command
	options       *Options
	address, team string
	// framework is the framework ID of the last task that the scheduler returned.
	framework string
}

func (l *jobLookup) addSchedulerFlag(cmd *cobra.Command, o *Options) {
	l.cmd, l.options = cmd, o
	cmd.Flags().StringVar(&l.address, "scheduler", "", "`ADDRESS` of the job scheduler, as for 'mezzo job' (env MEZZO_SCHEDULER)")
}

func (l *jobLookup) addFlags(cmd *cobra.Command, o *Options) {
	l.addInstanceFlags(cmd, o)
	cmd.Flags().BoolP("previous", "p", false, "use the job's previous instance, such as the one that has crashed")
}

// addInstanceFlags adds the flags that choose among a job's running tasks.
func (l *jobLookup) addInstanceFlags(cmd *cobra.Command, o *Options) {
	l.addSchedulerFlag(cmd, o)
	f := cmd.Flags()
	f.Uint("index", 0, "use the job's instance with this `NUMBER`, such as one index of an array")
	f.String("task", "", "use the task with this `NAME` if an instance has several, instead of the main task")
	f.StringVar(&l.team, "team", "", "`NAME` of the job's team, if you have several (env MEZZO_TEAM)")
}

// query returns the query for the tasks of ref that the flags choose. ref names a job, a group, an instance, or a task of an instance.
func (l *jobLookup) query(ref string) jobtask.Query {
	f := l.cmd.Flags()
	q := jobtask.Query{Name: ref, Index: jobtask.AnyIndex}
	q.All, _ = f.GetBool("all") // not every command has all of these flags
	q.Previous, _ = f.GetBool("previous")
	q.Task, _ = f.GetString("task")
	if index, _ := f.GetUint("index"); f.Changed("index") {
		q.Index = int(min(index, math.MaxInt))
	}
	return q
}

// needsScheduler reports whether the flags choose a task in a way that only the job scheduler understands.
func (l *jobLookup) needsScheduler() bool {
	return l.team != "" || l.query("") != jobtask.Query{Index: jobtask.AnyIndex}
}

// scheduler returns the job scheduler that the flags select.
func (l *jobLookup) scheduler() (JobScheduler, error) {
	return l.options.Jobs(l.address, l.team)
}

// each passes the tasks that match a query to handle.
func (l *jobLookup) each(ctx context.Context, q jobtask.Query, handle func(jobtask.Task) error) error {
	scheduler, err := l.scheduler()
	if err != nil {
		return err
	}
	return scheduler.Tasks(ctx, q, func(t jobtask.Task) error {
		l.framework = t.Framework
		return handle(t)
	})
}

// errOnlyJob is the error for users who may see a job but not its tasks, such as a team's deployers.
var errOnlyJob = errors.New("you may see this job, but you don't have the right to see its tasks and their files; " +
	"a deployer may read only the output of the versions that it has made, and a deny rule of the site can hide even that; " +
	"unless one does, an administrator can list you as one of the team's viewers, in teams.hcl if the team comes from there")

// hidesTasks reports whether the master hides the scheduler's tasks from the user. It's false until the scheduler has returned a task.
func (l *jobLookup) hidesTasks(ctx context.Context, c *client.Client) bool {
	if l.framework == "" {
		return false
	}
	_, err := c.FindFramework(ctx, l.framework)
	return errors.Is(err, client.ErrNotFound)
}

// explain replaces a "not found" error with errOnlyJob if the real cause is a missing permission. Masters and agents hide that cause.
func (l *jobLookup) explain(ctx context.Context, c *client.Client, err error) error {
	if (leader.IsStatus(err, http.StatusNotFound) || errors.Is(err, client.ErrNotFound)) && l.hidesTasks(ctx, c) {
		return errOnlyJob
	}
	return err
}

type foundTask struct {
	// task is incomplete if it comes from the scheduler: it has only IDs and a state, which is TASK_RUNNING or TASK_FINISHED.
	task    *mesos.Task
	sandbox *client.Sandbox
	// among counts the master's tasks that have the requested name. It's 0 if the task comes from the scheduler.
	among int
}

func fromScheduler(c *client.Client, t jobtask.Task) foundTask {
	task := &mesos.Task{
		TaskId: &mesos.TaskID{Value: &t.ID}, FrameworkId: &mesos.FrameworkID{Value: &t.Framework}, AgentId: &mesos.AgentID{Value: &t.Agent},
		State: mesos.TaskState_TASK_RUNNING.Enum(),
	}
	if t.Ended {
		task.State = mesos.TaskState_TASK_FINISHED.Enum()
	}
	if t.Executor == "" {
		return foundTask{task: task, sandbox: c.Sandbox(task)}
	}
	task.ExecutorId = &mesos.ExecutorID{Value: &t.Executor}
	return foundTask{task: task, sandbox: c.GroupSandbox(task)}
}

// find returns the task that ref names. It asks the master first, unless the flags need the scheduler.
func (l *jobLookup) find(ctx context.Context, c *client.Client, ref, framework string) (foundTask, error) {
	if l.needsScheduler() {
		return l.ask(ctx, c, ref)
	}
	task, among, err := c.FindNewestTask(ctx, ref, framework)
	if framework == "" && schedulerKnowsBetter(ctx, c, ref, task, err) {
		// If the lookup fails, fall back to the master's answer, because ref might not be a job, or there might be no scheduler.
		found, err := l.ask(ctx, c, ref)
		if err == nil && (!c.ByID || found.task.GetTaskId().GetValue() == ref) || errors.Is(err, errGroup) {
			return found, err
		}
	}
	return foundTask{task, c.Sandbox(task), among}, err
}

// errGroup means that a name stands for several jobs: a group's jobs, or the dispatches of a parameterized job.
var errGroup = errors.New("is a group; name one of its jobs")

func (l *jobLookup) ask(ctx context.Context, c *client.Client, ref string) (found foundTask, err error) {
	err = l.each(ctx, l.query(ref), func(t jobtask.Task) error {
		if t.Label != "" {
			return UsageError{fmt.Errorf("%s %w", ref, errGroup)}
		}
		found = fromScheduler(c, t)
		return nil
	})
	return found, err
}

// schedulerKnowsBetter reports whether the master may have returned the wrong task for ref, or missed it. The master doesn't know which
// task of an instance is the main one. And once the master has forgotten a job, ref can match the start of another job's task IDs.
func schedulerKnowsBetter(ctx context.Context, c *client.Client, ref string, task *mesos.Task, err error) bool {
	if errors.As(err, new(client.AmbiguousError)) { // if ref matches a task exactly, keep the error rather than guess which team is meant
		tasks, err := c.Tasks(ctx)
		return err == nil && !slices.ContainsFunc(tasks.All(), func(t *mesos.Task) bool {
			return t.GetName() == client.TaskName(ref) || t.GetTaskId().GetValue() == ref
		})
	}
	if err != nil {
		return errors.Is(err, client.ErrNotFound)
	}
	job, _ := jobOf(task)
	return job != "" && task.GetTaskId().GetValue() != ref && (task.GetExecutorId() != nil || !namesJob(ref, job))
}

func namesJob(ref, job string) bool { return job != "" && client.TaskName(ref) == client.TaskName(job) }

// jobOf returns the job name and team name from a task's labels. Both names are empty unless the job scheduler launched the task.
func jobOf(task *mesos.Task) (job, team string) {
	for _, l := range task.GetLabels().GetLabels() {
		switch l.GetKey() {
		case "mezzo.job":
			job = l.GetValue()
		case "mezzo.team":
			team = l.GetValue()
		}
	}
	return job, team
}

func (l *jobLookup) checkFlags(framework string) error {
	if framework != "" && l.needsScheduler() {
		return UsageError{errors.New("--framework doesn't go with the flags for jobs; choose a job's team with --team")}
	}
	return nil
}
