package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const attachHelp = `Connects to a running task: prints its output from now on, and exits with its exit code. If the task has a terminal
or was started with 'mezzo run -i', it also gets your input. Many clients can watch, but only one can type.

To leave the task running, type Ctrl-P Ctrl-Q in a terminal, and Ctrl-C otherwise.`

func newAttach(o *Options) *cobra.Command {
	con := console{keepOpen: true}
	framework, watch := "", false
	cmd := &cobra.Command{
		Use: "attach TASK", Short: "Connect to a task's input and output", GroupID: "work", Long: attachHelp,
		Example: "  mezzo attach shell\n  mezzo attach --no-stdin shell", Args: Args(cobra.ExactArgs(1)),
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
			ctx := cmd.Context()
			task, among, err := c.FindNewestTask(ctx, a[0], framework)
			if err != nil {
				return err
			}
			sayWhich(cmd, task, among)
			con.tty = task.GetContainer().GetTtyInfo() != nil
			con.interactive = !watch && (con.tty || stdin.Wanted(task.GetLabels()))
			if err := con.open(); err != nil {
				return err
			}
			box, err := c.Container(task)
			if err == nil {
				con.greet(task.GetTaskId().GetValue())
				err = con.attach(ctx, box, box.Attach)
			}
			switch {
			case errors.Is(err, errDetached):
				fmt.Fprintln(con.err, "\nmezzo: detached; the task keeps running")
				return nil
			case leader.IsStatus(err, http.StatusConflict):
				return con.exit(0, fmt.Errorf("%w; to only watch, pass --no-stdin", err))
			case err != nil:
				return con.exit(0, err)
			}
			return con.exit(box.Wait(ctx))
		}),
	}
	con.addDetachFlag(cmd.Flags())
	cmd.Flags().BoolVar(&watch, "no-stdin", false, "only watch the output")
	cmd.Flags().StringVar(&framework, "framework", "", frameworkFlagHelp)
	return cmd
}

// greet tells a person at a terminal why the screen may stay empty, and how to leave.
func (c *console) greet(task string) {
	if !term.IsTerminal(os.Stderr.Fd()) {
		return
	}
	hint := "only new output is shown; ctrl-c detaches"
	if c.raw() {
		hint = "press Enter if you see no prompt"
		if c.detachKeys != "" {
			hint += "; " + c.detachKeys + " detaches"
		}
	}
	fmt.Fprintf(c.err, "mezzo: attaching to %s; %s\n", Escape(task), hint)
}

// attach connects to a task until that ends. A person at a terminal is connected again when the agent is back. For a pipe, a broken
// connection is an error, because bytes may be missing.
func (c *console) attach(ctx context.Context, box *client.Container, start func(context.Context) (*client.Process, error)) error {
	const pause, patience = 200 * time.Millisecond, 5 * time.Minute
	var lost time.Time
	err := c.connect(ctx, start)
	for c.raw() && leader.IsAway(err) && ctx.Err() == nil {
		if lost.IsZero() {
			lost = time.Now()
			fmt.Fprintln(c.err, "\nmezzo: connection lost; waiting for the agent")
		}
		if time.Since(lost) > patience || backoff.Sleep(ctx, pause) != nil {
			break
		}
		err = c.connect(ctx, func(ctx context.Context) (*client.Process, error) {
			p, err := box.Attach(ctx)
			if err == nil {
				lost = time.Time{}
				fmt.Fprintln(c.err, "mezzo: connected again; `mezzo logs` has the output that you missed")
			}
			return p, err
		})
		if leader.IsStatus(err, http.StatusNotFound) {
			return nil // the task has ended in the meantime
		}
	}
	return err
}
