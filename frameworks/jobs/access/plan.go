package access

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// denials maps a job's name to the reasons why the policies would deny the job.
type denials map[string][]string

func (d denials) add(name, text string) {
	if !slices.Contains(d[name], text) { // the containers of a pod often have the same reason
		d[name] = append(d[name], text)
	}
}

// Plan says what Submit would do, and what the policies would deny. It includes details only for jobs that the caller may view.
func (t *Team) Plan(ctx context.Context, ch Change) ([]job.Plan, error) {
	if err := t.prepare(ctx, &ch); err != nil {
		return nil, err
	}
	state := t.state()
	images := newPinning(state, &ch)
	steps := t.stepsOf(state, ch)
	runs, others := steps[:len(ch.Jobs)], steps[len(ch.Jobs):]
	if len(others) > 0 || len(runs) == 0 { // authorize first, because a plan reveals whether a secret matches its stored value
		if _, err := t.allow(ctx, state, others); err != nil {
			return nil, err
		}
	}
	denied, blind, err := t.foresee(ctx, state, runs)
	if err != nil || blind {
		return denied.alone(runs), err
	}
	plans, err := images.plan(ctx, t, len(denied) > 0)
	if err != nil {
		return nil, err
	}
	if err := t.foreseeTasks(ctx, runs, denied); err != nil {
		return nil, err
	}
	return t.censorPlans(ctx, plans, len(runs), denied)
}

// foresee returns the reasons why the policies would deny the jobs. The blind result is true if a denied job is hidden from the caller.
func (t *Team) foresee(ctx context.Context, state *job.State, runs []step) (_ denials, blind bool, _ error) {
	verdicts, err := t.decideSteps(ctx, runs)
	if err != nil {
		return nil, false, err
	}
	denied := denials{}
	for n, s := range runs {
		if verdicts[n].allowed {
			continue
		}
		seen, err := t.sees(ctx, t.storedOrNot(state.Job(s.job), "", s.job))
		switch {
		case err != nil:
			return nil, false, err
		case seen[0].allowed:
			denied.add(s.job, t.explain(s.verb+" "+s.target, verdicts[n]))
		case t.IsOutsider():
			return nil, false, t.refuse(ctx, "PLAN_JOB", s.target, opRun.verb+" "+s.target, verdicts[n])
		default:
			denied.add(s.job, t.explain(opRun.verb+" "+s.target, verdicts[n]))
			blind = true
		}
	}
	return denied, blind, nil
}

func (d denials) alone(runs []step) (plans []job.Plan) {
	for _, s := range runs {
		if reasons := d[s.job]; reasons != nil {
			plans = append(plans, job.Plan{Job: s.job, Denied: reasons})
		}
	}
	return plans
}

// censorPlans adds the denials to the plans, and hides what the caller may not view. The entries in plans[submitted:]
// are for jobs that weren't submitted, but whose secrets would change.
func (t *Team) censorPlans(ctx context.Context, plans []job.Plan, submitted int, denied denials) (shown []job.Plan, _ error) {
	state, objects := t.state(), make([]object, len(plans))
	for n, p := range plans {
		objects[n] = t.storedOrNot(state.Job(p.Job), "", p.Job)
	}
	seen, err := t.sees(ctx, objects...)
	if err != nil {
		return nil, err
	}
	for n, p := range plans {
		if p.Denied = denied[p.Job]; !seen[n].allowed && p.Version > 0 {
			p.Changes = []string{"(you may not view the current version)"}
		}
		if seen[n].allowed || n < submitted {
			shown = append(shown, p)
		}
	}
	return shown, nil
}
