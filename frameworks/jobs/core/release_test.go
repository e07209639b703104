package core

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// shop is a project. Its commands are as in world, and all of its jobs but the database have the variable CODE.
type shop struct {
	code, migrate, web string
	// webUpdate is the content of web's update block, and more has further jobs.
	webUpdate, more string
}

func goodShop(code string) shop { return shop{code: code, migrate: "true", web: "serve"} }

func (s shop) with(edit func(*shop)) shop {
	edit(&s)
	return s
}

// badShop's web becomes healthy too late, so the worker has the release when that fails.
func badShop(code string) shop {
	return shop{code: code, migrate: "true", web: "sick", webUpdate: `deadline = "20s"`}
}

// slowShop's migration runs until the test ends it.
func slowShop(code string) shop { return shop{code: code, migrate: "migrate", web: "serve"} }

func (s shop) String() string {
	env := fmt.Sprintf("env = { CODE = %q };", s.code)
	return fmt.Sprintf(`
		job "shop/db" { task { command = "store" } }
		job "shop/migrate" { type = "batch"; after = ["shop/db"]; restart { retries = 0 } task { command = %q; %s } }
		job "shop/web" { count = 2; after = ["shop/migrate"]; update { %s } task { command = %q; %[2]s port "http" {} health {} } }
		job "shop/worker" { after = ["shop/migrate"]; task { command = "work"; %[2]s } }
		%[5]s`, s.migrate, env, s.webUpdate, s.web, strings.ReplaceAll(s.more, "ENV", env))
}

// release submits a project as a release, and returns its number.
func (w *world) release(project fmt.Stringer, stop ...string) int {
	w.Helper()
	s := w.parse(project.String())
	s.Release, s.Author, s.Stop = &job.ReleaseRequest{Commit: "abcdef0"}, "alice", stop
	r, err := w.Submit(s)
	w.done(r, err)
	return r.Release.Number
}

func (w *world) deploy(project shop, stop ...string) {
	w.Helper()
	w.release(project, stop...)
	w.pass(90)
}

func (w *world) rollBackShop(number int) error {
	back, err := w.state.PlanRollback("shop/", number)
	if err == nil {
		_, err = w.RollBackGroup(back)
	}
	w.step()
	return err
}

func (w *world) wantPhases(want ...job.Phase) {
	var got []job.Phase
	for _, r := range w.state.ReleasesOf("shop/") {
		got = append(got, r.Phase)
	}
	if w.Helper(); !slices.Equal(got, want) {
		w.Fatalf("the releases are %v, want %v; the latest says %q", got, want, w.state.ReleasesOf("shop/").Latest().Message)
	}
}

// codes returns the values of CODE that the tasks of services have, sorted.
func (w *world) codes() []string {
	found := map[string]bool{}
	for _, p := range w.tasks {
		if code := p.Version.Spec.Task.Env["CODE"]; code != "" && p.Version.Spec.Type != job.Batch {
			found[code] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (w *world) wantCurrent(number int, code string) {
	w.Helper()
	if r := w.state.ReleasesOf("shop/").Current(w.state.Job); r == nil || r.Number != number {
		w.Fatalf("the current release is %+v, want %d", r, number)
	}
	if got := w.codes(); !slices.Equal(got, []string{code}) {
		w.Fatalf("the services run %v, want only %s", got, code)
	}
	w.checkStore()
	w.checkCommitted()
}

func (w *world) wantRuns(name string, want int) {
	if w.Helper(); w.state.Job(name).LastRun().Number != want {
		w.Fatalf("%s has the runs %+v, want %d", name, w.state.Job(name).Runs, want)
	}
}

// endMigration lets the running migration succeed. It fails if that was killed.
func (w *world) endMigration() {
	w.Helper()
	all := w.state.Instances("shop/migrate")
	if len(all) != 1 || all[0].Phase != job.Running {
		w.Fatalf("the migration has the instances %+v, want one that runs", all)
	}
	w.report(all[0].ID, mesos.TaskState_TASK_FINISHED, nil)
}

func newShop(t rapid.TB) *world {
	w := newWorld(t, "r", "r")
	w.deploy(goodShop("one"))
	return w
}

func TestFailedReleaseGoesBackAsAWhole(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(badShop("two").with(func(s *shop) { s.more = `job "shop/new" { task { command = "new"; ENV } }` }))
	w.pass(15)
	if got := w.state.Job("shop/worker"); got.Stable != 2 {
		t.Fatalf("the worker's stable version is %d, so it doesn't need to go back", got.Stable)
	}
	w.pass(90)
	w.wantPhases(job.Succeeded, job.RolledBack)
	w.wantCurrent(1, "one")
	w.wantRuns("shop/migrate", 2)
	r := w.state.Releases["shop/"].Get(2)
	if !slices.Equal(r.Migrated, []string{"shop/migrate"}) || !strings.HasPrefix(r.Message, "shop/web has failed") || r.Author != "alice" {
		t.Errorf("got %+v", r)
	}
	if target := (job.Rollback{}).Target(w.state.Job("shop/worker")); target.Spec.Task.Env["CODE"] != "one" {
		t.Errorf("the worker's own rollback would go to version %d, of the failed release", target.Number)
	}
}

func TestFailedMigrationBlocksNothingAfterItsReleaseWentBack(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.deploy(goodShop("two").with(func(s *shop) { s.migrate = "false" }))
	w.wantPhases(job.Succeeded, job.RolledBack)
	w.wantRuns("shop/migrate", 2)
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{*w.state.Job("shop/web").Spec()}, Restart: true}))
	w.pass(60)
	if d := w.state.Job("shop/web").Deployment; d.Phase != job.Succeeded {
		t.Errorf("the restart is %+v", d)
	}
	w.wantCurrent(1, "one")
}

