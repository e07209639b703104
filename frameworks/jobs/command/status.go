package command

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (a *app) newStatus() *cobra.Command {
	var filter ownerFilter
	c := command("status [JOB]", "List the jobs, or the instances of one",
		"mezzo job status\nmezzo job status --mine\n"+
			"mezzo job status shop/          # the jobs of a group, with their ports\n"+
			"mezzo job status web -o wide    # with instances that have ended",
		func(ctx context.Context, args []string) error {
			if len(args) == 0 {
				return a.list(ctx, filter)
			}
			if isGroup(args[0]) {
				return a.listGroup(ctx, args[0], filter)
			}
			return a.suggestGroup(ctx, args[0], fetch(ctx, a, "/v1/jobs/"+url.PathEscape(args[0]), func(s api.Status) {
				a.printStatus(s)
				a.printDispatches(ctx, s)
			}))
		})
	c.Aliases = []string{"list"}
	filter.addFlags(c)
	return c
}

func (a *app) list(ctx context.Context, filter ownerFilter) error {
	var all []api.Status
	if err := a.client.Get(ctx, "/v1/jobs", &all); err != nil {
		return err
	}
	all = filter.apply(all)
	return a.show(all, func() {
		if len(all) == 0 && filter.isSet() {
			say("No jobs match.")
		} else if len(all) == 0 {
			say("No jobs. Start one with `mezzo job run FILE` or `mezzo install NAME`.")
			a.mentionTeams(ctx)
		}
		printTable("JOB TYPE STATUS OWNER", all, func(s api.Status) []any { return []any{s.Name, s.Type, listedSummary(s), s.Owner} })
	})
}

// mentionTeams tells somebody who may use several teams that a list has the jobs of only one.
func (a *app) mentionTeams(ctx context.Context) {
	var viewer struct {
		Teams []struct{} `json:"teams"`
	}
	if a.team == "" && a.client.Get(ctx, "/v1/teams", &viewer) == nil && len(viewer.Teams) > 1 {
		say("This is only one of the %d teams that you may use. To see the jobs of another, pass --team NAME.", len(viewer.Teams))
	}
}

func (a *app) printStatus(s api.Status) {
	say("%s: %s", s.Name, summary(s))
	if s.Person != "" {
		say("Personal job of %s", s.Person)
	} else if s.Owner != "" {
		say("Started by %s", s.Owner)
	}
	if s.Deployment.Rollback {
		say("It went %s", s.Reason)
	}
	printImages(s)
	printAutoscale(s)
	for _, note := range s.Templates {
		say("Templates: %s", note)
	}
	printVolumeNotes(s)
	printRoutes(s)
	for _, c := range s.Certificates {
		say("Certificate for %s: %s", c.Host, describeCertificate(c, time.Now()))
	}
	if s.DispatchOf != "" {
		for _, p := range s.Parameters {
			say("Parameter %s=%.200q", p.Name, *cmp.Or(p.Default, new("")))
		}
	}
	if failed := s.LastRun().Array.ListFailed(); failed != "" {
		say("Failed indexes: %s", failed)
		say("Read the output of one with: mezzo logs --both --index %d %s", s.LastRun().Array.Failed[0], s.Name)
	}
	if f := s.LastFailure; f != nil {
		when := clock(f.Since)
		if f.Replaced > 0 { // between two attempts, no instance shows this
			when += fmt.Sprintf(" (attempt %d)", f.Replaced+1)
		}
		say("Last failure: %s at %s: %s", f.ID, when, job.OneLine(f.Message))
	}
	printTable("\nRUN VERSION STATE STARTED ENDED MESSAGE", s.Runs, func(r job.Run) []any {
		return []any{r.Number, r.Version, r.Phase, clock(r.Started), clock(r.Ended), job.OneLine(r.Message)}
	})
	if a.output == "wide" {
		s.Instances = append(s.Ended, s.Instances...)
	} else if s.Type == job.Batch {
		s.Instances = append(s.LatestEnded(), s.Instances...)
	}
	printTable("\nINSTANCE INDEX VERSION STATE ADDRESS SINCE REPLACED MESSAGE", s.Instances, func(i *job.Instance) []any {
		address := i.Host
		if ports := i.PublishedPorts(); len(ports) > 0 {
			address = i.AddressOf(ports[0])
		}
		state := stateOf(i)
		if i.Phase.Active() {
			state += marksOf(i.Borrowed || i.GPU.Borrowed, i.Idle)
		}
		return []any{i.ID, i.Index, i.Version, state, address, clock(i.Since), i.Replaced, job.OneLine(i.Message)}
	})
	parts, _ := job.Split(s.Instances, func(i *job.Instance) bool { return i.Phase.Active() && i.GPU.Holder != "" })
	printTable("\nINSTANCE GPU HOLDER", parts, func(i *job.Instance) []any { return []any{i.ID, i.GPU.Fraction, i.GPU.Holder} })
	printTasks(s)
}

func printRoutes(s api.Status) {
	if s.Claims.HasLost(job.DoorClaim) {
		say("The team has lost the right to run a front door: %s", s.Claims.Reason)
	}
	for _, r := range s.Routes {
		if r.Problem != "" {
			say("Route %s isn't served: %s", r.URL, r.Problem)
		} else {
			say("Route %s leads to port %s of %d of the instances%s", r.URL, r.Port, r.Instances, protectionOf(r))
		}
	}
}

func protectionOf(r job.RouteStatus) string {
	if r.Protected {
		return "; it's private"
	}
	return ""
}

