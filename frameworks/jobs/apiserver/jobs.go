package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// longestWatch is how long a request waits for endpoints to change.
const longestWatch = 30 * time.Second

// usualStart is how long it's normal for a new instance to fail its checks.
const usualStart = 5 * time.Second

// route answers a request. It gets the team only as the caller may use it, so it can't forget to ask the policies.
type route func(*access.Team, *http.Request) (any, error)

func (answer route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	handler(func(w http.ResponseWriter, r *http.Request) error {
		value, err := answer(access.From(r.Context()), r)
		return rest.Reply(w, value, err)
	}).ServeHTTP(w, r)
}

func (t *Team) routes() map[string]http.Handler {
	return map[string]http.Handler{
		"GET /v1/jobs":                           route(list),
		"POST /v1/jobs":                          submission(submit),
		"POST /v1/plan":                          submission(plan),
		"POST /v1/missing-images":                submission(missingImages),
		"GET /v1/jobs/{name...}":                 route(status),
		"GET /v1/history/{name...}":              route(history),
		"GET /v1/releases/{name...}":             route(listReleases),
		"POST /v1/releases/{name...}":            route(rollBackGroup),
		"GET /v1/file/{name...}":                 route(fileOfJob),
		"GET /v1/usage/{name...}":                route(usageOfJob),
		"GET /v1/day/{name...}":                  route(dayOfJob),
		"GET /v1/refusals/{name...}":             route(refusalsOfJob),
		"GET /v1/preview/{name...}":              route(isPreview),
		"POST /v1/rollback/{name...}":            route(rollback),
		"POST /v1/promote/{name...}":             route(promote),
		"POST /v1/abandon/{name...}":             route(abandon),
		"POST /v1/dispatch/{name...}":            route(dispatch),
		"GET /v1/dispatches/{name...}":           route(listDispatches),
		"POST /v1/idle/{name...}":                route(markIdle),
		"POST /v1/lease/{name...}":               renewLease(job.LeaseTime),
		"POST /v1/detach/{name...}":              renewLease(job.DetachedTime),
		"GET /v1/uploads":                        route(uploadLimits),
		"POST " + api.UploadsPath + "{digest}":   route(offerUpload),
		"PUT " + api.UploadsPath + "{digest}":    handler(receiveUpload),
		"GET " + api.ImagesPath:                  route(listImages),
		"POST " + api.ImagesPath:                 route(setTag),
		"GET " + api.VolumesPath:                 route(listVolumes),
		"POST " + api.VolumesPath + "/backup":    onVolume(job.BackUpVolume, (*access.Team).StartVolumeOperation),
		"POST " + api.VolumesPath + "/restore":   onVolume(job.RestoreVolume, (*access.Team).StartVolumeOperation),
		"POST " + api.VolumesPath + "/move":      onVolume(job.MoveVolume, (*access.Team).StartVolumeOperation),
		"POST " + api.VolumesPath + "/adoption":  onVolume(job.AdoptVolume, (*access.Team).StartVolumeOperation),
		"POST " + api.VolumesPath + "/resize":    onVolume(job.GrowVolume, (*access.Team).StartVolumeOperation),
		"POST " + api.VolumesPath + "/cancel":    onVolume("", (*access.Team).CancelVolumeOperation),
		"POST " + api.VolumesPath + "/delete":    onVolume("", (*access.Team).DeleteVolume),
		"GET " + api.ExportPath:                  handler(exportVolume),
		"PUT " + api.ImportPath:                  handler(importVolume),
		"GET /v1/secrets":                        route(listSecrets),
		"GET " + api.EndpointsPath + "{name...}": handler(t.endpoints),
	}
}

func (t *Team) addRoutes() {
	for pattern, h := range t.routes() {
		t.Routes.Handle(pattern, h)
	}
}

func listSecrets(t *access.Team, r *http.Request) (any, error) { return t.Secrets(r.Context()) }

