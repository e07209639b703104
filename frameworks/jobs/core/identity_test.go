package core

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const reader = `job "dump" { task { command = "dump"; volume "d" { name = "data"; read_only = true } } }`

// onAllAgents runs a test twice: with agents that check volume IDs, and with agents of an older release that don't.
func onAllAgents(t *testing.T, test func(*world)) {
	t.Parallel()
	for _, released := range []bool{false, true} {
		t.Run(fmt.Sprint("released=", released), func(t *testing.T) {
			w := guarded(t)
			w.released = released
			test(w)
			w.checkStore()
			w.checkCommitted()
		})
	}
}

func TestMachineThatReturnsEmptyStartsNothing(t *testing.T) {
	onAllAgents(t, func(w *world) {
		w.db(1, "v1", localVolume, "")
		data, rejoin := w.stored["a0"], w.lose("a0")
		w.pass(5)
		w.stored["a0"] = nil
		rejoin()
		w.restart()
		w.pass(60)
		w.equal(w.running(), "[]")
		w.contains(w.state.Job("db").Waiting, `the volume "data" was last seen on a0, which no longer has it`)
		w.contains(w.state.Job("db").Waiting, "EMPTY volume, run: mezzo job abandon db a0")
		w.stored["a0"] = data
		w.pass(5)
		w.wantVolumes(map[string][]string{"a0/data": {"v1", "v1"}})
	})
}

func TestDeletedVolumeIsMadeAgainOnlyByAbandon(t *testing.T) {
	onAllAgents(t, func(w *world) {
		w.db(1, "v1", localVolume, "")
		w.crash("db")
		w.pass(2) // short wait, so that the last check of the agent's volumes is still recent
		w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
		w.pass(2)
		delete(w.stored["a0"], "data")
		w.db(1, "v2", localVolume, "")
		w.wantVolumes(map[string][]string{})
		w.done(w.Abandon("db", "a0"))
		w.pass(10)
		w.equal(w.serving("db"), "map[v2:1]")
	})
}

func TestOtherDataUnderTheNameIsRefused(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.create("a0", "data", "stranger")
	w.crash("db")
	w.pass(30)
	w.contains(w.state.Job("db").Waiting, "now has other data under that name")
	w.wantVolumes(map[string][]string{"a0/data": {"stranger"}})
}

func TestSystemJobKeepsItsVolumes(t *testing.T) {
	onAllAgents(t, func(w *world) {
		w.submit(`job "all" { type = "system"; task { command = "x"; %s } }`, localVolume)
		w.pass(10)
		_, err := w.Abandon("all", "a1")
		w.contains(err, "not found")
		w.stored["a1"] = nil
		w.crash("all")
		w.pass(30)
		w.contains(w.state.Job("all").Waiting, "mezzo job abandon all a1")
		w.wantVolumes(map[string][]string{"a0/data": {"x", "x"}, "a2/data": {"x", "x"}})
		w.done(w.Abandon("all", "a1"))
		w.pass(30)
		w.equal(w.serving("all"), "map[x:3]")
	})
}

// An older release stored each index's agent (State.Homes), but not State.Volumes or Job.Holds. The scheduler fills them in.
func TestVolumesOfAReleaseGetRecords(t *testing.T) {
	onAllAgents(t, func(w *world) {
		w.db(2, "v1", localVolume, "")
		old := w.state.Export()
		old.Volumes, old.Jobs[0] = nil, new(*old.Jobs[0])
		old.Jobs[0].Holds = nil
		w.state = job.NewState().Apply(old)
		w.restart()
		w.pass(5)
		w.equal(w.state.Job("db").Holds, "[{local data false}]")
		w.stored["a1"] = nil
		w.crash("db")
		w.pass(30)
		w.wantVolumes(map[string][]string{"a0/data": {"v1", "v1"}})
	})
}

func TestAbandonedVolumeIsRetiredAndReadersFollow(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.submit(reader)
	w.pass(5)
	rejoin := w.lose("a0")
	w.pass(5)
	w.done(w.Abandon("db", "a0"))
	w.pass(10)
	w.equal(w.running(), "[0:dump@a1 0:v1@a1]")
	rejoin()
	w.pass(5)
	w.wantVolumes(map[string][]string{"a0/data.retired": {"v1"}, "a1/data": {"v1"}})
}

