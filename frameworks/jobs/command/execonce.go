package command

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const execOnceHelp = `. The new container has the job's
image, variables, secrets, network and volumes, but no ports, routes, checks or sidecars. COMMAND
replaces the image's CMD, and gets no input. While a service runs, the volumes that only it may
write to are read-only.

Exits with the command's code, or with 125 if it couldn't run to its end. Ctrl-C stops the command.`

func (a *app) newExecOnce() *cobra.Command {
	c := command("exec-once JOB COMMAND...", "Run a command once, in a new container like a job's",
		"mezzo job exec-once shop/web -- ./manage.py migrate", func(ctx context.Context, args []string) error {
			spec, err := a.oneOffFor(ctx, args[0], args[1:])
			if err != nil {
				return exitError{exitNotRun, err}
			}
			warnOfInput()
			return execOnce(ctx, oneOff{app: a, spec: spec})
		})
	c.Long = c.Short + execOnceHelp
	return c
}

func execOnce(ctx context.Context, o oneOff) error {
	if err := o.start(ctx); err != nil {
		return exitError{exitNotRun, err}
	}
	switch code := o.app.cluster().Follow(ctx, o.finish); {
	case ctx.Err() != nil:
		return interruptedError("the command was stopped")
	case code != 0:
		return exitError{code: code}
	}
	return nil
}

// warnOfInput warns that stdin is ignored. Otherwise, a command such as `psql <dump.sql` would seem to succeed.
func warnOfInput() {
	if in, err := os.Stdin.Stat(); err == nil && (in.Mode()&os.ModeNamedPipe != 0 || in.Mode().IsRegular() && in.Size() > 0) {
		warn("warning: the command gets no input; to send it some, use `mezzo exec -i`")
	}
}

func (a *app) oneOffFor(ctx context.Context, name string, command []string) (job.Spec, error) {
	var refusals map[string]string
	s, statusErr := a.statusOf(ctx, name)
	all, historyErr := a.history(ctx, name)
	if err := cmp.Or(statusErr, historyErr, a.client.Get(ctx, "/v1/refusals/"+url.PathEscape(name), &refusals)); err != nil {
		return job.Spec{}, err
	}
	if why := refusals["stop"]; why != "" {
		return job.Spec{}, fmt.Errorf("a one-off command needs the right to stop jobs: %s", why)
	}
	v := all[len(all)-1].Version
	if n := slices.IndexFunc(all, func(r api.Revision) bool { return r.Number == s.Released }); n >= 0 {
		v = all[n].Version
	}
	running := len(s.Instances) > 0 || s.Type != job.Batch && s.Wanted > 0
	spec, readOnly := v.OneOff(job.OneOffPrefix(v.Spec.Name)+strings.ToLower(rand.Text()[:6]), command, running)
	for _, path := range readOnly {
		warn("note: %s is read-only, because the running job is its only writer; to write to it, use `mezzo exec`", path)
	}
	return spec, nil
}
