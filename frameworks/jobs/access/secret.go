package access

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// opFeed is asked for each job that uses a secret which a deployer sets. A new value restarts the job.
var opFeed = operation{authorizer.RunJob, "restart", "SET_SECRET", "run every job that uses the"}

// markSetters sets ch.Setters for the secrets that the caller may change only as a deployer, if at all.
func (t *Team) markSetters(ctx context.Context, ch *Change) error {
	if ch.Setters = nil; len(ch.Secrets) == 0 || !t.standing.onlyDeploys() {
		return nil
	}
	state, names := t.state(), slices.Sorted(maps.Keys(ch.Secrets))
	objects := make([]object, len(names))
	for n, name := range names {
		objects[n] = t.named(name)
	}
	verdicts, err := t.decide(ctx, authorizer.ChangeSecret, objects)
	ch.Setters = map[string]job.Deployer{}
	for n, v := range verdicts {
		if !v.allowed && isDeployersSecret(state, ch, names[n], t.caller.Principal) {
			ch.Setters[names[n]] = job.Deployer{Principal: t.caller.Principal, Jobs: t.standing.Deploys}
		}
	}
	return err
}

// isDeployersSecret reports whether the jobs that use a secret decide if a deployer may change it. They don't if somebody else has set
// the secret, and the deployer would delete it, or nothing uses it: it could be the only key to a backup.
func isDeployersSecret(state *job.State, ch *Change, name, deployer string) bool {
	if setter, found := job.SetterOf(state.Notes, name); state.Secrets[name] == nil || found && setter.Principal == deployer {
		return true
	}
	used := slices.ContainsFunc(state.Jobs(), func(j *job.Job) bool { return j.UsesSecret(name) }) ||
		slices.ContainsFunc(ch.Jobs, func(s job.Spec) bool { return slices.Contains(s.SecretNames(), name) })
	return used && len(ch.Secrets[name]) > 0
}

// secretSteps returns the steps that set or delete a secret. A deployer needs the right to run each job that uses the secret. The
// policies then see the operation "deploy". Under an authorizer that doesn't know jobs, that right is enough.
func (t *Team) secretSteps(state *job.State, ch Change, name string) []step {
	change := t.onSecret(choose(len(ch.Secrets[name]) > 0, opSetSecret, opDeleteSecret), name)
	if _, asDeployer := ch.Setters[name]; !asDeployer {
		return []step{change}
	}
	fields := map[string]any{"team": t.team.Name, "name": name, "operation": "deploy", "membership": t.standing.Membership}
	change.object = plainObject{authorizer.FieldsOf(present(fields)), Standing{Membership: authorizer.MembershipMember}}
	steps, feed := []step{change}, opFeed
	feed.record = change.record
	for _, j := range state.Jobs() {
		if j.UsesSecret(name) { // the step doesn't name the job, which may be hidden from the caller
			steps = append(steps, step{operation: feed, object: t.storedOrNot(j, feed.name, j.Name), target: change.target})
		}
	}
	return steps
}