func TestAbandonOfAReaderKeepsTheWritersData(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.submit(reader)
	w.pass(5)
	w.done(w.Abandon("dump", "a0"))
	w.crash("db")
	w.pass(10)
	w.wantVolumes(map[string][]string{"a0/data": {"v1", "v1"}})
}

func TestAbandonOnTheOnlyMachineGivesAnEmptyVolume(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.db(1, "v1", localVolume, "")
	w.done(w.Abandon("db", "a0"))
	w.pass(10)
	w.wantVolumes(map[string][]string{"a0/data.retired": {"v1"}, "a0/data": {"v1"}})
}

func TestServiceKeepsItsVolumeFromWaitingJobs(t *testing.T) {
	t.Parallel()
	for name, volume := range map[string]string{"local": localVolume, "driver": clusterVolume} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.db(1, "v1", volume, "")
			r, err := w.Submit(w.parse(service("preview", 1, "preview", volume, "priority = 10")))
			w.must(err)
			w.contains(r.Note, `preview can't start yet: db writes to the volume "data", and keeps it until it's stopped`)
			w.always = func() { w.equal(len(w.state.Instances("preview")), "0") }
			for range 3 { // the backoff grows with each crash
				w.crash("db")
				w.pass(3)
				w.restart()
			}
			w.db(1, "v2", volume, "")
			w.db(1, "false", volume, "")
			w.equal(w.serving("db"), "map[v2:1]")
			w.always = w.checkWriters
			w.done(w.Submit(job.Submission{Stop: []string{"db"}}))
			w.pass(10)
			w.equal(w.serving("preview"), "map[preview:1]")
		})
	}
}

func TestScalingToZeroLetsAnotherJobWrite(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.db(0, "v1", localVolume, "")
	w.submit(`job "migrate" { type = "batch"; task { command = "true"; %s } }`, localVolume)
	w.pass(10)
	w.wantVolumes(map[string][]string{"a0/data": {"v1", "true"}})
}

const anonymousVolume = `volume "/data" { name = "own"; anonymous = true }`

func TestAnonymousVolumesLastUntilThePurge(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.db(2, "v1", anonymousVolume, "")
	w.crash("db")
	w.pass(10)
	w.always = func() { w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 1, "true") }
	w.db(2, "v2", anonymousVolume, "")
	w.always = func() {}
	w.done(w.Submit(job.Submission{Stop: []string{"db"}}))
	w.pass(10)
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v1", "v1", "v2"}, "a0/own.anonymous-1": {"v1", "v1", "v2"}})
	_, err := w.Submit(w.parse(service("copy", 1, "x", anonymousVolume, "")))
	w.contains(err, "belongs to the job db")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.db(1, "v3", anonymousVolume, "")
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v3"}})
	w.checkStore()
}

func TestAnonymousVolumeOfAReleaseStays(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", `volume "/data" { name = "own" }`, "")
	w.db(1, "v2", anonymousVolume, "")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.pass(10)
	w.db(1, "v3", anonymousVolume, "")
	w.wantVolumes(map[string][]string{"a0/own": {"v1", "v2"}, "a0/own.anonymous-0": {"v3"}})
}

func TestVolumeWithTheSameNameStaysAnonymous(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", anonymousVolume, "")
	w.db(1, "v2", `volume "/data" { name = "own" }`, "")
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v1", "v2"}})
}

func TestAnonymousVolumeWaitsForItsMachine(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", anonymousVolume, "")
	rejoin := w.lose("a0")
	w.pass(600)
	w.restart()
	w.pass(30)
	w.equal(w.running(), "[]")
	w.contains(w.state.Job("db").Waiting, "mezzo job abandon db a0")
	rejoin()
	w.pass(10)
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v1", "v1"}})

	rejoin = w.lose("a0")
	w.pass(10)
	w.done(w.Abandon("db", "a0"))
	w.pass(10)
	rejoin()
	w.pass(5)
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0.retired": {"v1", "v1"}, "a1/own.anonymous-0": {"v1"}})
}

func TestPurgeDoesNotWaitForAnAnonymousVolumesMachine(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", anonymousVolume, "")
	rejoin := w.lose("a0")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.pass(5)
	if w.state.Job("db") != nil {
		t.Fatal("the job is still there")
	}
	rejoin()
	w.pass(5)
	w.wantVolumes(map[string][]string{})
}

