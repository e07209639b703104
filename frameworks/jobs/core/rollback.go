package core

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Rollback deploys an earlier version again.
func (c *Core) Rollback(name string, r job.Rollback) (job.Receipt, error) {
	e, err := c.job(name)
	if err != nil {
		return job.Receipt{}, err
	}
	earlier := e.Version(cmp.Or(r.Version, e.Current().Previous, e.Current().Number-1))
	if earlier == nil {
		return job.Receipt{}, fmt.Errorf("earlier version of job %q: %w; see `mezzo job history %[1]s`", name, job.ErrNotFound)
	}
	v := *earlier
	v.Spec, v.Author = c.withoutPurged(v.Spec), r.Author
	note, err := c.chooseSecrets(e, &v, r.OldSecrets)
	if err != nil {
		return job.Receipt{}, err
	}
	v.Reason = withNote(fmt.Sprintf("back to version %d", v.Number), note)
	if err := c.checkVersions([]*job.Version{&v}, job.Submission{}); err != nil {
		return job.Receipt{}, err
	}
	id := c.newID()
	if c.deploy(e, &v, id); v.Spec.Type == job.Batch && v.Spec.Cron == nil {
		c.startRun(e)
	}
	e.Deployment.AutoPromote = e.Deployment.Trial // whoever rolls back is in a hurry
	return job.Receipt{Deployment: id, Time: c.now, Versions: map[string]int{name: v.Number}, Note: note}, nil
}

// rollBackFailed deploys the stable version after an update has failed. If that gets new secrets and fails, too, the next rollback undoes
// the secrets, and is the last.
func (c *Core) rollBackFailed(e *entry, why string) {
	stable := e.Version(e.Stable)
	v := *stable
	note, err := c.chooseSecrets(e, &v, false)
	if err != nil { // a secret was deleted, but the service must go on
		note, _ = c.chooseSecrets(e, &v, true)
	}
	v.Author, v.Reason = "", withNote(fmt.Sprintf("back to version %d, because version %d failed: %s", v.Number, e.Current().Number, why), note)
	c.deploy(e, &v, c.newID())
	d := &e.Deployment
	d.Rollback, d.AutoPromote, v.Previous = true, d.Trial, cmp.Or(stable.Previous, stable.Number)
	c.setPhase(e, job.Running, "") // it doesn't wait for other jobs
}

// chooseSecrets gives the copy of an earlier version the team's current secrets, because an old value has usually been retired for a reason.
// The copy keeps its old values if the user asks for them, or if the secrets are the only change to undo. The note says what was chosen.
func (c *Core) chooseSecrets(e *entry, v *job.Version, old bool) (note string, _ error) {
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(v.Secrets)) {
		if !bytes.Equal(v.Secrets[name], c.secrets[name]) {
			changed = append(changed, name)
		}
	}
	if len(changed) == 0 {
		return "", nil
	}
	names := shorten(strings.Join(changed, ", "))
	sameSpec := reflect.DeepEqual(c.withoutPurged(v.Spec), c.withoutPurged(*e.spec()))
	if old || sameSpec && !reflect.DeepEqual(v.Secrets, e.Current().Secrets) {
		return "it gets the old value of the secret " + names, nil
	}
	current, err := secretsOf(&v.Spec, c.secrets)
	if err != nil {
		return "", fmt.Errorf("%w; to bring back the old value, roll back with --old-secrets", err)
	}
	v.Secrets = current
	v.Revision = e.revisionOf(v)
	return "it gets the current value of the secret " + names, nil
}

func withNote(reason, note string) string {
	if note == "" {
		return reason
	}
	return reason + "; " + note
}
