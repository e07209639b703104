package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// GroupNote is the key prefix for notes about Marathon app groups. The rest of the key is the group's ID.
const GroupNote = "marathon.group:"

// GroupName returns the name that policies see for the ID of a group: shop/ for /shop.
func GroupName(id string) string { return strings.TrimPrefix(id, "/") + "/" }

// View is a team's state at one moment.
type View struct {
	// Visible has only the jobs and groups that the caller may view.
	Visible *job.State
	// Whole has all jobs, for computing things such as free ports and queue positions. Never show its content to the caller.
	Whole *job.State
}

// View returns what the caller may see. Call Admit before sending the view to the caller.
func (t *Team) View(ctx context.Context) (View, error) {
	whole := t.state()
	hidden, err := t.hiddenJobs(ctx, whole)
	if err != nil {
		return View{}, err
	}
	notes, err := t.hiddenGroups(ctx, whole)
	if err != nil {
		return View{}, err
	}
	if len(hidden)+len(notes) == 0 {
		return View{whole, whole}, nil
	}
	return View{whole.Apply(job.Change{Removed: hidden, Notes: notes}), whole}, nil
}

func (t *Team) hiddenJobs(ctx context.Context, state *job.State) (hidden []string, _ error) {
	jobs := state.Jobs()
	objects := make([]object, len(jobs))
	for n, j := range jobs {
		objects[n] = t.stored(j)
	}
	seen, err := t.sees(ctx, objects...)
	for n, v := range seen {
		if !v.allowed {
			hidden = append(hidden, jobs[n].Name)
		}
	}
	return hidden, err
}

// hiddenGroups returns a job.Change.Notes value that deletes the notes of the groups that the caller may not view.
func (t *Team) hiddenGroups(ctx context.Context, state *job.State) (map[string]string, error) {
	var notes []string
	var objects []object
	for note := range state.Notes {
		if id, ok := strings.CutPrefix(note, GroupNote); ok {
			notes, objects = append(notes, note), append(objects, t.unstored("", GroupName(id)))
		}
	}
	seen, err := t.sees(ctx, objects...)
	hidden := map[string]string{}
	for n, v := range seen {
		if !v.allowed {
			hidden[notes[n]] = ""
		}
	}
	return hidden, err
}

// Admits reports whether the caller may use the team at all. An outsider must be allowed to view one of the team's
// jobs, or a job with the given name. The name can be empty.
func (t *Team) Admits(ctx context.Context, v View, name string) (bool, error) {
	if !t.IsOutsider() || len(v.Visible.Jobs()) > 0 {
		return true, nil
	}
	seen, err := t.sees(ctx, t.named(""), t.unstored("", name))
	return err == nil && (seen[0].allowed || seen[1].allowed), err
}

// Admit returns a 403 error unless Admits is true.
func (t *Team) Admit(ctx context.Context, v View, name string) error {
	if admitted, err := t.Admits(ctx, v, name); admitted || err != nil {
		return err
	}
	object := "jobs"
	if name != "" {
		object = jobID(name)
	}
	return t.refuse(ctx, "VIEW_JOB", object, "view "+object, verdict{revision: t.filter.Revision})
}

// List calls View and then Admit.
func (t *Team) List(ctx context.Context) (View, error) {
	v, err := t.View(ctx)
	if err != nil {
		return View{}, err
	}
	return v, t.Admit(ctx, v, "")
}

// RecordHidden audits a denial if the named job exists, but is hidden from the caller's view.
func (t *Team) RecordHidden(ctx context.Context, v View, name string) {
	if v.Visible.Job(name) == nil && v.Whole.Job(name) != nil {
		_ = t.refuse(ctx, "VIEW_JOB", jobID(name), "view "+jobID(name), verdict{revision: t.filter.Revision})
	}
}