func TestReleasesThatStay(t *testing.T) {
	t.Parallel()
	first := newWorld(t, "r")
	first.deploy(badShop("one"))
	first.wantPhases(job.Failed)
	first.deploy(goodShop("two"))
	first.wantCurrent(2, "two")

	w := newShop(t)
	w.deploy(badShop("two").with(func(s *shop) { s.webUpdate += "; auto_rollback = false" }))
	w.wantPhases(job.Succeeded, job.Failed)
	if r := w.state.ReleasesOf("shop/").Current(w.state.Job); r != nil || !slices.Contains(w.codes(), "two") {
		t.Fatalf("%+v is current, and the services run %v", r, w.codes())
	}
	w.deploy(badShop("three"))
	w.wantPhases(job.Succeeded, job.Failed, job.RolledBack)
	w.wantCurrent(1, "one")
}

func TestRollbacksGoToGoodReleases(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.deploy(badShop("two"))
	w.deploy(goodShop("three").with(func(s *shop) { s.more = `job "shop/new" { task { command = "new"; ENV } }` }))
	w.deploy(goodShop("four"), "shop/new")
	scaled := *w.state.Job("shop/web").Spec()
	scaled.Count = new(5)
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{scaled}}))
	for n, code := range []string{"three", "one"} {
		w.must(w.rollBackShop(0))
		w.pass(90)
		w.wantCurrent(5+n, code)
		if stopped := w.state.Job("shop/new").Stopped; stopped != (code == "one") || len(w.state.Instances("shop/web")) != 5 {
			t.Fatalf("at %s, shop/new is stopped: %t, and web has %d instances", code, stopped, len(w.state.Instances("shop/web")))
		}
	}
	w.wantRuns("shop/migrate", 4)
	for number, want := range map[int]error{0: job.ErrNotFound, 2: job.ErrConflict, 99: job.ErrNotFound} {
		if err := w.rollBackShop(number); !errors.Is(err, want) {
			t.Errorf("rollback to %d: got %v, want %v", number, err, want)
		}
	}
	w.must(w.rollBackShop(4))
	w.must(w.rollBackShop(4))
	w.pass(90)
	w.wantCurrent(7, "four")

	w.done(w.Submit(job.Submission{Stop: []string{"shop/new"}, Purge: true}))
	w.pass(10)
	w.submit(`job "shop/new" { task { command = "another" } }`)
	if err := w.rollBackShop(3); !errors.Is(err, job.ErrConflict) {
		t.Errorf("rollback to a release whose job was purged: got %v", err)
	}
}

func TestReleaseWaitsForTheOneBefore(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(slowShop("two"))
	w.pass(5)
	w.release(goodShop("three"))
	w.release(goodShop("four"))
	w.pass(120)
	w.compact()
	w.restart()
	w.wantPhases(job.Succeeded, job.Running, job.Skipped, job.Pending)
	if _, err := w.Submit(w.parse(goodShop("five").String())); !errors.Is(err, job.ErrConflict) {
		t.Fatalf("a submission that doesn't wait: got %v", err)
	}
	w.endMigration()
	w.pass(120)
	w.wantPhases(job.Succeeded, job.Succeeded, job.Skipped, job.Succeeded)
	w.wantCurrent(4, "four")
	if got := w.state.Job("shop/web").Current().Author; got != "alice" {
		t.Errorf("the author is %q", got)
	}
}

