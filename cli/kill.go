package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// killFlags are the flags of `mezzo kill`.
type killFlags struct {
	framework      string
	grace, timeout time.Duration
	noWait         bool
}

// killedTask is a task in the output of `mezzo kill -o json`.
type killedTask struct {
	ID        string `json:"id"`
	Name      string `json:"name"`
	Framework string `json:"framework"`
	State     string `json:"state"`
	Message   string `json:"message,omitempty"`

	text string
}

func newKill(o *Options) *cobra.Command {
	var f killFlags
	cmd := &cobra.Command{
		Use: "kill TASK...", Short: "Kill tasks", GroupID: "work", Args: Args(cobra.MinimumNArgs(1)),
		Long: `Kills tasks of any framework and waits until they have ended. A task gets SIGTERM, and SIGKILL after its grace period.
Its framework learns who killed it, and may start a replacement.

TASK is a name, an ID, or the beginning of an ID. If an argument matches several tasks, nothing is
killed.

A task can be left over on an agent after its framework is gone. "mezzo ps --orphans" lists such tasks.
To kill one, pass its full ID, and set --framework to its framework's full ID.`,
		Example: "  mezzo kill web\n  mezzo kill web-1 web-2 --grace 0s        # SIGKILL at once\n  mezzo kill --no-wait run-3f2a9c41",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, names []string) error {
			var grace *time.Duration
			if cmd.Flags().Changed("grace") {
				if f.grace < 0 {
					return UsageError{errors.New("--grace cannot be negative")}
				}
				grace = &f.grace
			}
			return f.kill(cmd, o, c, names, grace)
		}),
	}
	fl := cmd.Flags()
	fl.StringVar(&f.framework, "framework", "", "`NAME` or ID of the tasks' framework, if several frameworks have tasks with that name")
	fl.DurationVar(&f.grace, "grace", 0, "time between SIGTERM and SIGKILL (default: the task's own)")
	fl.BoolVar(&f.noWait, "no-wait", false, "don't wait until the tasks have ended")
	fl.DurationVar(&f.timeout, "timeout", 5*time.Minute, "give up waiting after this long")
	return cmd
}

func (f *killFlags) kill(cmd *cobra.Command, o *Options, c *client.Client, names []string, grace *time.Duration) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), f.timeout)
	defer cancel()
	// Look up all names first, so that a typo in one kills nothing.
	var tasks []*mesos.Task
	for _, name := range names {
		t, err := c.FindTask(ctx, name, f.framework)
		if errors.Is(err, client.ErrNotFound) && f.framework != "" && len(names) == 1 {
			t := &mesos.Task{TaskId: &mesos.TaskID{Value: &name}, FrameworkId: &mesos.FrameworkID{Value: &f.framework}}
			return killOrphan(ctx, cmd, c, t, grace, err)
		}
		if err != nil {
			return err
		}
		tasks = append(tasks, t)
	}
	var failures []error
	asked := tasks[:0]
	for _, t := range tasks {
		if err := c.Kill(ctx, t, grace); err != nil {
			failures = append(failures, fmt.Errorf("kill %s: %w", taskText(t), err))
			continue
		}
		asked = append(asked, t)
	}
	ended := []killedTask{}
	for _, t := range asked {
		if !f.noWait {
			now, err := c.AwaitEnd(ctx, t, func() { _ = c.Kill(ctx, t, grace) })
			if errors.Is(err, context.DeadlineExceeded) {
				err = fmt.Errorf("still running after %s", f.timeout)
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("wait for %s: %w", taskText(t), err))
				continue
			}
			t = now
		}
		k := killedOf(t)
		ended = append(ended, k)
		if o.Output != "json" {
			fmt.Fprintln(cmd.OutOrStdout(), Escape(k.String()))
		}
	}
	if o.Output == "json" {
		failures = append(failures, cmdline.PrintJSON(cmd.OutOrStdout(), ended))
	}
	return errors.Join(failures...)
}

// killOrphan kills a task that belongs to no framework, and doesn't wait for its end. If there is no such task, it returns
// notFound.
func killOrphan(ctx context.Context, cmd *cobra.Command, c *client.Client, t *mesos.Task, grace *time.Duration, notFound error) error {
	err := c.Kill(ctx, t, grace)
	if leader.IsStatus(err, http.StatusNotFound) {
		return notFound
	}
	if err != nil {
		return fmt.Errorf("kill %s: %w", taskText(t), err)
	}
	fmt.Fprintln(cmd.OutOrStdout(), Escape(taskText(t)+" is being killed"))
	return nil
}

// taskText names a task by its ID, and by its name if that is different.
func taskText(t *mesos.Task) string {
	id, name := t.GetTaskId().GetValue(), t.GetName()
	if name == "" || name == id {
		return "task " + id
	}
	return fmt.Sprintf("task %s (%s)", id, name)
}

func killedOf(t *mesos.Task) killedTask {
	p := psOf(t)
	return killedTask{ID: p.ID, Name: p.Name, Framework: p.Framework, State: p.State, Message: p.Message, text: taskText(t)}
}

// String describes how the task ended, or that it hasn't yet.
func (k killedTask) String() string {
	switch {
	case !framework.IsTerminal(mesos.TaskState(mesos.TaskState_value[k.State])):
		return k.text + " is being killed"
	case k.State == mesos.TaskState_TASK_KILLED.String():
		return k.text + " was killed"
	}
	return fmt.Sprintf("%s ended as %s: %s", k.text, strings.TrimPrefix(k.State, "TASK_"), k.Message)
}
