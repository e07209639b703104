package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// preview is a project in a subgroup of the shop, with releases of its own.
func preview(s shop) jobText { return jobText(strings.ReplaceAll(s.String(), "shop/", "shop/pr/")) }

func (w *world) wantNoTaskWith(code string) {
	if w.Helper(); slices.Contains(w.codes(), code) {
		w.Fatalf("a service runs %s before its migration has succeeded", code)
	}
}

func TestGoingBackLeavesOtherMigrationsAlone(t *testing.T) {
	t.Parallel()
	for name, goBack := range map[string]func(*world){
		"a failure":  func(w *world) { w.release(badShop("three")) },
		"a rollback": func(w *world) { w.must(w.rollBackShop(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newShop(t)
			w.deploy(goodShop("two"))
			w.release(preview(slowShop("preview")))
			w.pass(15)
			goBack(w)
			w.pass(90)
			w.wantNoTaskWith("preview")
		})
	}
}

func TestImportRepeatsNoMigrationOfAnotherProject(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r", "r")
	w.deploy(goodShop("one").with(func(s *shop) {
		s.more = `job "shop/files" { task { command = "store"; volume "/data" { name = "data" } } }`
	}))
	w.release(preview(goodShop("one")))
	w.pass(90)
	w.complete(w.begin(job.VolumeRequest{Kind: job.ImportVolume, Volume: "data"}), "older")
	w.release(preview(goodShop("one")))
	w.wantRuns("shop/pr/migrate", 1)
}

// Such a release has no record of what its jobs ran before, so each job goes back by itself.
func TestInferredReleaseFails(t *testing.T) {
	t.Parallel()
	begin := func(second shop) *world {
		w := newWorld(t, "r", "r")
		w.submit("%s", goodShop("one"))
		w.pass(90)
		w.submit("%s", second.with(func(s *shop) { s.migrate = "migrate" }))
		w.pass(5)
		w.release(slowShop("three"))
		return w
	}
	w := begin(goodShop("two"))
	w.always = func() { w.wantNoTaskWith("two") }
	w.report(w.state.Instances("shop/migrate")[0].ID, mesos.TaskState_TASK_FAILED, nil)
	w.pass(60)
	w.wantPhases(job.Succeeded, job.Failed, job.Running)

	w = begin(badShop("two"))
	w.endMigration()
	w.pass(60)
	w.wantPhases(job.Succeeded, job.Failed, job.Running)
}

func TestUpdateThatHasNotBegunAlwaysGoesBack(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.deploy(shop{code: "two", migrate: "false", web: "serve", webUpdate: "auto_rollback = false"})
	w.wantPhases(job.Succeeded, job.RolledBack)
	w.wantCurrent(1, "one")
}

func TestRollbackEndsOnlyOnceItsJobsAreBack(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(badShop("two"))
	for w.state.Releases["shop/"].Latest().Phase != job.RollingBack {
		w.pass(1)
	}
	w.must(w.rollBackShop(0))
	for w.state.Releases["shop/"].Latest().UnderWay() {
		w.pass(1)
	}
	w.wantCurrent(3, "one")
}

func TestRunWithoutChangesRecordsWhatNoReleaseHas(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	const other = `job "shop/other" { task { command = "serve" } }`
	canary := goodShop("two").with(func(s *shop) { s.webUpdate = `strategy = "canary"` })
	w.deploy(canary)
	w.release(jobText(other))
	w.done(w.Promote("shop/web"))
	w.pass(90)
	for range 2 {
		w.deploy(canary)
		w.wantCurrent(4, "two")
	}
}

func TestFailedReleaseStartsNoJobThatWasStoppedBefore(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r", "r")
	w.deploy(goodShop("one").with(func(s *shop) { s.more = `job "shop/old" { task { command = "serve" } }` }))
	w.done(w.Submit(job.Submission{Stop: []string{"shop/old"}}))
	w.deploy(badShop("two"), "shop/old")
	w.wantPhases(job.Succeeded, job.RolledBack)
	if !w.state.Job("shop/old").Stopped {
		t.Error("shop/old runs again")
	}
}

func TestStoppingTheGroupSkipsAReleaseOfNewJobs(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(slowShop("two"))
	w.release(jobText(`job "shop/new" { task { command = "serve" } }`))
	w.done(w.Submit(job.Submission{Stop: []string{"shop/db", "shop/migrate", "shop/web", "shop/worker"}}))
	w.pass(60)
	w.wantPhases(job.Succeeded, job.Stopped, job.Skipped)
}

func TestWaitingReleaseBringsBackAJobThatWasJustPurged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	const db = `job "shop/db" { task { command = "store" } };`
	w.release(jobText(db + `job "shop/web" { task { command = "serve"; cpus = 100 } }`))
	w.release(jobText(db + `job "shop/web" { task { command = "serve"; env = { CODE = "two" } } }`))
	w.done(w.Submit(job.Submission{Stop: []string{"shop/web"}, Purge: true}))
	w.pass(60)
	w.wantCurrent(2, "two")
}
