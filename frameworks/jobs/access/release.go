package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Releases returns a group's releases, and the current one, which can be nil. The caller must be allowed to view a job of the group.
// What a release says about other jobs is left out.
func (t *Team) Releases(ctx context.Context, group string) (all job.Releases, current *job.Release, _ error) {
	state := t.state()
	stored := state.ReleasesOf(group)
	hidden, err := t.hiddenOfGroup(ctx, state, group, stored)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range stored {
		all = append(all, censorRelease(*r, hidden))
	}
	if r := stored.Current(state.Job); r != nil {
		current = all.Get(r.Number)
	}
	return all, current, nil
}

// hiddenOfGroup returns the jobs of some releases that the caller may not view. If those are all of them, the group isn't found.
func (t *Team) hiddenOfGroup(ctx context.Context, state *job.State, group string, releases job.Releases) (map[string]bool, error) {
	var names []string
	for _, r := range releases {
		names = append(slices.AppendSeq(names, maps.Keys(r.Versions)), r.Jobs...)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	objects := make([]object, len(names))
	for n, name := range names {
		objects[n] = t.storedOrNot(state.Job(name), "", name)
	}
	seen, err := t.sees(ctx, objects...)
	if err != nil {
		return nil, err
	}
	hidden := map[string]bool{}
	for n, v := range seen {
		if !v.allowed {
			hidden[names[n]] = true
		}
	}
	if len(hidden) < len(names) {
		return hidden, nil
	}
	missing := fmt.Errorf("releases of %.130q: %w; `mezzo job status` lists the jobs that you may see", group, job.ErrNotFound)
	return nil, t.conceal(ctx, group, missing)
}

func censorRelease(r job.Release, hidden map[string]bool) *job.Release {
	isHidden := func(name string) bool { return hidden[name] }
	if slices.ContainsFunc(r.Jobs, isHidden) {
		r.Message, r.Note, r.Culprit = "it has jobs that you may not view", "", ""
	}
	r.Jobs, r.Migrated = slices.DeleteFunc(slices.Clone(r.Jobs), isHidden), slices.DeleteFunc(slices.Clone(r.Migrated), isHidden)
	r.Versions, r.Before, r.Secrets, r.Queued = maps.Clone(r.Versions), nil, nil, nil
	maps.DeleteFunc(r.Versions, func(name string, _ int) bool { return hidden[name] })
	return &r
}

// RollBackGroup brings a group back to a release, or by default to the good one before. The caller must be allowed to roll back each job
// that changes. The jobs that were added since are stopped if the caller may stop them. Unless expect is 0, it must be the number of
// the group's newest release.
func (t *Team) RollBackGroup(ctx context.Context, group string, number, expect int) (job.Receipt, error) {
	state := t.state()
	hidden, err := t.hiddenOfGroup(ctx, state, group, state.ReleasesOf(group))
	if err != nil {
		return job.Receipt{}, err
	}
	back, err := state.PlanRollback(group, number)
	if err != nil {
		return job.Receipt{}, err
	}
	if newest := back.Releases.NextNumber() - 1; expect != 0 && expect != newest {
		return job.Receipt{}, fmt.Errorf("%w: %s is at release %d, not %d", job.ErrConflict, group, newest, expect)
	}
	kept, err := t.dropDeniedStops(ctx, state, &back)
	if err != nil {
		return job.Receipt{}, err
	}
	back.Author = t.caller.Principal
	back.Stopped = slices.DeleteFunc(back.Stopped, func(name string) bool { return hidden[name] })
	describe := func(state *job.State) []step { return t.groupRollbackSteps(state, back) }
	r, err := commit(ctx, t, describe, func(ctx context.Context) (job.Receipt, error) { return t.team.RollBackGroup(ctx, back) })
	if len(kept) > 0 {
		note := job.Shorten("you may not stop what later releases have added, so it keeps running: " + strings.Join(kept, ", "))
		r.Note = job.JoinNotes(r.Note, note)
	}
	return t.censor(ctx, r), err
}

// dropDeniedStops removes the jobs that the caller may not stop from a rollback, and returns those of them that the caller may view.
func (t *Team) dropDeniedStops(ctx context.Context, state *job.State, back *job.GroupRollback) (kept []string, _ error) {
	names := back.Stop
	verdicts, err := t.decideSteps(ctx, t.stepsOf(state, Change{Submission: job.Submission{Stop: names}}))
	back.Stop = nil
	for n, v := range verdicts {
		if v.allowed {
			back.Stop = append(back.Stop, names[n])
		} else if visible, _ := t.isVisible(ctx, state.Job(names[n])); visible { // after an error, the note lacks the job
			kept = append(kept, names[n])
		}
	}
	return kept, err
}

// groupRollbackSteps returns the steps of a rollback. One that changes no job still ends other releases, so it needs the right to
// roll back those that they have.
func (t *Team) groupRollbackSteps(state *job.State, back job.GroupRollback) (steps []step) {
	for _, v := range back.Versions {
		s := t.onVersion(state, opRollBack, v)
		s.detail, s.missing = fmt.Sprintf(" to version %d, of release %d", v.Number, back.Target.Number), notFound(v.Spec.Name)
		steps = append(steps, s)
	}
	steps = append(steps, t.grants(state, steps)...)
	if len(back.Versions) == 0 {
		for _, name := range slices.Sorted(maps.Keys(back.Target.Versions)) {
			steps = append(steps, t.onStored(state, opRollBack, name))
		}
	}
	return append(steps, t.stepsOf(state, Change{Submission: job.Submission{Stop: back.Stop}})...)
}
