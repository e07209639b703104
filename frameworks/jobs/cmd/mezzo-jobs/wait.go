package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// waiting marks a command as one that waits for its change.
func (a *app) waiting(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVarP(&a.detach, "detach", "d", false, "return at once, without waiting for the result")
	return c
}

func (a *app) submit(ctx context.Context, s job.Submission) error {
	return a.change(ctx, "/v1/jobs", s)
}

// change sends a request, and shows its progress until all its jobs are done or one has failed.
func (a *app) change(ctx context.Context, path string, body any) error {
	var r job.Receipt
	if err := a.client.Post(ctx, path, body, &r); err != nil {
		return err
	}
	note := func() {
		if r.Note != "" {
			say("Note: %s.", r.Note)
		}
	}
	if err := a.show(r, note); err != nil {
		return err
	}
	return a.follow(ctx, r.Versions, false)
}

// arrayPause is the least time between two lines about an array that runs. It changes all the time, maybe for hours.
const arrayPause = 5 * time.Second

// follow shows the progress of some versions, by job, until all are done or one has failed. With strict, only a run that succeeds is done.
func (a *app) follow(ctx context.Context, versions map[string]int, strict bool) error {
	said, saidAt, began := map[string]string{}, map[string]time.Time{}, time.Now()
	pulls, nextPull := map[string]string{}, began.Add(time.Second)
	for pause := (backoff.Backoff{First: 20 * time.Millisecond, Last: 250 * time.Millisecond}); len(versions) > 0; {
		if err := pause.Wait(ctx); err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(versions)) {
			var s api.Status
			line, done, err := a.progress(ctx, &s, name, versions[name], time.Since(began))
			run := s.LastRun()
			if err != nil {
				return err
			} else if done && strict && !a.detach && run.Phase != job.Succeeded {
				return fmt.Errorf("%s: %s", name, line)
			}
			hushed := !done && run.Array.Count > 0 && time.Since(saidAt[name]) < arrayPause
			if line != said[name] && !hushed && a.output != "json" {
				say("%s: %s", name, line)
				said[name], saidAt[name] = line, time.Now()
			}
			if done {
				a.reportDone(s)
				delete(versions, name)
			}
		}
		if a.output != "json" && time.Now().After(nextPull) {
			showPulls(ctx, a.client, versions, pulls)
			nextPull = time.Now().Add(min(time.Second+time.Since(began)/5, 30*time.Second)) // a long pull must not flood a log
		}
	}
	return nil
}

// showPulls prints the progress of the jobs' image pulls, if it differs from what was shown last.
func showPulls(ctx context.Context, client *api.Client, versions map[string]int, shown map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		var s api.Status
		err := client.Get(ctx, "/v1/jobs/"+url.PathEscape(name)+"?brief&pull", &s)
		if err == nil && s.PullProgress != "" && s.PullProgress != shown[name] {
			say("%s: %s", name, s.PullProgress)
			shown[name] = s.PullProgress
		}
	}
}

// reportDone says what to know about the volumes of a job that has been deployed, and where it can be reached or why it can't.
func (a *app) reportDone(s api.Status) {
	if a.output != "json" && !s.Stopped {
		printVolumeNotes(s)
		printRoutes(s)
	}
}

// progress reads a job's status into s, and says how far a version has come.
func (a *app) progress(ctx context.Context, s *api.Status, name string, version int, waited time.Duration) (line string, done bool, _ error) {
	if a.detach {
		return fmt.Sprintf("accepted; to follow version %d: mezzo job status %s", version, name), true, nil
	}
	if err := a.client.Get(ctx, "/v1/jobs/"+url.PathEscape(name)+"?brief", s); leader.IsStatus(err, http.StatusNotFound) {
		return "removed", true, nil
	} else if err != nil {
		return "", false, err
	}
	if s.Waiting == job.WaitingForOffers && waited < 10*time.Second { // it's normal for a moment
		s.Waiting = ""
	}
	phase, hint := s.Deployment.Phase, ""
	if s.Type == job.Batch && !s.Stopped {
		phase = s.LastRun().Phase
	}
	if f := s.LastFailure; f != nil && f.Version == version && !f.Started.IsZero() {
		hint = "\nTo see its output: mezzo logs " + f.ID + "\nTo see its errors: mezzo logs --stderr " + f.ID
	}
	if run := s.LastRun(); run.Array.Count > 0 && run.Succeeded > 0 && s.NextRun.IsZero() && s.DispatchOf == "" {
		hint += "\nTo run only the indexes that haven't succeeded, run the file again."
	}
	switch {
	case s.Number != version && !s.Deployment.Rollback:
		return "", false, fmt.Errorf("%s: version %d has replaced version %d", name, s.Number, version)
	case s.Number != version && !phase.Active():
		return "", false, fmt.Errorf("%s: went %s%s", name, s.Reason, hint)
	case s.Type == job.Batch && !s.Stopped && s.LastRun().Version != version:
		return summary(*s), true, nil // its run comes later
	case phase == job.Failed:
		return "", false, fmt.Errorf("%s: %s%s", name, summary(*s), hint)
	}
	return summary(*s), !phase.Active() || phase == job.Paused, nil
}