func submission[T any](call func(context.Context, *access.Team, job.Submission) (T, error)) route {
	return func(t *access.Team, r *http.Request) (any, error) {
		var body struct {
			job.Submission

			Jobs specs `json:"jobs"`
		}
		if err := strictDecoder(r.Body).Decode(&body); err != nil {
			return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
		}
		s := body.Submission
		release, err := releaseRequest(r)
		if err != nil {
			return nil, err
		}
		s.Jobs, s.Release = body.Jobs, release
		return call(r.Context(), t, s)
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
func submit(ctx context.Context, t *access.Team, s job.Submission) (job.Receipt, error) {
	for _, spec := range s.Jobs {
		text := spec.Meta[job.AppKey]
		if text == "" {
			continue
		}
		j, _, err := t.Job(ctx, spec.Name)
		if err != nil && !errors.Is(err, job.ErrNotFound) {
			return job.Receipt{}, err
		}
		if j == nil || !slices.ContainsFunc(j.Versions, func(v *job.Version) bool { return v.Spec.Meta[job.AppKey] == text }) {
			return job.Receipt{}, fmt.Errorf("%w %.130q: only Marathon's API can set meta.%s; use another key", job.ErrInvalid, spec.Name, job.AppKey)
		}
	}
	return t.Submit(ctx, access.Change{Submission: s})
}

func plan(ctx context.Context, t *access.Team, s job.Submission) ([]job.Plan, error) {
	return t.Plan(ctx, access.Change{Submission: s})
}

func missingImages(ctx context.Context, t *access.Team, s job.Submission) (map[string]string, error) {
	return t.MissingImages(ctx, s.Jobs)
}

func describe(t *access.Team, state *job.State, j *job.Job, brief bool) api.Status {
	v := j.Current()
	s := api.Status{Job: *j, Type: v.Spec.Type, Number: v.Number, Reason: v.Reason, Autoscale: v.Spec.Autoscale, Instances: state.Instances(j.Name)}
	s.ScheduleOff = v.Spec.ScheduleIsOff()
	s.Versions, s.Waiting, s.Demand = nil, t.Waiting(j, s.Instances), demandOf(j)
	if s.DispatchOf = v.Spec.DispatchOf; !brief || s.DispatchOf == "" {
		s.Parameters = v.Spec.Parameters
	}
	s.Count, s.Mixed = *v.Spec.Count, j.MixedImage()
	if !brief {
		s.Images = job.Merge(j.LastRun().Digests, v.Spec.Digests())
	}
	s.Released = cmp.Or(state.Releases.Released(j), v).Number
	s.Renderings, s.Templates = nil, j.TemplateNotes(s.Instances)
	s.Replaced, s.Holds, s.Grantor = nil, nil, nil
	s.Owner, s.Mine, s.Person = j.Owner(), t.Owns(j), v.Spec.Person
	s.Volumes = state.VolumeNotes(j, time.Now())
	s.Framework, s.MainTask, s.OneOff = state.Framework, v.Spec.Task.Name, v.Spec.OneOff
	s.Anchored = v.Spec.Type == job.Service && (v.Spec.Task.Resident() || v.Spec.Task.HasVolume(job.Volume.Local))
	s.Clustered = j.Wanted > 1 && (v.HasMembers() || v.Spec.NamesMembers())
	if s.FrontDoor = v.Spec.Task.FrontDoor != nil; s.FrontDoor {
		s.OldRoutes = j.Behind(s.Instances)
	}
	for n, i := range s.Instances {
		if s.NotReady == "" && i.Unmet != 0 && time.Since(i.Started) >= usualStart {
			s.NotReady = job.WhyNotReady(s.Instances[n:n+1], v.Revision)
		}
		if i.Serving() {
			s.Serving++
		}
		if i.Serving() && i.Revision != v.Revision {
			s.OldServing++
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

func list(t *access.Team, r *http.Request) (any, error) {
	view, err := t.List(r.Context())
	if err != nil {
		return nil, err
	}
	all, positions := []api.Status{}, view.Whole.Positions()
	for _, j := range view.Visible.Jobs() {
		s := describe(t, view.Visible, j, true)
		s.Position = positions[j.Name]
		all = append(all, s)
	}
	return all, nil
}

func status(t *access.Team, r *http.Request) (any, error) {
	wait := min(job.Duration(r.URL.Query().Get("wait")).Value(), time.Second)
	j, state, err := t.NextJob(r.Context(), r.PathValue("name"), wait)
	if err != nil {
		return nil, err
	}
	s := describe(t, state, j, r.URL.Query().Has("brief"))
	s.Routes = t.Routes(j)
	s.Certificates = t.Certificates(j)
	if j.Queued {
		s.Position = state.Positions()[j.Name]
	}
	if r.URL.Query().Has("pull") {
		admit.From(r.Context()).Pause() // a slow agent must not keep other reads waiting
		s.PullProgress = t.PullProgress(r.Context(), state, j)
	}
	return inPieces(s), nil
}

// inPieces returns the status in a form that encodes one instance at a time.
func inPieces(s api.Status) any {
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

func history(t *access.Team, r *http.Request) (any, error) {
	j, _, err := t.Job(r.Context(), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return revisions(j), nil
}

func revisions(j *job.Job) rest.LongList {
	return rest.LongList{Length: len(j.Versions), Item: func(n int) any {
		r := api.Revision{Version: *j.Versions[n], Changes: job.Diff(j.Versions[max(0, n-1)], j.Versions[n])}
		r.Secrets = nil
		return r
	}}
}

func rollback(t *access.Team, r *http.Request) (any, error) {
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
	return t.Rollback(r.Context(), r.PathValue("name"), job.Rollback{Version: version, OldSecrets: old}, expect)
}

func renewLease(length time.Duration) route {
	return func(t *access.Team, r *http.Request) (any, error) {
		return true, t.RenewLease(r.Context(), r.PathValue("name"), length)
	}
}

func isPreview(t *access.Team, r *http.Request) (any, error) {
	return t.IsPreview(r.Context(), r.PathValue("name"), r.URL.Query().Get("of"))
}

func abandon(t *access.Team, r *http.Request) (any, error) {
	host := r.URL.Query().Get("host")
	if host == "" {
		return nil, rest.NewError(http.StatusBadRequest, "name the agent with ?host=HOSTNAME")
	}
	return t.Abandon(r.Context(), r.PathValue("name"), host)
}

func (t *Team) endpoints(w http.ResponseWriter, r *http.Request) error {
	if err := access.From(r.Context()).CheckEndpoints(r.Context(), r.PathValue("name")); errors.Is(err, job.ErrNotFound) && !t.Store.CaughtUp() {
		return errNoLeader // a load balancer would drop all endpoints
	} else if err != nil {
		return err
	}
	view, known := map[string]discovery.View{"": discovery.Outside, clusternet.Name: discovery.Inside}[r.URL.Query().Get("network")]
	if !known {
		return rest.NewError(http.StatusBadRequest, "network must be cluster, or be left out")
	}
	wait := longestWatch
	if d := job.Duration(r.URL.Query().Get("wait")).Value(); d > 0 {
		wait = min(wait, d)
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	s, err := t.Directory.Watch(ctx, r.PathValue("name"), view, r.URL.Query().Get("tag"))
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

func dispatch(t *access.Team, r *http.Request) (any, error) {
	var d job.Dispatch
	if err := strictDecoder(r.Body).Decode(&d); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: %w", job.ErrInvalid, err)
	}
	return t.Dispatch(r.Context(), r.PathValue("name"), d)
}
