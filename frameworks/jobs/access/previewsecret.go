package access

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// checkPreviewSecrets returns an error if a deployer would give a preview a secret that isn't meant for it. What the Compose file
// says isn't enough, because the author of a pull request can edit the file.
func checkPreviewSecrets(state *job.State, caller Standing, specs []job.Spec) error {
	if !caller.onlyDeploys() {
		return nil
	}
	for n := range specs {
		s := &specs[n]
		for _, secret := range s.SecretNames() { // also those of routes, whose passwords anybody can guess at
			if s.Preview && !mayGiveToPreview(state, caller, s, secret) {
				return fmt.Errorf("%w %q: a deployer can't give a preview the secret %.100q; use one whose name begins with %s, "+
					"or remove preview_name, so that the preview has its own", job.ErrInvalid, s.Name, secret, job.SharedWithPreviews)
			}
		}
	}
	return nil
}

// mayGiveToPreview reports whether a secret is for previews, is the preview's own, or is one that the deployer can read anyway,
// through a lasting job or through this preview.
func mayGiveToPreview(state *job.State, caller Standing, preview *job.Spec, secret string) bool {
	if strings.HasPrefix(secret, job.SharedWithPreviews) {
		return true
	}
	isOwn := preview.OwnsSecret(secret)
	for _, j := range state.Jobs() {
		switch {
		case !j.UsesSecret(secret):
		case !slices.ContainsFunc(caller.Deploys, func(pattern string) bool { return team.MatchesJob(pattern, j.Name) }):
			isOwn = false
		case (!j.Spec().Preview || path.Dir(j.Name) == path.Dir(preview.Name)) && readsSecret(j, secret):
			return true
		}
	}
	return isOwn
}

// readsSecret reports whether a job's containers get a secret. Those of its routes and backups stay outside of them.
func readsSecret(j *job.Job, secret string) bool {
	return slices.ContainsFunc(j.Versions, func(v *job.Version) bool {
		return slices.ContainsFunc(v.Spec.Task.AllSecrets(), func(s job.Secret) bool { return s.Name == secret && !s.Plugin })
	})
}

// addFreedSecrets makes a change that purges a preview also delete the preview's secrets. Those that the policies don't let the
// caller delete stay, and the purge goes ahead. A deployer needn't have set them, since it could overwrite them first.
func (t *Team) addFreedSecrets(ctx context.Context, ch *Change) error {
	if !ch.Purge || len(ch.Secrets) > 0 {
		return nil
	}
	state := t.state()
	freed := state.SecretsFreedBy(ch.Submission)
	if len(freed) == 0 {
		return nil
	}
	ch.Secrets, ch.Setters = map[string][]byte{}, map[string]job.Deployer{}
	var steps []step
	var secretOf []string // by the index in steps
	for _, name := range freed {
		ch.Secrets[name] = nil
		if t.standing.onlyDeploys() {
			ch.Setters[name] = job.Deployer{Principal: t.caller.Principal, Jobs: t.standing.Deploys}
		}
		for _, s := range t.secretSteps(state, *ch, name) {
			steps, secretOf = append(steps, s), append(secretOf, name)
		}
	}
	verdicts, err := t.decideSteps(ctx, steps)
	for n, v := range verdicts {
		if !v.allowed {
			delete(ch.Secrets, secretOf[n])
			delete(ch.Setters, secretOf[n])
		}
	}
	ch.note = freedNote(freed, slices.Sorted(maps.Keys(ch.Secrets)))
	return err
}

func freedNote(freed, deleted []string) string {
	var notes []string
	if len(deleted) > 0 {
		notes = append(notes, "deleting the secrets "+display.List(deleted))
	}
	if kept := slices.DeleteFunc(freed, func(name string) bool { return slices.Contains(deleted, name) }); len(kept) > 0 {
		notes = append(notes, "the policies don't let you delete the secrets "+display.List(kept))
	}
	return strings.Join(notes, "; ")
}

// onlyDeploys reports whether the caller is one of the team's deployers, and no member.
func (s Standing) onlyDeploys() bool { return len(s.Deploys) > 0 && !s.IsMember() }
