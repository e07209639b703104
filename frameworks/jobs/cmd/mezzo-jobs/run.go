package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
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

func (s *settings) read(path string) ([]job.Spec, error) {
	open := jobfile.Open
	if path == "-" {
		open = func(string) (*jobfile.File, error) { return jobfile.Read("stdin", os.Stdin) }
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return f.JobsWith(s.Inputs)
}

func (a *app) newRun() *cobra.Command {
	values := settings{}
	c := command("run FILE", "Start or update the jobs in a file", "mezzo job run web.hcl\nmezzo job run web.hcl --set count=5 --detach",
		func(ctx context.Context, args []string) error {
			jobs, err := values.read(args[0])
			if err != nil {
				return err
			}
			return a.submit(ctx, job.Submission{Jobs: jobs})
		})
	c.Long = c.Short + ". Waits until services are deployed and batch jobs have ended,\nand exits with 1 if one fails. Jobs that haven't changed stay as they are. The file - is stdin."
	return a.waiting(values.addFileFlags(c))
}

func (a *app) newPlan() *cobra.Command {
	values := settings{}
	c := command("plan FILE", "Show what run would change, and what wouldn't fit or be allowed", "mezzo job plan web.hcl --set count=500",
		func(ctx context.Context, args []string) error {
			jobs, err := values.read(args[0])
			if err != nil {
				return err
			}
			var plans []job.Plan
			if err := a.client.Post(ctx, "/v1/plan", job.Submission{Jobs: jobs}, &plans); err != nil {
				return err
			}
			err = a.show(plans, func() { printPlans(plans) })
			if slices.ContainsFunc(plans, func(p job.Plan) bool { return len(p.Denied) > 0 }) {
				return errors.New("the policies don't allow everything")
			}
			if slices.ContainsFunc(plans, func(p job.Plan) bool { return p.Problem != "" }) {
				return errors.New("not everything fits; if you run it, the rest waits for room")
			}
			return err
		})
	c.Long = c.Short + ". Changes nothing. Exits with 1\nif something wouldn't fit, or if the policies would deny a job or its tasks. It doesn't consider quotas."
	return values.addFileFlags(c)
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
