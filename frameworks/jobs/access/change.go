package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// maxAttempts limits how many times commit starts over because other requests have changed the same jobs.
const maxAttempts = 20

// Change is a submission plus details that only the Marathon API provides.
type Change struct {
	job.Submission

	// Unchanged names the jobs that the request resubmits without changes.
	Unchanged []string
	// note is added to the receipt's note.
	note string
}

// commit is the only way to change a team's jobs. It authorizes and audits the steps of a request, and calls apply if
// all are allowed. If one of the jobs gets a new version in the meantime, commit starts over.
func commit[T any](ctx context.Context, t *Team, describe func(*job.State) []step, apply func(context.Context) (T, error)) (none T, _ error) {
	recorded := map[string]bool{}
	for range maxAttempts {
		state := t.state()
		steps := describe(state)
		verdicts, err := t.allow(ctx, state, steps)
		if err != nil {
			return none, err
		}
		grants, err := t.grantsOf(ctx, state, steps, verdicts)
		if errors.Is(err, scheduler.ErrStale) {
			continue
		} else if err != nil {
			return none, err
		}
		basis := scheduler.Basis{}
		for n, s := range steps {
			if key := s.record + " " + s.target + s.detail; !recorded[key] {
				recorded[key] = true
				rest.Record(ctx, audit.Entry{Action: s.record, Object: s.target + s.detail, Revision: verdicts[n].revision})
			}
			// Start over if the job changes after the decision. Without policies, the decision depends only on the job's name,
			// so there's no need to start over. The exception is a request from a head job, which manages worker jobs.
			if s.job != "" && (verdicts[n].revision != "" || t.caller.HeadOf != nil) {
				basis.Add(s.job, state.Job(s.job))
			}
		}
		if result, err := apply(scheduler.WithGrants(scheduler.WithBasis(ctx, basis), grants)); !errors.Is(err, scheduler.ErrStale) {
			return result, err
		}
	}
	return none, fmt.Errorf("%w: other requests keep changing the same jobs; try again", job.ErrConflict)
}

func (t *Team) grantsOf(ctx context.Context, state *job.State, steps []step, verdicts []verdict) (g job.Grants, err error) {
	if g.Claims, err = t.claimGrants(ctx, state, steps, verdicts); err != nil {
		return g, err
	}
	g.Heads, err = t.headGrants(ctx, steps)
	return g, err
}

// allow returns the steps' verdicts if all steps are allowed. Otherwise, it returns an error for the first denied step.
func (t *Team) allow(ctx context.Context, state *job.State, steps []step) ([]verdict, error) {
	if len(steps) == 0 {
		_, err := t.List(ctx)
		return nil, err
	}
	verdicts, err := t.decideSteps(ctx, steps)
	if err != nil {
		return nil, err
	}
	if n := slices.IndexFunc(verdicts, func(v verdict) bool { return !v.allowed }); n >= 0 {
		return nil, t.refuseStep(ctx, state, steps[n], verdicts[n])
	}
	return verdicts, nil
}

// decideSteps returns a verdict for each step. It batches the steps into one policy query per action.
func (t *Team) decideSteps(ctx context.Context, steps []step) ([]verdict, error) {
	places, objects := map[authorizer.Action][]int{}, map[authorizer.Action][]object{}
	for n, s := range steps {
		places[s.action], objects[s.action] = append(places[s.action], n), append(objects[s.action], s.object)
		if s.relabeled != nil {
			places[s.action], objects[s.action] = append(places[s.action], n), append(objects[s.action], t.storedOrNot(s.relabeled, replacing, s.job))
		}
	}
	all := make([]verdict, len(steps))
	for _, action := range slices.Sorted(maps.Keys(objects)) {
		verdicts, err := t.decide(ctx, action, objects[action])
		if err != nil {
			return nil, err
		}
		for n, v := range verdicts {
			if place := places[action][n]; n == 0 || places[action][n-1] != place || all[place].allowed { // keep a step's first denial
				all[place] = v
			}
		}
	}
	t.decidePriorities(steps, all)
	if err := t.decideSharedRights(ctx, steps, all); err != nil {
		return nil, err
	}
	if err := t.decideAliases(ctx, steps, all); err != nil {
		return nil, err
	}
	if err := t.decidePrivateNetworks(ctx, steps, all); err != nil {
		return nil, err
	}
	if err := t.decidePersonal(ctx, steps, all); err != nil {
		return nil, err
	}
	return all, nil
}