// Job returns the named job if the caller may view it. Use the returned state only for the job's instances and its queue position.
func (t *Team) Job(ctx context.Context, name string) (*job.Job, *job.State, error) {
	state := t.state()
	j := state.Job(name)
	seen, err := t.sees(ctx, t.storedOrNot(j, "", name))
	if err != nil {
		return nil, nil, err
	}
	if j != nil && seen[0].allowed {
		return j, state, nil
	}
	missing := fmt.Errorf("job %.130q of team %s: %w; `mezzo job status` lists the jobs that you may see", name, t.Name(), job.ErrNotFound)
	err = t.conceal(ctx, name, missing)
	if j != nil || !errors.Is(err, job.ErrNotFound) {
		_ = t.refuse(ctx, "VIEW_JOB", jobID(name), "view "+jobID(name), seen[0])
	}
	return nil, nil, err
}

// NextJob is like Job, but first waits until any of the team's jobs or instances changes, for at most the given time.
func (t *Team) NextJob(ctx context.Context, name string, wait time.Duration) (*job.Job, *job.State, error) {
	j, state, err := t.Job(ctx, name)
	if err != nil || wait <= 0 {
		return j, state, err
	}
	admit.From(ctx).Pause()
	waiting, stop := context.WithTimeout(ctx, wait)
	defer stop()
	t.team.Store.AwaitChange(waiting, t.team.Name, state)
	if err := admit.From(ctx).Resume(admit.Reads); err != nil {
		return nil, nil, err
	}
	return t.Job(ctx, name)
}

// storedOrNot returns the authorization object for an operation on the named job. j is nil if the job doesn't exist.
func (t *Team) storedOrNot(j *job.Job, operation, name string) object {
	if j == nil {
		return t.unstored(operation, name)
	}
	o := t.stored(j)
	o.operation = operation
	return o
}

// CheckEndpoints returns an error unless the caller may get a job's addresses. It also works while the policies are unavailable.
func (t *Team) CheckEndpoints(ctx context.Context, name string) error {
	j := t.state().Job(name)
	seen, err := t.sift(ctx, authorizer.ViewJobEndpoints, []object{t.storedOrNot(j, "", name), t.unstored("", name)})
	if err != nil || seen[0].allowed {
		return err
	}
	if !seen[1].allowed && t.IsOutsider() && t.standing.Membership == "" {
		return t.refuse(ctx, "VIEW_JOB_ENDPOINTS", jobID(name), "get the endpoints of "+jobID(name), verdict{revision: seen[0].revision})
	}
	if j != nil {
		_ = t.refuse(ctx, "VIEW_JOB_ENDPOINTS", jobID(name), "get the endpoints of "+jobID(name), seen[0])
	}
	return notFound(name)
}

// sift decides whether the caller may perform a read action on each object. Its verdicts may lack reasons.
func (t *Team) sift(ctx context.Context, action authorizer.Action, objects []object) (all []verdict, _ error) {
	if t.policies == nil {
		return make([]verdict, len(objects)), nil
	}
	answer, err := t.policies.ask(ctx, t.caller, remoteauth.Question{Action: action})
	if err != nil {
		return nil, err
	}
	size := len(objects)
	if action == authorizer.ViewJobEndpoints {
		size = 1 // ask about one object at a time, because only such answers are cached for use in an outage
	}
	for batch := range slices.Chunk(objects, size) {
		verdicts, err := t.policies.filter(ctx, t.caller, action, answer, batch)
		if err != nil {
			return nil, err
		}
		all = append(all, verdicts...)
	}
	return all, nil
}

// Secrets returns the sorted names of the secrets that the caller may view.
func (t *Team) Secrets(ctx context.Context) ([]string, error) {
	names := slices.Sorted(maps.Keys(t.state().Secrets))
	objects := []object{t.named("")}
	for _, name := range names {
		objects = append(objects, t.named(name))
	}
	seen, err := t.sift(ctx, authorizer.ViewSecret, objects)
	if err != nil {
		return nil, err
	}
	visible := []string{}
	for n, name := range names {
		if seen[1+n].allowed {
			visible = append(visible, name)
		}
	}
	if len(visible) == 0 && !seen[0].allowed {
		return nil, t.refuse(ctx, "VIEW_SECRET", "secrets", "list the secrets", verdict{revision: seen[0].revision})
	}
	return visible, nil
}
