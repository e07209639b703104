package command

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/url"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// newRunOnce returns the hidden command that `mezzo run` calls to run its task as a job.
func newRunOnce(a *app) (c *cobra.Command) {
	o := oneOff{app: a}
	c = command(jobtask.RunCommand+" JSON", "Run a one-off job for another command", "", func(ctx context.Context, args []string) error {
		if !signal.Ignored(syscall.SIGHUP) { // under nohup, SIGHUP must stay ignored
			ctx, _ = signal.NotifyContext(ctx, syscall.SIGHUP)
		}
		if err := cmp.Or(json.Unmarshal([]byte(args[0]), &o.spec), o.spec.Normalize()); err != nil {
			return exitError{exitNotRun, err}
		}
		if err := a.sendUploads(ctx, ".", []job.Spec{o.spec}); err != nil {
			return exitError{exitNotRun, err}
		}
		o.login = loginFlags(c, a.login)
		if !o.quiet {
			o.started = o.announce
		}
		go o.renewLease(ctx)
		return o.run(ctx)
	})
	c.Hidden = true
	c.Flags().BoolVar(&o.quiet, "quiet", false, "print only the command's output, and errors")
	return c
}

func (o oneOff) announce(i *job.Instance) {
	warn("mezzo: task %s runs on %s", i.ID, i.Host)
	for n, p := range i.Ports {
		own := cmp.Or(o.spec.Task.Ports[n].To, p.Number)
		warn("mezzo: port %d/%s is at %s", own, p.Protocol, net.JoinHostPort(i.Host, strconv.Itoa(p.Number)))
	}
}

// renewLease renews the job's lease until ctx ends. It ignores errors: if the lease expires, the job fails with a message that says so.
func (o oneOff) renewLease(ctx context.Context) {
	for backoff.Sleep(ctx, job.LeaseTime/6) == nil {
		_ = o.app.client.Post(ctx, "/v1/lease/"+url.PathEscape(o.spec.Name), nil, new(bool))
	}
}