type jobText string

func (t jobText) String() string { return string(t) }

func TestReleasesOfOtherJobsAllGetTheirTurn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	for _, name := range []string{"a", "b", "c"} {
		w.release(jobText(`job "shop/` + name + `" { task { command = "serve" } }`))
	}
	w.pass(60)
	w.wantPhases(job.Succeeded, job.Succeeded, job.Succeeded)
}

func TestRollbackDoesNotWaitOrKillTheMigration(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(slowShop("two"))
	w.pass(5)
	w.release(goodShop("three"))
	w.must(w.rollBackShop(0))
	w.pass(30)
	w.wantPhases(job.Succeeded, job.Stopped, job.Skipped, job.Succeeded)
	w.wantCurrent(4, "one")
	w.deploy(goodShop("five"))
	w.wantCurrent(4, "one")
	w.endMigration()
	w.pass(90)
	w.wantCurrent(5, "five")
}

func TestStopEndsTheReleases(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(slowShop("two"))
	w.pass(5)
	w.release(goodShop("three"))
	all := []string{"shop/db", "shop/migrate", "shop/web", "shop/worker"}
	w.done(w.Submit(job.Submission{Stop: all}))
	w.pass(60)
	w.wantPhases(job.Succeeded, job.Stopped, job.Skipped)
	if len(w.tasks) > 0 {
		t.Fatalf("%d tasks still run", len(w.tasks))
	}
	w.done(w.Submit(job.Submission{Stop: all, Purge: true}))
	w.pass(5)
	w.wantPhases()
	w.checkStore()
}

func TestNewReleaseReplacesOneThatCannotGoOn(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*shop){
		"a canary": func(s *shop) { s.webUpdate = `strategy = "canary"` },
		"no room":  func(s *shop) { s.more = `job "shop/new" { task { command = "new"; cpus = 100 } }` },
		"both": func(s *shop) {
			s.webUpdate, s.more = `strategy = "canary"`, `job "shop/new" { task { command = "new"; cpus = 100 } }`
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newShop(t)
			w.deploy(goodShop("two").with(edit))
			w.deploy(goodShop("three"))
			w.wantPhases(job.Succeeded, job.Stopped, job.Succeeded)
			w.wantCurrent(3, "three")
		})
	}
}

func TestCronJobRunsTheLastGoodRelease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	addCron := func(s *shop) {
		s.more = `job "shop/report" { type = "batch"; cron { schedule = "* * * * *" } task { command = "true"; ENV } }`
	}
	wantCode := func(want string) {
		t.Helper()
		j := w.state.Job("shop/report")
		if run := j.LastRun(); run.Phase != job.Succeeded || j.Version(run.Version).Spec.Task.Env["CODE"] != want {
			t.Fatalf("the last run is %+v, want one with %s", run, want)
		}
	}
	w.deploy(goodShop("one").with(addCron))
	w.release(slowShop("two").with(addCron))
	w.pass(120)
	wantCode("one")
	w.endMigration()
	w.pass(120)
	wantCode("two")
}

func TestImportRepeatsTheMigrations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	project := goodShop("one").with(func(s *shop) {
		s.more = `job "shop/files" { task { command = "store"; volume "/data" { name = "data" } } }`
	})
	w.deploy(project)
	w.deploy(project)
	w.wantRuns("shop/migrate", 1)
	w.complete(w.begin(job.VolumeRequest{Kind: job.ImportVolume, Volume: "data"}), "older")
	w.restart()
	for range 2 {
		w.deploy(project)
		w.wantRuns("shop/migrate", 2)
	}
}

func TestRollbackRepeatsNoServiceThatHasFinished(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	addSeed := func(s *shop) {
		s.more = `job "shop/seed" { restart { when = "failure" } task { command = "true"; ENV } }`
	}
	w.deploy(goodShop("one").with(addSeed))
	w.deploy(badShop("two").with(addSeed))
	w.wantCurrent(1, "one")
	if ended := w.state.Job("shop/seed").Ended; len(ended) != 2 {
		t.Errorf("it has run %d times, want once for each release", len(ended))
	}
}

func TestJobsWithoutStoredReleasesHaveAHistory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r", "r")
	for _, project := range []shop{goodShop("one"), badShop("two"), goodShop("three")} {
		w.submit("%s", project)
		w.pass(90)
	}
	w.wantPhases(job.Succeeded, job.Failed, job.Succeeded)
	w.wantCurrent(3, "three")
	w.must(w.rollBackShop(0))
	w.pass(90)
	w.wantCurrent(4, "one")
}

