package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"path"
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

func newExecOnce(a *app) (c *cobra.Command) {
	c = command("exec-once JOB COMMAND...", "Run a command once, in a new container like a job's",
		"mezzo job exec-once shop/web -- ./manage.py migrate", func(ctx context.Context, args []string) error {
			spec, err := oneOffFor(ctx, a, args[0], args[1:])
			if err != nil {
				return exitError{exitNotRun, err}
			}
			warnOfInput()
			return oneOff{app: a, spec: spec, login: loginFlags(c, a.login)}.run(ctx)
		})
	c.Long = c.Short + execOnceHelp
	return c
}

// warnOfInput warns that stdin is ignored. Otherwise, a command such as `psql <dump.sql` would seem to succeed.
func warnOfInput() {
	if in, err := os.Stdin.Stat(); err == nil && (in.Mode()&os.ModeNamedPipe != 0 || in.Mode().IsRegular() && in.Size() > 0) {
		warn("warning: the command gets no input; to send it some, use `mezzo exec -i`")
	}
}

func oneOffFor(ctx context.Context, a *app, name string, command []string) (job.Spec, error) {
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
	spec := oneOffLike(v, command)
	borrowVolumes(&spec, len(s.Instances) > 0 || s.Type != job.Batch && s.Wanted > 0)
	return spec, nil
}

// oneOffLike returns a batch job that runs a command in a copy of the given version's container. The new job is in the
// same group as the original, so that short host names still resolve.
func oneOffLike(v job.Version, command []string) job.Spec {
	t := v.Spec.Task
	t.Command, t.Args, t.TTY, t.ImageUser = "", command, false, nil
	if t.Image != "" {
		t.ImageUser = new(v.UsesImageUser())
	}
	t.Ports, t.Expose, t.FrontDoor, t.Dispatches = nil, nil, nil, nil
	t.Health, t.Ready, t.Watch, t.ImageHealthCheck, t.ImageReady = nil, nil, nil, nil, nil
	t.Name, t.Containers, t.SharedDir = "", nil, ""
	t.MemberEnv, t.Peers, t.Persistent = nil, nil, nil
	t.PrivateNetworks = job.WithoutAliases(t.PrivateNetworks)
	for n := range t.FileBlocks {
		t.FileBlocks[n].OnChange, t.FileBlocks[n].Signal = "", ""
	}
	group, name := path.Split(v.Spec.Name)
	if len(job.WorkspaceKeys(name)) > 0 { // with the suffix below, the name would look like another person's workspace, and be reserved
		name = "workspace"
	}
	return job.Spec{
		Preview: v.Spec.Preview,
		Name:    fmt.Sprintf("%s%.50s-once-%s", group, name, strings.ToLower(rand.Text()[:6])),
		Type:    job.Batch, Task: t, HostNetwork: v.Spec.HostNetwork, Affinities: v.Spec.Affinities,
		Constraints: slices.DeleteFunc(v.Spec.Constraints, func(c job.Constraint) bool { return c.Is+c.Like+c.Unlike == "" }),
	}
}

// borrowVolumes adapts the volumes that a one-off job copied from the original job. If the original job is running, the
// one-off job mounts exclusive volumes read-only.
func borrowVolumes(s *job.Spec, running bool) {
	t := &s.Task
	for n := range t.Volumes {
		v := &t.Volumes[n]
		v.Backup = nil
		switch {
		case v.Anonymous: // name the volume after the one-off job, so that the scheduler deletes them together
			v.Anonymous, v.Name = false, v.Name+"-"+path.Base(s.Name)
		case running && v.Exclusive():
			warn("note: %s is read-only, because the running job is its only writer; to write to it, use `mezzo exec`", v.Path)
			v.ReadOnly = true
			// The volume already has the files, so drop a folder upload. Keep a single-file upload, because it names the file to mount.
			t.Uploads = slices.DeleteFunc(t.Uploads, func(u job.Upload) bool { return u.Path == v.Path && u.File == "" })
		}
	}
}
