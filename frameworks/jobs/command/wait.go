package command

import (
	"context"
	"errors"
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
		for _, name := range slices.Sorted(maps.Keys(r.Gaps)) {
			say("%s: note: %s", name, r.Gaps[name])
		}
	}
	if err := a.show(r, note); err != nil {
		return err
	}
	s, _ := body.(job.Submission)
	if r.Release.Number != 0 {
		return a.followRelease(ctx, s, r)
	}
	return a.follow(ctx, goalsOf(s, r))
}

// arrayPause is the least time between two lines about an array that runs. It changes all the time, maybe for hours.
const arrayPause = 5 * time.Second

// follow shows the progress of some jobs, until all have reached their goals or one can't.
func (a *app) follow(ctx context.Context, goals map[string]*goal) error {
	return newWatch(a, goals).finish(ctx)
}

// watch shows the progress of some jobs. It drops each goal that has been reached.
type watch struct {
	app   *app
	goals map[string]*goal
	pause backoff.Backoff
	began time.Time
	// said has the last line about each job, and saidAt its time. pulls has the last line about each job's image pull.
	said, pulls map[string]string
	saidAt      map[string]time.Time
	nextPull    time.Time
}

func newWatch(a *app, goals map[string]*goal) *watch {
	return &watch{
		app: a, goals: goals, pause: backoff.Backoff{First: 20 * time.Millisecond, Last: 250 * time.Millisecond}, began: time.Now(),
		said: map[string]string{}, pulls: map[string]string{}, saidAt: map[string]time.Time{}, nextPull: time.Now().Add(time.Second),
	}
}

func (w *watch) names() []string { return slices.Sorted(maps.Keys(w.goals)) }

// finish waits until all goals are reached, or one can't be.
func (w *watch) finish(ctx context.Context) error {
	for len(w.goals) > 0 {
		if err := w.pause.Wait(ctx); err != nil {
			return err
		}
		for _, name := range w.names() {
			if _, err := w.check(ctx, name); err != nil {
				return err
			}
		}
		w.showPulls(ctx)
	}
	return nil
}

// check shows a job's progress, if it has changed. It returns an error if the job can't reach its goal.
func (w *watch) check(ctx context.Context, name string) (s api.Status, _ error) {
	line, done, err := w.app.progress(ctx, &s, name, w.goals[name], time.Since(w.began))
	if err != nil {
		return s, err
	}
	hushed := !done && s.LastRun().Array.Count > 0 && time.Since(w.saidAt[name]) < arrayPause
	if line != w.said[name] && !hushed && w.app.output != "json" {
		say("%s: %s", name, line)
		w.said[name], w.saidAt[name] = line, time.Now()
	}
	if done {
		w.app.reportDone(s)
		delete(w.goals, name)
	}
	return s, nil
}

// showPulls prints the progress of the jobs' image pulls, if it differs from what was shown last.
func (w *watch) showPulls(ctx context.Context) {
	if w.app.output == "json" || time.Now().Before(w.nextPull) {
		return
	}
	for _, name := range w.names() {
		var s api.Status
		err := w.app.client.Get(ctx, "/v1/jobs/"+url.PathEscape(name)+"?brief&pull", &s)
		if err == nil && s.PullProgress != "" && s.PullProgress != w.pulls[name] {
			say("%s: %s", name, s.PullProgress)
			w.pulls[name] = s.PullProgress
		}
	}
	w.nextPull = time.Now().Add(min(time.Second+time.Since(w.began)/5, 30*time.Second)) // a long pull must not flood a log
}

// reportDone says what to know about the volumes of a job that has been deployed, and where it can be reached or why it can't.
func (a *app) reportDone(s api.Status) {
	if a.output != "json" && !s.Stopped {
		printVolumeNotes(s)
		printRoutes(s)
	}
}

// progress reads a job's status into s, and says how far the job has come toward its goal.
func (a *app) progress(ctx context.Context, s *api.Status, name string, g *goal, waited time.Duration) (line string, done bool, _ error) {
	if a.detach {
		return fmt.Sprintf("accepted; to follow version %d: mezzo job status %s", g.version, name), true, nil
	}
	err := poll(ctx, a.client, "/v1/jobs/"+url.PathEscape(name)+"?brief", s)
	if err == nil && g.run != 0 && g.run != s.LastRun().Number { // a brief status has only the latest run
		*s, err = a.statusOf(ctx, name)
	}
	switch removed := leader.IsStatus(err, http.StatusNotFound); {
	case removed && g.aim == aimStopped:
		return "removed", true, nil
	case removed:
		return "", false, fmt.Errorf("%s: the job was removed before version %d was done", name, g.version)
	case err != nil:
		return "", false, err
	}
	if s.Waiting == job.WaitingForOffers && waited < 10*time.Second { // it's normal for a moment
		s.Waiting = ""
	}
	if done, err = g.judge(*s); done {
		done, err = g.judgeOutage(*s, time.Now())
	}
	if err != nil {
		return "", false, fmt.Errorf("%s: %w", name, err)
	}
	return summary(*s), done, nil
}

// pollPatience is how long a command that follows a change waits for a scheduler to answer again. The change goes on meanwhile.
const pollPatience = 2 * time.Minute

// poll is like Client.Get, but outlasts an outage of the schedulers or the masters.
func poll(ctx context.Context, client *api.Client, path string, into any) error {
	for began := time.Now(); ; {
		err := client.Get(ctx, path, into)
		status, answered := errors.AsType[*leader.StatusError](err)
		if err == nil || answered && status.Status != http.StatusServiceUnavailable || time.Since(began) > pollPatience {
			return err
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}