func TestOldReleasesKeepTheirVersions(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	for n := range job.KeptReleases + 5 {
		w.release(goodShop(fmt.Sprint(n)).with(func(s *shop) { s.migrate = "false" }))
		w.pass(10)
	}
	w.deploy(goodShop("last"))
	w.must(w.rollBackShop(0))
	w.pass(90)
	w.wantCurrent(job.KeptReleases+8, "one")
	if kept := len(w.state.Releases["shop/"]); kept > job.KeptReleases+1 {
		t.Errorf("%d releases are kept", kept)
	}
}

// Whatever people and faults do, all releases end, and the services then run the current one.
func TestAllInstancesRunTheCurrentRelease(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := newShop(t)
		for n := range rapid.IntRange(1, 8).Draw(t, "actions") {
			switch code := fmt.Sprint("code", n); rapid.IntRange(0, 5).Draw(t, "action") {
			case 0, 1:
				w.release(goodShop(code))
			case 2:
				w.release(badShop(code))
			case 3:
				w.release(goodShop(code).with(func(s *shop) { s.migrate = "false" }))
			case 4:
				if err := w.rollBackShop(0); !errors.Is(err, job.ErrNotFound) {
					w.must(err)
				}
			default:
				w.compact()
				w.restart()
			}
			w.pass(rapid.IntRange(0, 30).Draw(t, "seconds"))
		}
		w.pass(200)
		all := w.state.Releases["shop/"]
		good := all.LastGood()
		if len(all.Waiting()) > 0 || all.Latest().UnderWay() {
			t.Fatalf("%+v hasn't ended", all[len(all)-1])
		}
		w.wantCurrent(good.Number, good.VersionOf(w.state.Job("shop/web")).Spec.Task.Env["CODE"])
	})
}

func TestRollbackOfACanaryTakesItsReleaseBack(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.deploy(goodShop("two").with(func(s *shop) { s.webUpdate = `strategy = "canary"` }))
	r, err := w.Rollback("shop/web", job.Rollback{})
	w.done(r, err)
	w.pass(90)
	w.wantPhases(job.Succeeded, job.RolledBack)
	w.wantCurrent(1, "one")
	if got := w.state.Job("shop/web").Current().Number; got != r.Versions["shop/web"] {
		t.Errorf("version %d has replaced the one that the command follows", got)
	}
}

func TestFailedReleaseGivesItsSecretsBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	for _, project := range []shop{goodShop("one"), badShop("two")} {
		project.more = `job "shop/client" { task { command = "call"; secret "key" { env = "KEY" } } }`
		s := w.parse(project.String())
		s.Release, s.Secrets = &job.ReleaseRequest{}, map[string][]byte{"key": []byte(project.code)}
		w.done(w.Submit(s))
		w.pass(90)
	}
	w.wantCurrent(1, "one")
	team, client := w.state.Secrets["key"], w.state.Job("shop/client").Current().Secrets["key"]
	if string(team) != "one" || string(client) != "one" {
		t.Errorf("the team has the key %q, and the client %q", team, client)
	}
}

func TestWaitingReleaseDoesNotInheritAFailedImage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r")
	good, broken := "sha256:"+strings.Repeat("1", 64), "sha256:"+strings.Repeat("2", 64)
	release := func(project shop, digest string) {
		project.more = `job "shop/app" { task { image = "app"; command = "serve"; ENV } }`
		s := w.parse(project.String())
		s.Release, s.Jobs[len(s.Jobs)-1].Task.ImageDigest = &job.ReleaseRequest{}, digest
		w.done(w.Submit(s))
	}
	release(goodShop("one"), good)
	w.pass(90)
	release(badShop("two"), broken)
	release(goodShop("three"), broken)
	w.pass(180)
	w.wantCurrent(3, "three")
	if got := w.state.Job("shop/app").Spec().Task.ImageDigest; got != good {
		t.Errorf("the release runs %s", got)
	}
}

func TestRemovedServiceOutlastsTheMigration(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.release(jobText(strings.ReplaceAll(slowShop("two").String(), "shop/worker", "shop/renamed")), "shop/worker")
	w.pass(120)
	if got := w.serving("shop/worker"); got["work"] != 1 {
		t.Fatalf("during the migration, the worker has %v", got)
	}
	w.endMigration()
	w.pass(90)
	w.wantCurrent(2, "two")
}
