package command

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// appWithStatuses returns a client of a scheduler that accepts any change as version 2 of the job "j". Each poll gets the next status,
// where nil means that the job is gone.
func appWithStatuses(t *testing.T, stopped []string, statuses []*api.Status) *app {
	var polls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_ = json.NewEncoder(w).Encode(job.Receipt{Versions: map[string]int{"j": 2}, Stopped: stopped})
			return
		}
		if r.URL.RawQuery == "brief" {
			polls.Add(1)
		}
		s := statuses[min(int(polls.Load()), len(statuses))-1]
		if s == nil {
			http.NotFound(w, r)
			return
		}
		answer := *s
		if r.URL.Query().Has("brief") {
			answer.Runs = s.Runs[max(0, len(s.Runs)-1):]
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	login, err := leader.New(leader.Config{Masters: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { login.Close() })
	a := &app{}
	a.client, _ = api.NewClient(login, []string{server.URL}, "")
	return a
}

func TestWaitingSucceedsOnlyWithTheResult(t *testing.T) {
	t.Parallel()
	service := func(version int, d job.Deployment) *api.Status {
		return &api.Status{Type: job.Service, Number: version, Reason: "back to version 1", Job: job.Job{Deployment: d}}
	}
	batch := func(version int, phases ...job.Phase) *api.Status {
		s := &api.Status{Type: job.Batch, Number: 2}
		for n, phase := range phases {
			s.Runs = append(s.Runs, job.Run{Number: n + 1, Version: version, Phase: phase})
		}
		return s
	}
	stopped := func(s *api.Status) *api.Status {
		s.Stopped, s.Deployment.Phase = true, job.Succeeded
		return s
	}
	type polls = []*api.Status
	var (
		other     job.Submission
		run       = job.Submission{Jobs: []job.Spec{{Name: "j", Type: job.Batch}}}
		stop      = job.Submission{Stop: []string{"j"}}
		deploying = service(2, job.Deployment{Phase: job.Running})
		running   = batch(2, job.Running)
	)
	for name, c := range map[string]struct {
		request job.Submission
		stopped []string
		polls   polls
		failure string
	}{
		"deployed":         {polls: polls{deploying, service(2, job.Deployment{Phase: job.Succeeded})}},
		"on trial":         {polls: polls{service(2, job.Deployment{Phase: job.Paused})}},
		"service stopped":  {polls: polls{deploying, stopped(service(2, job.Deployment{}))}, failure: "stopped before version 2"},
		"service purged":   {polls: polls{deploying, nil}, failure: "removed"},
		"service replaced": {polls: polls{service(3, job.Deployment{Phase: job.Succeeded})}, failure: "has replaced"},
		"rolled back": {failure: "went back", polls: polls{
			service(3, job.Deployment{Phase: job.Paused, Rollback: true}), service(3, job.Deployment{Phase: job.Succeeded, Rollback: true}),
		}},
		"run succeeded":              {run, nil, polls{running, batch(2, job.Succeeded)}, ""},
		"run stopped":                {run, nil, polls{running, stopped(batch(2, job.Stopped))}, "stopped before run 1"},
		"run purged":                 {run, nil, polls{running, nil}, "removed"},
		"stopped after its run":      {run, nil, polls{running, stopped(batch(2, job.Succeeded))}, ""},
		"run from before a secret":   {run, nil, polls{batch(1, job.Running), batch(1, job.Failed)}, "run 1 failed"},
		"secret for the next run":    {other, nil, polls{batch(1, job.Running)}, ""},
		"next run replaces it":       {other, nil, polls{running, batch(2, job.Stopped, job.Succeeded)}, "stopped before run 1"},
		"next run hides its failure": {other, nil, polls{running, batch(2, job.Failed, job.Succeeded)}, "run 1 failed"},
		"next run follows it":        {other, nil, polls{running, batch(2, job.Succeeded, job.Failed)}, ""},
		"stop":                       {stop, nil, polls{stopped(batch(2, job.Stopped))}, ""},
		"purge":                      {stop, nil, polls{nil}, ""},
		"stop undone":                {stop, nil, polls{service(3, job.Deployment{Phase: job.Running})}, "has replaced"},
		"worker ends with its head":  {other, []string{"j"}, polls{stopped(batch(2, job.Stopped))}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := appWithStatuses(t, c.stopped, c.polls).submit(t.Context(), c.request)
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Errorf("got the error %v, want %q", err, c.failure)
			}
		})
	}
}

func TestServiceThatStaysDownIsNotDeployed(t *testing.T) {
	t.Parallel()
	g, began := &goal{version: 2}, time.Now()
	down := api.Status{Type: job.Service, Number: 2, Job: job.Job{Wanted: 2, Deployment: job.Deployment{Phase: job.Succeeded}}}
	if reached, err := g.judgeOutage(down, began); reached || err != nil {
		t.Errorf("at first: got %t, %v, want to wait", reached, err)
	}
	if _, err := g.judgeOutage(down, began.Add(outagePatience)); err == nil {
		t.Error("later: got no error")
	}
	down.Serving = 1
	if reached, err := g.judgeOutage(down, began.Add(outagePatience)); !reached || err != nil {
		t.Errorf("with a ready instance: got %t, %v", reached, err)
	}
}