// refuseStep records a denial. It returns the same error for a job that the caller may not view as for a job that doesn't exist.
func (t *Team) refuseStep(ctx context.Context, state *job.State, s step, v verdict) error {
	if s.job == "" {
		return t.refuse(ctx, s.record, s.target+s.detail, s.verb+" "+s.target, v)
	}
	visible, err := t.isVisible(ctx, state.Job(s.job))
	what := s.verb + " " + s.target
	if !visible && s.missing == nil && s.record != grantRecord { // saying "scale" or "restart" would leak facts about the hidden job
		what = opRun.verb + " " + s.target
	}
	refusal := t.refuse(ctx, s.record, s.target+s.detail, what, v)
	if err != nil || visible || s.missing == nil {
		return cmp.Or(err, refusal)
	}
	return t.conceal(ctx, s.job, s.missing)
}

func (t *Team) isVisible(ctx context.Context, j *job.Job) (bool, error) {
	if j == nil {
		return false, nil
	}
	seen, err := t.sees(ctx, t.stored(j))
	return err == nil && seen[0].allowed, err
}

// Check returns the authorization error that Submit would return. The jobs must be normalized.
func (t *Team) Check(ctx context.Context, ch Change) error {
	state := t.state()
	ch.Jobs = t.markPersonal(ch.Jobs)
	steps := t.stepsOf(state, ch)
	if len(steps) == 0 && len(ch.Unchanged) > 0 {
		return t.checkUnchanged(ctx, state, ch.Unchanged)
	}
	_, err := t.allow(ctx, state, steps)
	return err
}

// checkUnchanged authorizes a request that only resubmits unchanged jobs. Such a request still causes events, so the
// caller must be allowed to run or scale the jobs.
func (t *Team) checkUnchanged(ctx context.Context, state *job.State, names []string) error {
	var runs, scales []step
	for _, name := range names {
		runs, scales = append(runs, t.onStored(state, opRun, name)), append(scales, t.onStored(state, opScale, name))
	}
	verdicts, err := t.decideSteps(ctx, scales)
	if err == nil && slices.ContainsFunc(verdicts, func(v verdict) bool { return !v.allowed }) {
		_, err = t.allow(ctx, state, runs)
	}
	return err
}

// Submit starts, updates and stops jobs, and changes secrets. The receipt lists only the jobs that the caller may view.
func (t *Team) Submit(ctx context.Context, ch Change) (job.Receipt, error) {
	ch.Author = t.caller.Principal
	if err := t.prepare(ctx, &ch); err != nil {
		return job.Receipt{}, err
	}
	onImages, err := t.pin(ctx, &ch)
	if err != nil {
		return job.Receipt{}, err
	}
	if len(ch.Unchanged) > 0 && len(t.stepsOf(t.state(), ch)) == 0 {
		if err := t.Check(ctx, ch); err != nil {
			return job.Receipt{}, err
		}
	}
	r, err := commit(ctx, t, func(state *job.State) []step { return t.stepsOf(state, ch) }, func(ctx context.Context) (job.Receipt, error) {
		if err := t.team.CheckCovered(ctx, ch.Submission); err != nil {
			return job.Receipt{}, err
		}
		return t.team.SubmitNormalized(ctx, ch.Submission)
	})
	if err == nil {
		r.Note = job.JoinNotes(r.Note, onImages, ch.note)
	}
	return t.censor(ctx, r), err
}

// prepare normalizes a change. If a job appears only in ch.Expect and the caller may not view it, prepare treats it as nonexistent.
func (t *Team) prepare(ctx context.Context, ch *Change) error {
	if err := t.expandScale(ctx, &ch.Submission); err != nil {
		return err
	}
	if err := scheduler.Normalize(ctx, &ch.Submission); err != nil {
		return err
	}
	if t.policies == nil { // the request has no team to complete it from, and will be denied
		return nil
	}
	if err := t.markSetters(ctx, ch); err != nil {
		return err
	}
	scheduler.PinImages(t.state(), ch.Jobs)
	if err := t.preparePreviews(ctx, ch); err != nil {
		return err
	}
	if err := t.team.NameVolumes(ctx, &ch.Submission); err != nil {
		return err
	}
	ch.Jobs = t.markPersonal(ch.Jobs)
	if err := t.team.ChooseNetworks(&ch.Submission); err != nil || len(ch.Expect) == 0 {
		return err
	}
	state, others := t.state(), maps.Clone(ch.Expect)
	for _, s := range t.stepsOf(state, *ch) {
		delete(others, s.job)
	}
	ch.Expect = maps.Clone(ch.Expect)
	for name, want := range others {
		switch visible, err := t.isVisible(ctx, state.Job(name)); {
		case err != nil:
			return err
		case visible:
		case want == 0:
			delete(ch.Expect, name)
		default:
			return fmt.Errorf("%w: job %.130q is at version 0, not %d", job.ErrConflict, name, want)
		}
	}
	return nil
}

