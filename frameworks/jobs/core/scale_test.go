package core

import (
	"maps"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// scaleTo scales web, as package access does for Submission.Scale.
func (w *world) scaleTo(count int) {
	spec := *w.state.Job("web").Spec()
	spec.Count = &count
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{spec}, Scaled: []string{"web"}}))
	w.pass(30)
	w.checkStore()
}

func (w *world) wantKeys(want ...string) {
	if w.Helper(); !slices.Equal(w.keys(), want) {
		w.Fatalf("the tasks have %v, want %v", w.keys(), want)
	}
}

// withSecretRolledBack returns a world in which web runs with an earlier value of its secret than the team has.
func withSecretRolledBack(t *testing.T) *world {
	w := newWorld(t, "a")
	w.setKey("good")
	w.withKey("v1", "")
	w.pass(30)
	w.setKey("bad")
	w.pass(30)
	w.done(w.Rollback("web", job.Rollback{}))
	w.pass(30)
	w.wantKeys("v1:good")
	return w
}

func TestScalingKeepsASecretsRollbackAndTheInstances(t *testing.T) {
	t.Parallel()
	w := withSecretRolledBack(t)
	first := slices.Collect(maps.Keys(w.tasks))[0]
	w.scaleTo(3)
	w.wantKeys("v1:good", "v1:good", "v1:good")
	if w.tasks[first] == nil {
		t.Errorf("scaling has replaced %s", first)
	}
	before := w.state.Job("web").Current().Number
	if w.scaleTo(3); w.state.Job("web").Current().Number != before {
		t.Error("scaling to the same count has made a version")
	}
}

func TestScalingAStoppedJobTakesTheCurrentSecrets(t *testing.T) {
	t.Parallel()
	w := withSecretRolledBack(t)
	w.done(w.Submit(job.Submission{Stop: []string{"web"}}))
	w.pass(30)
	w.setKey("rotated")
	w.scaleTo(2)
	w.wantKeys("v1:rotated", "v1:rotated")
}
