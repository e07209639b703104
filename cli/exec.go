package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const execHelp = `Runs a command inside a running task, with the task's files, network, environment, user and limits. The command ends
when mezzo exec ends, and when the agent restarts. If several tasks have the name TASK, as those of a job do, the
newest running one is used, unless --index chooses one.

With -it, it has a terminal like a local one. Otherwise, the first Ctrl-C is passed on to the command, and the second
one kills it.

Exit codes: the command's own; 128 plus the signal number if a signal ended it; 1 if the program is missing or
isn't executable; 125 if the task can't be entered, or if the connection was lost; 130 after the detach keys, which kill the command.`

const frameworkFlagHelp = "`NAME` or ID of the task's framework, if several frameworks have a task with that name"

// execFlags are the flags of 'mezzo exec'.
type execFlags struct {
	console
	framework, user string
	env             []string
	jobs            jobLookup
}

func newExec(o *Options) *cobra.Command {
	var f execFlags
	cmd := &cobra.Command{
		Use: "exec [flags] TASK -- COMMAND [ARGUMENT...]", Short: "Run a command inside a task", GroupID: "work", Long: execHelp,
		Example: "  mezzo exec -it web -- sh\n  mezzo exec --index 2 web -- cat /etc/hosts\n  mezzo exec -i db -- psql <dump.sql",
		Args:    Args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, a []string) error {
			command, err := f.command(a[1:])
			if err = cmp.Or(err, f.jobs.checkFlags(f.framework)); err != nil {
				return err
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			box, err := f.find(cmd, c, a[0])
			if err != nil {
				return f.exit(0, err)
			}
			return f.exit(f.run(cmd.Context(), box, command))
		},
	}
	f.addFlags(cmd.Flags())
	cmd.Flag("detach-keys").Usage = "`KEYS` that disconnect and kill the command; empty for none"
	cmd.Flags().StringVar(&f.user, "user", "", "`USER` to run as (default: the task's)")
	cmd.Flags().StringArrayVarP(&f.env, "env", "e", nil, "set an environment variable, `NAME=VALUE` (repeatable)")
	cmd.Flags().StringVar(&f.framework, "framework", "", frameworkFlagHelp)
	f.jobs.addInstanceFlags(cmd, o)
	return cmd
}

// find returns the container of the task that ref and the flags choose.
func (f *execFlags) find(cmd *cobra.Command, c *client.Client, ref string) (*client.Container, error) {
	if !f.jobs.needsScheduler() {
		return findContainer(cmd, c, ref, f.framework)
	}
	found, err := f.jobs.ask(cmd.Context(), c, ref)
	if err != nil {
		return nil, err
	}
	box, err := findContainer(cmd, c, found.task.GetTaskId().GetValue(), found.task.GetFrameworkId().GetValue())
	return box, f.jobs.explain(cmd.Context(), c, err)
}

func (f *execFlags) command(arguments []string) (client.Command, error) {
	command := client.Command{Arguments: arguments, User: f.user, Environment: map[string]string{}, NoInput: !f.interactive && !f.tty}
	if f.tty {
		command.Terminal, command.Environment["TERM"] = new(terminalSize()), terminalType()
	}
	for _, text := range f.env {
		name, value, err := keyValue("env", text)
		if err != nil {
			return command, UsageError{err}
		}
		command.Environment[name] = value
	}
	return command, f.open()
}

// run runs the command and returns its exit code. ctx ends with the first signal, which is the command's to handle.
func (f *execFlags) run(ctx context.Context, box *client.Container, command client.Command) (int, error) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, interrupts()...)
	defer signal.Stop(signals)
	session, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	started := context.AfterFunc(ctx, cancel)
	var p *client.Process
	err := f.connect(session, func(ctx context.Context) (_ *client.Process, err error) {
		if p, err = box.Exec(ctx, command); err == nil && !f.raw() && started() {
			go forwardSignal(ctx, signals, p, cancel)
		}
		return p, err
	})
	if err != nil {
		return 0, err
	}
	return p.Wait(session)
}

// forwardSignal passes the first signal on to the command, and calls kill after the second.
func forwardSignal(ctx context.Context, signals <-chan os.Signal, p *client.Process, kill func()) {
	for range 2 {
		select {
		case s := <-signals:
			number, _ := s.(syscall.Signal)
			go func() { _ = p.Signal(ctx, number) }() // the command may have ended
		case <-ctx.Done():
			return
		}
	}
	kill()
}

// exit returns the error that makes the program exit as the remote command did.
func (c *console) exit(code int, err error) error {
	switch {
	case errors.Is(err, errDetached):
		fmt.Fprintln(c.err, "\nmezzo: detached, which kills the command; the task keeps running")
		return ExitError(exitInterrupted)
	case errors.Is(err, context.Canceled):
		return ExitError(exitInterrupted)
	case errors.Is(err, syscall.EPIPE) && !leader.IsAway(err):
		return ExitError(exitNotRead)
	case err != nil:
		fmt.Fprintln(c.err, "mezzo:", escapeLines(err.Error()))
		return ExitError(exitNotRun)
	case code != 0:
		return ExitError(code)
	}
	return nil
}
