package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func newLogs(o *Options) *cobra.Command {
	var framework, file string
	follow, stderr := false, false
	cmd := &cobra.Command{
		Use: "logs TASK", Short: "Print a task's output", GroupID: "work", Args: Args(cobra.ExactArgs(1)),
		Long: `Prints a task's standard output, or another file in its sandbox. The agent keeps the sandbox for a while after the task has
ended. With -f it prints new output until the task ends, even if the agent or the master restarts in between.

TASK is a name, an ID, or the beginning of an ID. If several tasks have the name, as those of a job do, it means the newest
running one, or else the newest that has ended. On a terminal, control sequences other than colors are shown as text.`,
		Example: "  mezzo logs web\n  mezzo logs -f web\n  mezzo logs --stderr web\n  mezzo logs --file data/report.txt web",
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			ctx := cmd.Context()
			task, among, err := c.FindNewestTask(ctx, a[0], framework)
			if err != nil {
				return err
			}
			if stderr {
				file = "stderr"
			}
			sandbox := c.Sandbox(task)
			out, flush := escaped(cmd.OutOrStdout())
			defer func() { err = errors.Join(err, flush()) }()
			if !follow {
				err = sandbox.CopyAll(ctx, out, file)
				sayWhich(cmd, task, among) // last, or it would scroll away
				return err
			}
			endProgress(cmd)
			sayWhich(cmd, task, among)
			err = sandbox.Follow(ctx, out, file, ended(ctx, c, task), func(err error) {
				fmt.Fprintln(cmd.ErrOrStderr(), "mezzo: output interrupted; waiting for the agent:", escapeLines(err.Error()))
			})
			if errors.Is(err, context.Canceled) {
				return nil // Ctrl-C ends the output
			}
			return err
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "print new output until the task ends")
	f.BoolVar(&stderr, "stderr", false, "print standard error instead of standard output")
	f.StringVar(&file, "file", "stdout", "`FILE` in the sandbox to print")
	f.StringVar(&framework, "framework", "", "`NAME` or ID of the task's framework, if several frameworks have a task with that name")
	return cmd
}

// ended returns a channel that is closed when the task has ended or the master has forgotten it.
func ended(ctx context.Context, c *client.Client, task *mesos.Task) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = c.AwaitEnd(ctx, task, nil)
	}()
	return done
}