// censor removes hidden jobs from a receipt. Otherwise, the client would wait for those jobs and conclude that they were deleted.
func (t *Team) censor(ctx context.Context, r job.Receipt) job.Receipt {
	var objects []object
	state := t.state()
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.Versions)), maps.Keys(r.Gaps)) // a release that waits has only gaps
	for _, name := range names {
		objects = append(objects, t.storedOrNot(state.Job(name), "", name))
	}
	if len(names) == 0 {
		return r
	}
	seen, err := t.sees(ctx, objects...)
	hidden := false
	for n, name := range names {
		if err != nil || !seen[n].allowed {
			delete(r.Versions, name)
			delete(r.Gaps, name)
			hidden = true
		}
	}
	r.Stopped = slices.DeleteFunc(r.Stopped, func(name string) bool { return r.Versions[name] == 0 })
	switch {
	case err != nil:
		r.Note = "the change is made, but its progress can't be shown: " + err.Error()
	case hidden:
		r.Note = cmp.Or(r.Note, "the change is made, but you may not view all jobs that it concerns")
	}
	return r
}

// Rollback deploys an earlier version of a job. expect works like job.Submission.Expect.
func (t *Team) Rollback(ctx context.Context, name string, back job.Rollback, expect map[string]int) (job.Receipt, error) {
	back.Author = t.caller.Principal
	r, err := commit(ctx, t, func(state *job.State) []step { return t.rollbackSteps(state, name, back) }, func(ctx context.Context) (job.Receipt, error) {
		return t.team.Rollback(ctx, name, back, expect)
	})
	return t.censor(ctx, r), err
}

func (t *Team) rollbackSteps(state *job.State, name string, back job.Rollback) []step {
	var earlier *job.Version
	if j := state.Job(name); j != nil {
		earlier = back.Target(j)
	}
	if earlier == nil { // the scheduler's core will return the error for the missing version
		return []step{t.onStored(state, opRollBack, name)}
	}
	s := t.onVersion(state, opRollBack, earlier)
	s.detail, s.missing = fmt.Sprintf(" to version %d", earlier.Number), notFound(name)
	steps := append([]step{s}, t.grants(state, []step{s})...)
	if back.OldSecrets {
		for _, secret := range secretsOf(&earlier.Spec.Task) {
			if !strings.HasPrefix(secret, pluginSecret) { // the scheduler doesn't store plugin secrets
				steps = append(steps, t.onSecret(opRestoreSecret, secret))
			}
		}
	}
	return steps
}

// only returns a describe function for commit. Use it for a request whose only step is to perform op on the named job.
func (t *Team) only(op operation, name, detail string) func(*job.State) []step {
	return func(state *job.State) []step {
		s := t.onStored(state, op, name)
		s.detail = detail
		return []step{s}
	}
}

// Promote continues a canary or blue-green update.
func (t *Team) Promote(ctx context.Context, name string, expect map[string]int) (job.Receipt, error) {
	r, err := commit(ctx, t, t.only(opPromote, name, ""), func(ctx context.Context) (job.Receipt, error) { return t.team.Promote(ctx, name, expect) })
	return t.censor(ctx, r), err
}

// Abandon gives up on a job's local volumes and unreachable instances on a host.
func (t *Team) Abandon(ctx context.Context, name, host string) (job.Receipt, error) {
	return commit(ctx, t, t.only(opAbandonHost, name, ", host "+audit.ID(host)), func(ctx context.Context) (job.Receipt, error) {
		return t.team.Abandon(ctx, name, host)
	})
}

// Dispatch starts a batch job from a parameterized job.
func (t *Team) Dispatch(ctx context.Context, name string, d job.Dispatch) (job.Dispatched, error) {
	d.ID = cmp.Or(d.ID, job.NewDispatchID())
	return commit(ctx, t, t.only(opDispatch, name, ", ID "+audit.ID(d.ID)), func(ctx context.Context) (job.Dispatched, error) {
		return t.team.Dispatch(ctx, name, d, t.caller.author())
	})
}

// ResetDelay ends the backoff delay that follows a job's failures.
func (t *Team) ResetDelay(ctx context.Context, name string) error {
	_, err := commit(ctx, t, t.only(opResetDelay, name, ""), func(ctx context.Context) (struct{}, error) { return struct{}{}, t.team.ResetDelay(ctx, name) })
	return err
}

// AbandonDeployment unlocks a Marathon deployment's jobs by storing the given notes. The caller needs the right to change each job.
func (t *Team) AbandonDeployment(ctx context.Context, id string, notes map[string]string) error {
	describe := func(state *job.State) (steps []step) {
		for _, j := range state.Jobs() {
			if j.Deployment.ID == id {
				s := t.onStored(state, opAbandonDeployment, j.Name)
				s.detail = ", deployment " + audit.ID(id)
				steps = append(steps, s)
			}
		}
		return steps
	}
	_, err := commit(ctx, t, describe, func(ctx context.Context) (job.Receipt, error) {
		return t.team.SubmitNormalized(ctx, job.Submission{Notes: notes, Author: t.caller.Principal})
	})
	return err
}
