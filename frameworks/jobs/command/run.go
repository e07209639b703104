package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// settings has the values of variables.
type settings struct{ hclfile.Inputs }

func (s *settings) addFlag(c *cobra.Command) *cobra.Command {
	c.Flags().Func("set", "give a variable a value, as `NAME=VALUE`; can be repeated", s.Set)
	return c
}

// addFileFlags is for the user's own files, which unlike packages can take values from the environment.
func (s *settings) addFileFlags(c *cobra.Command) *cobra.Command {
	s.Environment = true
	s.AddFlags(c.Flags())
	return s.addFlag(c)
}

// deployment has the flags that run and plan share.
type deployment struct {
	source

	removeOrphans bool
	buildAll      bool
	pull          bool
}

func (a *app) newDeployment() *deployment {
	return &deployment{source: source{app: a, deniesLimits: a.deniesLimits}}
}

func (d *deployment) addFlags(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&d.removeOrphans, "remove-orphans", false, "stop the jobs in the file's group that the file doesn't have")
	c.Flags().BoolVar(&d.buildAll, "build", false,
		"also build the images that could be pulled or kept: those of services with both build and image")
	addPullFlag(c, &d.pull)
	return d.source.addFlags(c)
}

// prepare reads some files, and returns the request that makes the cluster match them.
func (a *app) prepare(ctx context.Context, d *deployment, paths []string) (*loaded, job.Submission, error) {
	l, err := d.load(ctx, paths)
	if err != nil {
		return nil, job.Submission{}, err
	}
	s := l.submission()
	s.Pull = d.pull
	if !d.buildAll {
		if err := a.skipNeedlessBuilds(ctx, s.Jobs, d.pull); err != nil {
			return nil, s, err
		}
	}
	a.compareFillings(ctx, l.Dir, s.Jobs)
	switch {
	case d.removeOrphans:
		s.Stop, err = a.orphans(ctx, l)
	case l.Project != nil:
		a.reportOrphans(ctx, l)
	}
	return l, s, err
}

// deniesLimits reports whether the policies would deny some jobs for a memory limit above their request.
func (a *app) deniesLimits(ctx context.Context, l *loaded) bool {
	return len(a.deniedJobs(ctx, l, "limit for mem")) > 0
}

// deniedJobs returns the jobs that the policies would deny for a reason that contains some words.
func (a *app) deniedJobs(ctx context.Context, l *loaded, words string) (names []string) {
	s := l.submission()
	s.Jobs = slices.Clone(s.Jobs)
	for n := range s.Jobs {
		s.Jobs[n].Task.Uploads, s.Jobs[n].Task.Build = nil, nil // they haven't been packed or built yet
		s.Jobs[n].Task.ForcePull = false                        // a lookup would only take time
	}
	var plans []job.Plan
	if a.client.Post(ctx, "/v1/plan", s, &plans) != nil { // the real request reports the same
		return nil
	}
	for _, p := range plans {
		if slices.ContainsFunc(p.Denied, func(reason string) bool { return strings.Contains(reason, words) }) {
			names = append(names, p.Job)
		}
	}
	return names
}

func (a *app) newRun() *cobra.Command {
	var force bool
	d := a.newDeployment()
	c := command("run FILE...", "Start or update the jobs in a file",
		"mezzo job run web.hcl\nmezzo job run web.hcl --set count=5 --detach\nmezzo job run compose.yaml compose.prod.yaml --project-name shop",
		func(ctx context.Context, args []string) error {
			l, s, err := a.prepare(ctx, d, args)
			if err != nil {
				return err
			}
			if err := a.sendFiles(ctx, l, s.Jobs); err != nil {
				return err
			}
			if err := a.guardOthersRuns(ctx, s, force); err != nil {
				return err
			}
			s.Force = force
			if err := a.release(ctx, l.Dir, s); err != nil {
				return err
			}
			a.printPorts(ctx, l.Jobs)
			if l.Project != nil && a.output != "json" {
				say("To list the project's jobs: mezzo job status %s/\nTo stop them: mezzo job stop %[1]s/", l.Project.Name)
			}
			return nil
		})
	c.Long = c.Short + ". Waits until services are deployed and batch jobs have ended,\nand exits with 1 if one fails. Jobs that haven't changed stay as they are.\n\n" + sourceHelp
	c.Flags().BoolVar(&force, "force", false,
		"go on even if that ends another person's run of a batch job, or loses files that can't be copied into a new volume")
	return a.waiting(d.addFlags(c))
}

func (a *app) newPlan() *cobra.Command {
	d := a.newDeployment()
	c := command("plan FILE...", "Show what run would change, and what wouldn't fit or be allowed", "mezzo job plan web.hcl --set count=500\nmezzo job plan compose.yaml",
		func(ctx context.Context, args []string) error {
			l, s, err := a.prepare(ctx, d, args)
			if err != nil {
				return err
			}
			builds := a.newBuilds(l)
			defer builds.close()
			if err := builds.build(ctx, s.Jobs); err != nil {
				return err
			}
			if err := a.digestUploads(ctx, l.Dir, s.Jobs); err != nil {
				return err
			}
			return a.plan(ctx, s)
		})
	c.Long = c.Short + ". Changes nothing. Exits with 1\nif something wouldn't fit, or if the policies would deny a job or its tasks. It doesn't consider quotas.\n\n" + sourceHelp
	return d.addFlags(c)
}

func (a *app) plan(ctx context.Context, s job.Submission) error {
	var plans []job.Plan
	if err := a.client.Post(ctx, "/v1/plan", s, &plans); err != nil {
		return err
	}
	err := a.show(plans, func() {
		printPlans(plans)
		for _, name := range s.Stop {
			say("%s: stops, because the file doesn't have it", name)
		}
	})
	if slices.ContainsFunc(plans, func(p job.Plan) bool { return len(p.Denied) > 0 }) {
		return errors.New("the policies don't allow everything")
	}
	if slices.ContainsFunc(plans, func(p job.Plan) bool { return p.Problem != "" }) {
		return errors.New("not everything fits; if you run it, the rest waits for room")
	}
	return err
}

func printPlans(plans []job.Plan) {
	for _, p := range plans {
		if len(p.Denied) > 0 && p.Version+p.Start == 0 { // a job that the caller may not view has no details
			say("%s:", p.Job)
		} else {
			printPlan(p)
		}
		for _, reason := range p.Denied {
			say("  denied: %s", reason)
		}
	}
}

func printPlan(p job.Plan) {
	title := fmt.Sprintf("changes version %d", p.Version)
	if p.Version == 0 {
		title = "new job"
	} else if len(p.Changes) == 0 {
		title = "no changes"
	}
	say("%s: %s", p.Job, title)
	for _, change := range p.Changes {
		say("  %s", change)
	}
	if len(p.Networks) > 0 {
		say("  network: %s", strings.Join(p.Networks, ", "))
	}
	say("  instances: start %d, replace %d, keep %d, stop %d", p.Start, p.Replace, p.Keep, p.Stop)
	for _, note := range p.Notes {
		say("  note: %s", note)
	}
	if p.Problem != "" {
		say("  %s", p.Problem)
	}
}
