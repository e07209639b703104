package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// longestWatch is how long a request waits for endpoints to change.
const longestWatch = 30 * time.Second

// usualStart is how long it's normal for a new instance to fail its checks.
const usualStart = 5 * time.Second

// Status is how a job is doing. It has no Versions.
type Status struct {
	job.Job

	Type job.Type `json:"type"`
	// Number and Reason are those of the current version.
	Number int    `json:"version"`
	Reason string `json:"reason"`
	// Autoscale is that of the current version.
	Autoscale *job.Autoscale `json:"autoscale,omitempty"`
	// Parameters and DispatchOf are those of the current version. Lists leave out the values of a dispatch.
	Parameters []job.Parameter `json:"parameters,omitempty"`
	DispatchOf string          `json:"dispatch_of,omitempty"`
	// Position is the job's place in the team's queue, from 1, or 0 if it isn't queued.
	Position int `json:"position,omitempty"`
	// Demand is set while it's queued.
	Demand *Demand `json:"demand,omitempty"`
	// Templates says what is wrong with the files that are templates, and whether instances wait for a change.
	Templates []string `json:"templates,omitempty"`
	// NotReady is the last result of a failing check of the current version. It leaves out instances that have only just started.
	NotReady string `json:"not_ready,omitempty"`
	// Serving counts the instances that get requests, Updated the ready ones of the current version, and Old those of others.
	Serving   int             `json:"serving"`
	Updated   int             `json:"updated"`
	Old       int             `json:"old"`
	Instances []*job.Instance `json:"instances,omitempty"`
}

// Revision is a version without its secrets, and how it differs from the one before.
type Revision struct {
	job.Version

	Changes []string `json:"changes,omitempty"`
}

func (t *Team) addRoutes() {
	for pattern, answer := range map[string]func(*http.Request) (any, error){
		"GET /v1/jobs":                t.list,
		"POST /v1/jobs":               submission(t.submit),
		"POST /v1/plan":               submission(t.Plan),
		"GET /v1/jobs/{name...}":      t.status,
		"GET /v1/history/{name...}":   t.history,
		"POST /v1/rollback/{name...}": t.rollback,
		"POST /v1/promote/{name...}":  t.promote,
		"POST /v1/abandon/{name...}":  t.abandon,
		"POST /v1/dispatch/{name...}": t.dispatch,
		"GET /v1/secrets": func(*http.Request) (any, error) {
			return append([]string{}, slices.Sorted(maps.Keys(t.State().Secrets))...), nil
		},
	} {
		t.Routes.Handle(pattern, handler(func(w http.ResponseWriter, r *http.Request) error {
			value, err := answer(r)
			return rest.Reply(w, value, err)
		}))
	}
	t.Routes.Handle("GET "+endpointsPath+"{name...}", handler(t.endpoints))
}

func submission[T any](call func(context.Context, job.Submission) (T, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body struct {
			job.Submission

			Jobs specs `json:"jobs"`
		}
		if err := strictDecoder(r.Body).Decode(&body); err != nil {
			return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
		}
		s := body.Submission
		s.Jobs, s.Author = body.Jobs, rest.Principal(r.Context())
		return call(r.Context(), s)
	}
}

func strictDecoder(r io.Reader) *json.Decoder {
	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	return d
}

// specs is a list of jobs that checks its length while it's decoded. An empty job has two bytes in JSON, but takes hundreds in memory.
type specs []job.Spec

// UnmarshalJSON implements json.Unmarshaler.
func (l *specs) UnmarshalJSON(data []byte) error {
	d := strictDecoder(bytes.NewReader(data))
	if first, _ := d.Token(); first != nil && first != json.Delim('[') { // the caller has checked the syntax
		return errors.New("jobs must be a list")
	}
	for *l = nil; d.More(); {
		if len(*l) == scheduler.MaxSubmission {
			return fmt.Errorf("a request can name at most %d jobs", scheduler.MaxSubmission)
		}
		var s job.Spec
		if err := d.Decode(&s); err != nil {
			return err
		}
		*l = append(*l, s)
	}
	return nil
}

// submit lets a job keep a definition from Marathon's API, but not bring its own: that API hasn't checked it.
func (t *Team) submit(ctx context.Context, s job.Submission) (job.Receipt, error) {
	for _, spec := range s.Jobs {
		text, j := spec.Meta[job.AppKey], t.State().Job(spec.Name)
		if text != "" && (j == nil || !slices.ContainsFunc(j.Versions, func(v *job.Version) bool { return v.Spec.Meta[job.AppKey] == text })) {
			return job.Receipt{}, fmt.Errorf("%w %.130q: only Marathon's API can set meta.%s; use another key", job.ErrInvalid, spec.Name, job.AppKey)
		}
	}
	AuditSubmission(ctx, s)
	return t.Submit(ctx, s)
}