func stateOf(i *job.Instance) string {
	switch {
	case i.Phase != job.Running:
	case i.Unmet&job.Reported != 0:
		return "not reported"
	case i.Unmet >= job.Healthy:
		return "not healthy"
	case i.Unmet != 0:
		return "not ready"
	case i.Standby:
		return "standby"
	case i.Trial:
		return "canary"
	}
	return string(i.Phase)
}

// summary describes a job in one line.
func summary(s api.Status) (text string) {
	switch d := s.Deployment; {
	case s.Stopped && d.Phase.Active():
		text = "stopping"
	case s.Stopped:
		text = "stopped"
	case len(s.Parameters) > 0 && s.DispatchOf == "":
		text = fmt.Sprintf("ready for: mezzo job dispatch %s %s", s.Name, job.Usage(s.Parameters))
	case s.Undone != 0 && s.Undone == s.LastRun().Number && !s.LastRun().Phase.Active():
		text = fmt.Sprintf("not run again after the rollback (run %d %s)", s.Undone, s.LastRun().Phase)
	case s.Reason == job.SecretChanged && s.LastRun().Phase == job.Succeeded && s.LastRun().Version != s.Number && s.NextRun.IsZero():
		text = fmt.Sprintf("not run again for the changed secret (%s); to run it: mezzo job restart %s", runSummary(s), s.Name)
	case s.Type == job.Batch:
		text = runSummary(s)
	case d.Phase == job.Succeeded && s.Wanted == 0 && len(s.Outcomes) > 0:
		text = fmt.Sprintf("version %d has finished", s.Number)
	case d.Phase == job.Succeeded:
		text = fmt.Sprintf("version %d is deployed, %d of %d ready", s.Number, s.Serving, s.Wanted)
	case d.Phase == job.Failed:
		return fmt.Sprintf("version %d failed: %s", s.Number, d.Message)
	case d.Phase == job.Paused:
		back := s.Name
		if s.Released != 0 && s.Released != s.Number {
			back = job.GroupOf(s.Name)
		}
		text = fmt.Sprintf("version %d is on trial with %d ready; next: mezzo job promote %s, or mezzo job rollback %s",
			s.Number, s.Updated, s.Name, back)
	case d.Rollback:
		text = fmt.Sprintf("rolling back, %d of %d ready", s.Updated, s.Wanted)
	default:
		if text = fmt.Sprintf("deploying version %d, %d of %d ready", s.Number, s.Updated, s.Wanted); s.Old > 0 {
			text += fmt.Sprintf(", %d old", s.Old)
		}
	}
	if s.Outdated {
		text += "; the next deployment repeats it"
	}
	if s.Position > 0 && s.Waiting != "" {
		text += fmt.Sprintf("; number %d in the queue", s.Position)
	}
	if s.Waiting != "" {
		text += "; " + s.Waiting
	}
	if s.NotReady != "" {
		text += "; " + s.NotReady
	}
	return text
}

func runSummary(s api.Status) string {
	r := s.LastRun()
	text := fmt.Sprintf("run %d %s", r.Number, r.Phase)
	switch r.Phase {
	case "":
		text = "scheduled"
		if s.ScheduleOff {
			text = "its schedule is off in this preview"
		}
	case job.Running:
		text = fmt.Sprintf("run %d, %d of %d done", r.Number, r.Succeeded, r.Count())
		if failed := len(r.Array.Failed); failed > 0 {
			text += fmt.Sprintf(", %d failed", failed)
		}
	case job.Failed:
		text += ": " + job.OneLine(r.Message)
	}
	if !s.NextRun.IsZero() {
		text += "; next run at " + clock(s.NextRun)
	}
	return text
}

func (a *app) history(ctx context.Context, name string) (all []api.Revision, err error) {
	err = a.client.Get(ctx, "/v1/history/"+url.PathEscape(name), &all)
	return all, err
}

func (a *app) newHistory() *cobra.Command {
	return command("history JOB", "List a job's versions and what they changed, or a group's releases",
		"mezzo job history web\nmezzo job history web -o json    # with all settings\nmezzo job history shop/          # a group's releases",
		func(ctx context.Context, args []string) error {
			if isGroup(args[0]) {
				return a.listReleases(ctx, args[0])
			}
			return fetch(ctx, a, "/v1/history/"+url.PathEscape(args[0]), func(all []api.Revision) {
				for _, v := range all {
					say("version %d  %s  %s  %s", v.Number, clock(v.Time), cmp.Or(v.Author, "-"), v.Reason)
					printDigests("  image", v.Spec.Digests())
					for _, change := range v.Changes {
						say("  %s", change)
					}
				}
			})
		})
}

func printAutoscale(s api.Status) {
	a, scaling := s.Autoscale, s.Scaling
	if a == nil || s.Stopped {
		return
	}
	parts := []string{fmt.Sprintf("%d to %d instances", a.Min, a.Max)}
	describe := func(name string, used *int, target float64) {
		if used != nil && target != 0 {
			parts = append(parts, fmt.Sprintf("%s at %d%% (target %g%%)", name, *used, target))
		} else if target != 0 {
			parts = append(parts, fmt.Sprintf("%s unknown (target %g%%)", name, target))
		}
	}
	describe("cpu", scaling.CPU, a.CPU)
	describe("mem", scaling.Mem, a.Mem)
	line := strings.Join(parts, ", ")
	if scaling.Note != "" {
		line += "; " + scaling.Note
	}
	if say("Autoscale: %s", line); scaling.Decision != "" {
		say("Last scaled at %s %s", clock(scaling.Decided), scaling.Decision)
	}
}
