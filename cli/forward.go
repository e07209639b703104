package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const forwardHelp = `Opens TCP ports on this machine's loopback addresses, and carries each connection through the master to a job or
a task. The image needs no program for that, and the server may listen only on its container's loopback address.

PORT is the number that the server listens on, or the name of one of the job's ports. LOCAL is the number on this
machine: by default the same, or any free one if it's 0.

It runs until you press Ctrl-C. If the instance ends, its connections end too, and new ones go to the job's next
instance. You need the same rights as for mezzo exec.`

type forwarding struct {
	jobLookup
	owner          string
	untilInputEnds bool

	client *client.Client
	ref    string
	// last is the task that find returned most recently. It needs no lock, because the Forwarder never calls find concurrently.
	last *mesos.Task
}

func newForward(o *Options) *cobra.Command {
	var f forwarding
	cmd := &cobra.Command{
		Use: "forward [flags] JOB|TASK [LOCAL:]PORT...", Short: "Open a task's ports on this machine", GroupID: "work", Long: forwardHelp,
		Example: "  mezzo forward shop/db 5432\n  mezzo forward web 8080:80 9090\n  mezzo forward ray/head dashboard",
		Args:    Args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, a []string) error {
			ports, err := parseForwardedPorts(a[1:])
			if err = errors.Join(err, f.checkFlags(f.owner)); err != nil {
				return UsageError{err}
			}
			if f.client, err = o.Client(); err != nil {
				return err
			}
			defer f.client.Close()
			f.ref = a[0]
			return f.run(cmd.Context(), ports)
		},
	}
	f.addSchedulerFlag(cmd, o)
	flags := cmd.Flags()
	flags.Uint("index", 0, "use the job's instance with this `NUMBER`")
	flags.StringVar(&f.team, "team", "", "`NAME` of the job's team, if you have several")
	flags.StringVar(&f.owner, "framework", "", frameworkFlagHelp)
	flags.BoolVar(&f.untilInputEnds, "until-input-ends", false, "end when standard input does, as when the program that has started this one ends")
	return cmd
}

func (f *forwarding) run(ctx context.Context, ports []*forwardedPort) error {
	ctx, end := context.WithCancelCause(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer end(nil)
	if err := f.open(ctx, ports); err != nil {
		return err
	}
	if f.untilInputEnds {
		go func() {
			_, _ = io.Copy(io.Discard, f.cmd.InOrStdin())
			end(nil)
		}()
	}
	f.serve(ctx, ports, &serving, end)
	for _, p := range ports {
		f.announce(p)
	}
	<-ctx.Done()
	if err := context.Cause(ctx); leader.IsStatus(err, http.StatusForbidden) {
		return err
	}
	return nil
}

// serve starts to forward the connections to open ports, until ctx ends. If the policies deny one, it passes the error to end.
func (f *forwarding) serve(ctx context.Context, ports []*forwardedPort, serving *sync.WaitGroup, end func(error)) {
	forwarder := f.client.NewForwarder(f.find)
	for _, p := range ports {
		for _, l := range p.listeners {
			serving.Go(func() {
				accept(ctx, l, func(conn net.Conn) { serving.Go(func() { f.carry(ctx, forwarder, p, conn, end) }) })
			})
		}
	}
}

// open finds the task, checks that the user may reach its ports, and listens for them until ctx ends.
func (f *forwarding) open(ctx context.Context, ports []*forwardedPort) error {
	task, err := f.find(ctx)
	if err != nil {
		return f.explain(ctx, f.client, err)
	}
	box, notRunning := f.client.Container(task)
	if notRunning != nil && task.GetTaskId().GetValue() == f.ref {
		return notRunning // unlike a name, a task ID can't refer to a later task, so there's no point in waiting
	} else if notRunning != nil {
		f.say("%v; connections will fail until %s runs", notRunning, f.ref)
	}
	for _, p := range ports {
		if p.number, err = client.PortOf(task, p.remote); err != nil {
			return err
		}
		if notRunning == nil {
			if err := box.MayConnect(ctx, p.number); err != nil {
				return err
			}
		}
		if err := p.listen(ctx); err != nil {
			return err
		}
	}
	return nil
}

// find returns the task that new connections go to. Once a job is gone, its name could match another job's task, so
// find only accepts tasks with the same name and framework as the first task it found.
func (f *forwarding) find(ctx context.Context) (*mesos.Task, error) {
	ref, owner := f.ref, f.owner
	if f.last != nil {
		owner = f.last.GetFrameworkId().GetValue()
	}
	if f.needsScheduler() {
		found, err := f.ask(ctx, f.client, ref)
		if err != nil {
			return nil, err
		}
		ref, owner = found.task.GetTaskId().GetValue(), found.task.GetFrameworkId().GetValue()
	}
	task, err := f.client.FindReadyTask(ctx, ref, owner)
	switch {
	case err != nil:
		return nil, err
	case f.last == nil:
	case task.GetName() != f.last.GetName():
		return nil, fmt.Errorf("%s has no task any more", f.ref)
	case task.GetTaskId().GetValue() != f.last.GetTaskId().GetValue():
		f.say("new connections go to %s", client.ShellWord(task.GetTaskId().GetValue()))
	}
	f.last = task
	return task, nil
}

func (f *forwarding) announce(p *forwardedPort) {
	address, out := p.listeners[0].Addr().String(), f.cmd.OutOrStdout()
	if f.options.Output == "json" {
		_ = json.NewEncoder(out).Encode(map[string]any{"address": address, "port": p.number})
		return
	}
	fmt.Fprintf(out, "Forwarding %s to port %s of %s\n", address, p.remote, f.ref)
}

// accept passes connections to handle until ctx ends. It continues after errors, such as running out of file descriptors.
func accept(ctx context.Context, l net.Listener, handle func(net.Conn)) {
	for ctx.Err() == nil {
		if conn, err := l.Accept(); err == nil {
			handle(conn)
		} else {
			_ = backoff.Sleep(ctx, 100*time.Millisecond)
		}
	}
}

// carry forwards one connection. If the policies deny the connection, carry passes the error to the end callback.
func (f *forwarding) carry(ctx context.Context, to *client.Forwarder, p *forwardedPort, conn net.Conn, end func(error)) {
	tunnel, err := to.Connect(ctx, p.remote)
	if err == nil {
		_ = tunnel.Relay(ctx, conn) // connection resets are common, and the user's program sees them anyway
		return
	}
	switch refusal, _ := errors.AsType[*leader.StatusError](err); {
	case leader.IsStatus(err, http.StatusForbidden):
		end(err)
	case leader.IsStatus(err, http.StatusConflict):
		f.say("%s: %s; is it ready, and does it listen there?", f.ref, strings.TrimSpace(refusal.Text))
	case ctx.Err() == nil:
		f.say("can't reach port %s of %s: %v", p.remote, f.ref, err)
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // send a reset, so that the client doesn't see an empty response
	}
	_ = conn.Close()
}

func (f *forwarding) say(format string, args ...any) {
	fmt.Fprintln(f.cmd.ErrOrStderr(), "mezzo:", escapeLines(fmt.Sprintf(format, args...)))
}
