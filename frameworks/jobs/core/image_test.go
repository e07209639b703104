package core

import (
	"errors"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func (w *world) planOf(text string) job.Plan {
	w.Helper()
	plans, err := w.Planner()(w.state, w.parse(text), func() error { return nil })
	w.must(err)
	return plans[0]
}

// downgrade clears ImageDefaults, which store format 3 didn't have, and restarts the core.
func (w *world) downgrade() {
	w.compact()
	for _, j := range w.state.Jobs() {
		for _, v := range j.Versions {
			v.ImageDefaults = false
		}
	}
	w.restart()
}

// A package or an API client could submit a job with a build block, but the scheduler never builds images.
func TestBuildIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	if _, err := w.Submit(w.parse("job \"web\" {\ntask {\nbuild {}\n}\n}")); !errors.Is(err, job.ErrInvalid) {
		t.Errorf("got %v, want an invalid job", err)
	}
}

func TestOldJobsKeepTheirUser(t *testing.T) {
	t.Parallel()
	const first = `job "web" { task { image = "x" } }`
	w := newWorld(t, "a")
	expect := func(want string) {
		t.Helper()
		w.pass(15)
		w.equal([]any{w.launches, step.Sorted(w.tasks)[0].Version.UsesImageUser()}, want)
	}
	w.submit(first)
	expect("[1 true]")
	w.downgrade()
	w.contains(w.planOf(first).Notes, "set image_user = true")
	w.submit(first)
	w.submit(`job "web" { task { image = "x"; image_user = false } }`)
	w.equal(w.state.Job("web").Current().Number, "1")
	w.submit(`job "web" { task { image = "y" } }`)
	expect("[2 false]")
	again := w.parse(first)
	again.Restart = true
	w.done(w.Submit(again))
	expect("[3 false]")
	w.submit(`job "web" { task { image = "x"; image_user = true } }`)
	expect("[4 true]")
	w.done(w.Rollback("web", job.Rollback{}))
	expect("[5 false]")
	w.done(w.Submit(job.Submission{Stop: []string{"web"}, Purge: true}))
	w.submit(first)
	expect("[6 true]")
}

func TestInstanceWaitsForTheCheckOfItsImage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "web" { task { image = "x" } }`)
	w.pass(1)
	id := step.Sorted(w.tasks)[0].Instance.ID
	for _, c := range []struct {
		healthy *bool
		serving string
	}{{nil, "0"}, {new(true), "1"}, {nil, "1"}, {new(false), "0"}} {
		s := &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_RUNNING.Enum(), Healthy: c.healthy,
			Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new(job.ImageHealthLabel), Value: new("true")}}},
		}
		Trim(s)
		w.Update(s)
		w.step()
		w.restart()
		w.equal(w.serving("web")[""], c.serving)
	}
}
