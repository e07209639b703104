package rollout

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// rollBackFailed deploys the stable version after an update has failed. If that gets new secrets and fails, too, the next rollback undoes
// the secrets, and is the last.
func (ro *Rollouts) rollBackFailed(e *cache.Entry, why string) {
	stable := e.Version(e.Stable)
	v := *stable
	note, err := ro.ChooseSecrets(e, &v, false)
	if err != nil { // a secret was deleted, but the service must go on
		note, _ = ro.ChooseSecrets(e, &v, true)
	}
	v.Author, v.Reason = "", WithNote(fmt.Sprintf("back to version %d, because version %d failed: %s", v.Number, e.Current().Number, why), note)
	ro.Deploy(e, &v, ro.NewID())
	d := &e.Deployment
	d.Rollback, d.AutoPromote, v.Previous = true, d.Trial, cmp.Or(stable.Previous, stable.Number)
	ro.SetPhase(e, job.Running, "") // it doesn't wait for other jobs
}

// ChooseSecrets gives the copy of an earlier version the team's current secrets, because an old value has usually been retired for a reason.
// The copy keeps its old values if the user asks for them, or if the secrets are the only change to undo. The note says what was chosen.
func (ro *Rollouts) ChooseSecrets(e *cache.Entry, v *job.Version, old bool) (note string, _ error) {
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(v.Secrets)) {
		if !bytes.Equal(v.Secrets[name], ro.cache.Secrets[name]) {
			changed = append(changed, name)
		}
	}
	if len(changed) == 0 {
		return "", nil
	}
	names := job.Shorten(strings.Join(changed, ", "))
	sameSpec := reflect.DeepEqual(ro.cache.WithoutPurged(v.Spec), ro.cache.WithoutPurged(*e.Spec()))
	if old || sameSpec && !reflect.DeepEqual(v.Secrets, e.Current().Secrets) {
		return "it gets the old value of the secret " + names, nil
	}
	current, err := cache.SecretsOf(&v.Spec, ro.cache.Secrets)
	if err != nil {
		return "", fmt.Errorf("%w; to bring back the old value, roll back with --old-secrets", err)
	}
	v.Secrets = current
	v.Revision = e.RevisionOf(v)
	return "it gets the current value of the secret " + names, nil
}

// WithNote adds the note from ChooseSecrets to a version's reason.
func WithNote(reason, note string) string {
	if note == "" {
		return reason
	}
	return reason + "; " + note
}