func TestUpdateAndRollbackKeepUnmentionedAnonymousVolumes(t *testing.T) {
	w := guarded(t)
	w.db(0, "v1", `image = "db"`, "")
	w.db(1, "v2", `image = "db";`+anonymousVolume, "")
	w.db(1, "v3", `image = "db"`, "")
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v2", "v3"}})
	w.done(w.Rollback("db", job.Rollback{Version: 1}))
	if !w.state.Job("db").Spec().Task.HasVolume(isAnonymous) {
		t.Error("the rollback has dropped the volume")
	}
}

func TestImageVolumes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.imageVolumes = map[string][]string{"db:1": {"/rows"}, "db:2": {"/rows"}}
	run := func(image, command string, keep bool) job.Receipt {
		s := w.parse(service("db", 2, command, fmt.Sprintf("image = %q", image), fmt.Sprintf("keep_image_volumes = %t", keep)))
		s.Jobs[0].ImageVolumePrefix = "web_db"
		r, err := w.Submit(s)
		w.done(r, err)
		w.pass(40)
		return r
	}
	run("db:1", "v1", false)
	w.contains(w.state.VolumeNotes(w.state.Job("db"), w.time), "/rows isn't kept")
	run("db:1", "v1", true)
	w.crash("db")
	w.pass(10)
	before := w.launches
	w.equal(run("db:1", "v1", true).Versions, "map[db:2]")
	w.equal(w.launches-before, "0")
	run("db:2", "v2", true)
	j := w.state.Job("db")
	name := j.Spec().Task.Volumes[0].Name
	writes := []string{"files of v1", "v1", "v1", "v2"}
	w.wantVolumes(map[string][]string{"a0/" + name + ".anonymous-0": writes, "a0/" + name + ".anonymous-1": writes})
	w.equal(w.state.VolumeNotes(j, w.time), "[]")
	w.checkStore()
	w.checkCommitted()
}

func TestRefusalForImageVolumesIsNoFailure(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.imageVolumes = map[string][]string{"db": {"/rows", "/logs"}}
	s := w.parse(service("db", 5, "v1", `image = "db"`, "keep_image_volumes = true"))
	s.Jobs[0].ImageVolumePrefix = "db"
	w.done(w.Submit(s))
	w.pass(15)
	if j := w.state.Job("db"); j.LastFailure != nil || j.Deployment.Phase != job.Succeeded || len(w.stored["a0"]) != 10 {
		t.Errorf("last failure %v, deployment %s, %d volumes; want a deployment without failures, and 10", j.LastFailure, j.Deployment.Phase, len(w.stored["a0"]))
	}
}

func TestNeverStartedInstanceLeavesNoRecord(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("db", 1, "v1", localVolume, ""))
	w.pass(1)
	w.report(w.state.Instances("db")[0].ID, mesos.TaskState_TASK_FAILED, nil)
	w.done(w.Submit(job.Submission{Stop: []string{"db"}}))
	w.equal(len(w.state.Volumes), "0")
}

func TestAbandonRetiresOtherDataUnderTheName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.db(1, "v1", localVolume, "")
	w.create("a0", "data", "stranger")
	w.crash("db")
	w.pass(10)
	w.done(w.Abandon("db", "a0"))
	w.pass(30)
	w.wantVolumes(map[string][]string{"a0/data.retired": {"stranger"}, "a0/data": {"v1"}})
}

func TestCopyThatCannotBeRetiredIsNeverMounted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.released = true
	w.db(1, "v1", localVolume, "")
	w.done(w.Abandon("db", "a0"))
	w.pass(60)
	w.contains(w.state.Job("db").Waiting, "the agent is too old; or delete that data with: mezzo job volume delete data --on a0")
	w.wantVolumes(map[string][]string{"a0/data": {"v1"}})
	w.released = false
	w.pass(60)
	w.wantVolumes(map[string][]string{"a0/data.retired": {"v1"}, "a0/data": {"v1"}})
}

func TestPurgeEndsBeforeTheNextRun(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", anonymousVolume, "")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	_, err := w.Submit(w.parse(service("db", 1, "v2", anonymousVolume, "")))
	w.contains(err, "still being purged")
}

func TestLeavingAnAnonymousVolumeBehindWarns(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", anonymousVolume, "")
	named := service("db", 1, "v2", `volume "/data" { name = "data"; read_only = true }`, "")
	const want = "are NOT in the volume data; they stay in own.anonymous-0"
	w.contains(w.planOf(named).Notes, "run needs --force")
	r, err := w.Submit(w.parse(named))
	w.done(r, err)
	w.contains(r.Note, want)
	w.contains(w.state.VolumeNotes(w.state.Job("db"), w.time), want)
}