func (t *Team) describe(state *job.State, j *job.Job, brief bool) Status {
	v := j.Current()
	s := Status{Job: *j, Type: v.Spec.Type, Number: v.Number, Reason: v.Reason, Autoscale: v.Spec.Autoscale, Instances: state.Instances(j.Name)}
	s.Versions, s.Waiting, s.Demand = nil, cmp.Or(t.Problem(), s.Waiting, t.NameProblem(&v.Spec, s.Instances)), demandOf(j)
	if s.DispatchOf = v.Spec.DispatchOf; !brief || s.DispatchOf == "" {
		s.Parameters = v.Spec.Parameters
	}
	s.Renderings, s.Templates = nil, j.TemplateNotes(s.Instances)
	s.Replaced = nil
	for n, i := range s.Instances {
		if s.NotReady == "" && i.Unmet != 0 && time.Since(i.Started) >= usualStart {
			s.NotReady = job.WhyNotReady(s.Instances[n:n+1], v.Revision)
		}
		if i.Serving() {
			s.Serving++
		}
		if i.Revision != v.Revision {
			s.Old++
		} else if !i.Ready.IsZero() {
			s.Updated++
		}
	}
	if brief {
		s.Instances, s.Ended, s.Runs = nil, nil, s.Runs[max(0, len(s.Runs)-1):]
	}
	slices.SortStableFunc(s.Instances, func(a, b *job.Instance) int { return a.Index - b.Index })
	return s
}

func (t *Team) list(*http.Request) (any, error) {
	state, all := t.State(), []Status{}
	positions := state.Positions()
	for _, j := range state.Jobs() {
		s := t.describe(state, j, true)
		s.Position = positions[j.Name]
		all = append(all, s)
	}
	return all, nil
}

func (t *Team) missing(r *http.Request) error {
	return fmt.Errorf("job %.130q of team %s: %w; `mezzo job status` lists the jobs", r.PathValue("name"), t.Name, job.ErrNotFound)
}

func (t *Team) status(r *http.Request) (any, error) {
	state := t.State()
	if j := state.Job(r.PathValue("name")); j != nil {
		s := t.describe(state, j, r.URL.Query().Has("brief"))
		if j.Queued {
			s.Position = state.Positions()[j.Name]
		}
		return s.pieces(), nil
	}
	return nil, t.missing(r)
}

// pieces returns the status in a form that encodes one instance at a time.
func (s Status) pieces() any {
	instances := s.Instances
	if len(instances) == 0 {
		return s
	}
	s.Instances = nil
	others, _ := json.Marshal(s) // only plain values
	return rest.LongList{
		Before: string(others[:len(others)-1]) + `,"instances":`, After: "}",
		Length: len(instances), Item: func(n int) any { return instances[n] },
	}
}

func (t *Team) history(r *http.Request) (any, error) {
	j := t.State().Job(r.PathValue("name"))
	if j == nil {
		return nil, t.missing(r)
	}
	return revisions(j), nil
}

func revisions(j *job.Job) rest.LongList {
	return rest.LongList{Length: len(j.Versions), Item: func(n int) any {
		r := Revision{*j.Versions[n], job.Diff(j.Versions[max(0, n-1)], j.Versions[n])}
		r.Secrets = nil
		return r
	}}
}

func (t *Team) rollback(r *http.Request) (any, error) {
	version, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("version"), "0"))
	if err != nil {
		return nil, rest.NewError(http.StatusBadRequest, "the version must be a number")
	}
	expect, err := expected(r)
	if err != nil {
		return nil, err
	}
	old, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("old_secrets"), "false"))
	if err != nil {
		return nil, rest.NewError(http.StatusBadRequest, "old_secrets must be true or false")
	}
	auditJob(r, "ROLL_BACK_JOB")
	return t.Rollback(r.Context(), r.PathValue("name"), job.Rollback{Version: version, OldSecrets: old, Author: rest.Principal(r.Context())}, expect)
}

func (t *Team) abandon(r *http.Request) (any, error) {
	host := r.URL.Query().Get("host")
	if host == "" {
		return nil, rest.NewError(http.StatusBadRequest, "name the agent with ?host=HOSTNAME")
	}
	rest.Audit(r.Context(), "ABANDON_HOST", "host "+audit.ID(host)+" for job "+audit.ID(r.PathValue("name")))
	return t.Abandon(r.Context(), r.PathValue("name"), host)
}

func (t *Team) endpoints(w http.ResponseWriter, r *http.Request) error {
	wait := longestWatch
	if d := job.Duration(r.URL.Query().Get("wait")).Value(); d > 0 {
		wait = min(wait, d)
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	s, err := t.Directory.Watch(ctx, r.PathValue("name"), r.URL.Query().Get("tag"))
	if err != nil {
		return err
	}
	if r.Context().Err() != nil {
		return context.Cause(r.Context())
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(s.JSON) // fails only if the client is gone
	return nil
}

func (t *Team) dispatch(r *http.Request) (any, error) {
	var d job.Dispatch
	if err := strictDecoder(r.Body).Decode(&d); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	auditJob(r, "DISPATCH_JOB")
	return t.Dispatch(r.Context(), r.PathValue("name"), d, rest.Principal(r.Context()))
}
