package cli

import (
	"context"
	"errors"
	"io"
	"os/signal"
	"sync"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// TaskAccess reaches tasks through the master, for the commands for jobs. They can't import the master's client.
type TaskAccess struct{ client *client.Client }

// NewTaskAccess returns a TaskAccess that uses a connection to the masters.
func NewTaskAccess(masters *leader.Client) TaskAccess {
	return TaskAccess{&client.Client{Client: masters, ByID: true}}
}

// Forward does what `mezzo forward` does for one port, until ctx ends. It returns the local address once it listens.
func (a TaskAccess) Forward(ctx context.Context, t jobtask.Task, port string) (address string, err error) {
	f := &forwarding{client: a.client, ref: t.ID, owner: t.Framework}
	f.cmd = &cobra.Command{}
	f.cmd.SetErr(io.Discard) // the caller sees failed connections itself
	ports := []*forwardedPort{{local: "0", remote: port}}
	ctx, end := context.WithCancelCause(ctx)
	if err := f.open(ctx, ports); err != nil {
		end(nil)
		return "", err
	}
	f.serve(ctx, ports, new(sync.WaitGroup), end)
	return ports[0].listeners[0].Addr().String(), nil
}

// Exec does what `mezzo exec` does, and returns its exit code. It writes errors to the command's Err.
func (a TaskAccess) Exec(ctx context.Context, t jobtask.Task, c jobtask.Command) (code int) {
	ctx, stop := signal.NotifyContext(ctx, interrupts()...)
	defer stop()
	var f execFlags
	f.interactive, f.tty = c.Terminal || c.In != nil, c.Terminal
	command, _ := f.command(c.Arguments) // only flags can be invalid
	if !c.Terminal {
		f.in, f.out, f.err = c.In, c.Out, c.Err
	}
	box, _, _, err := a.client.FindNewestContainer(ctx, t.ID, t.Framework)
	if err == nil {
		code, err = f.run(ctx, box, command)
	}
	exit, _ := errors.AsType[ExitError](f.exit(code, err))
	return int(exit)
}
