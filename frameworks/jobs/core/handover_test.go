package core

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

// captures is the part of a world that simulates the agents' handovers.
type captures struct {
	// held has the command of the task whose files an agent holds, by the name of the scratch volume.
	held map[string]string
	// copyError makes copies fail. With slowCopies, they don't end.
	copyError  string
	slowCopies bool
	// hiddenTasks keeps the agents from finding the tasks that they run.
	hiddenTasks bool
}

// attempt answers as the scheduler and an agent would. A task's files count as one write, "files of COMMAND". The command "idle" has none.
func (w *world) attempt(a Attempt) jobproto.Capture {
	command, held := w.held[a.Scratch]
	p, host := w.tasks[a.Task], a.At.Host
	switch {
	case w.copyError != "" && !held:
		return jobproto.Capture{State: jobproto.CaptureRefused, Error: w.copyError}
	case a.From != "" && w.inUse(host, a.From):
		w.Fatalf("%s is copied while it's in use", a.From)
	case a.From != "":
		return jobproto.Capture{State: jobproto.CaptureDone, ID: w.create(host, a.Scratch, w.stored[host][a.From].writes...).id}
	case !held && (p == nil || w.hiddenTasks):
		return jobproto.Capture{State: jobproto.CaptureUnknown}
	case !held:
		w.held = job.Merge(w.held, map[string]string{a.Scratch: p.Version.Spec.Task.Command})
		return jobproto.Capture{State: jobproto.CapturePreparing}
	case p != nil:
		return jobproto.Capture{State: jobproto.CaptureReady}
	case w.slowCopies || w.copyError != "":
		return jobproto.Capture{State: jobproto.CaptureCopying, Error: w.copyError}
	case command == "idle":
		return jobproto.Capture{State: jobproto.CaptureUnchanged}
	}
	return jobproto.Capture{State: jobproto.CaptureDone, ID: w.create(host, a.Scratch, "files of "+command).id}
}

const (
	withImage   = `image = "db";`
	namedAtData = withImage + `volume "/data" { name = "data" }`
)

func (w *world) wantDeployment(phase job.Phase) {
	w.Helper()
	if j := w.state.Job("db"); j.Deployment.Phase != phase {
		w.Fatalf("the deployment is %s (%s; %s), want %s", j.Deployment.Phase, j.Deployment.Message, j.Waiting, phase)
	}
}

func TestNewVolumeGetsTheFiles(t *testing.T) {
	for name, c := range map[string]struct {
		count      int
		task, more string
		want       map[string][]string
	}{
		"named":  {1, namedAtData, "", map[string][]string{"a0/data": {"files of v1", "v2"}}},
		"shared": {1, withImage + `volume "/data" { name = "data"; shared = true }`, "", map[string][]string{"a0/data": {"files of v1", "v2"}}},
		"canary": {1, namedAtData, `update { strategy = "canary"; auto_promote = true }`, map[string][]string{"a0/data": {"files of v1", "v2"}}},
		"members": {2, namedAtData, `constraint "hostname" { max_per = 1 }`, map[string][]string{
			"a0/data": {"files of v1", "v2"}, "a1/data": {"files of v1", "v2"},
		}},
		"anonymous": {2, withImage + anonymousVolume, `constraint "rack" { is = "b" }`, map[string][]string{
			"a1/own.anonymous-0": {"files of v1", "v2"}, "a1/own.anonymous-1": {"files of v1", "v2"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for failover := range 12 {
				w := newWorld(t, "a", "b", "c")
				w.db(c.count, "v1", withImage, c.more)
				w.always = func() {
					if serving := job.Count(w.state.Instances("db"), (*job.Instance).Serving); serving < c.count-1 {
						t.Fatalf("%d instances serve", serving)
					}
				}
				w.submit("%s", service("db", c.count, "v2", c.task, c.more))
				w.pass(failover)
				w.restart()
				w.pass(60)
				w.wantVolumes(c.want)
				w.wantDeployment(job.Succeeded)
				w.checkStore()
				w.checkCommitted()
			}
		})
	}
}

func TestRollbackKeepsHandedOverFiles(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", withImage, "")
	w.db(1, "false", namedAtData, "")
	w.pass(120)
	writes := w.stored["a0"]["data"].writes
	if w.serving("db")["v1"] != 1 || writes[0] != "files of v1" || writes[len(writes)-1] != "v1" {
		t.Errorf("%v serve, and the volume has %v; want v1, with its files", w.serving("db"), writes)
	}
}

func TestInstanceWithoutFilesGetsAnEmptyVolume(t *testing.T) {
	w := guarded(t)
	w.db(1, "idle", withImage, "")
	w.db(1, "v2", namedAtData, "")
	w.wantVolumes(map[string][]string{"a0/data": {"v2"}})
}

func TestFailedSpareCopyLeavesTheInstanceRunning(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", withImage, "")
	w.copyError = "the files don't fit"
	w.db(1, "v2", namedAtData, "")
	w.contains(w.state.Job("db").Current().Reason, w.copyError)
	if w.launches != 1 || w.serving("db")["v1"] != 1 || len(w.state.Volumes)+len(w.state.Homes) > 0 {
		t.Fatalf("%d launches, %v serve, records %v; want the first instance, and no volume", w.launches, w.serving("db"), w.state.Volumes)
	}
	forced := w.parse(service("db", 1, "v2", namedAtData, ""))
	forced.Force = true
	w.done(w.Submit(forced))
	w.pass(40)
	w.wantDeployment(job.Succeeded)
}

func TestInstanceKeepsRunningIfItsAgentCannotFindIt(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", withImage, "")
	w.hiddenTasks = true
	w.db(1, "v2", namedAtData, "")
	w.pass(700) // past the update's deadline
	if w.launches != 1 || w.serving("db")["v1"] != 1 || len(w.state.Volumes) > 0 {
		t.Fatalf("%d launches, %v serve, records %v; want the first instance, and no volume", w.launches, w.serving("db"), w.state.Volumes)
	}
}

func TestPurgeSaysThatItWaitsForACopy(t *testing.T) {
	w := guarded(t)
	w.stopForHandover()
	w.cutOff(0)
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.pass(60)
	w.contains(w.state.Job("db").Waiting, "mezzo job abandon db a0")
	w.done(w.Abandon("db", "a0"))
	w.pass(5)
	if j := w.state.Job("db"); j != nil {
		t.Errorf("the job is still there, and says %q", j.Waiting)
	}
}

// stopForHandover deploys a version with a volume, and returns when the old instance has ended, but its files aren't copied yet.
func (w *world) stopForHandover() {
	w.db(1, "v1", withImage, "")
	w.slowCopies = true
	w.db(1, "v2", namedAtData, "")
	w.equal(w.running(), "[]")
}

func TestLongCopyMissesNoDeadline(t *testing.T) {
	w := guarded(t)
	w.stopForHandover()
	w.pass(1200)
	w.slowCopies = false
	w.pass(30)
	w.wantVolumes(map[string][]string{"a0/data": {"files of v1", "v2"}})
}

func TestFailedLastCopyIsRepeated(t *testing.T) {
	w := guarded(t)
	w.stopForHandover()
	w.slowCopies, w.copyError = false, "the disk is full"
	w.pass(60)
	w.contains(w.state.Job("db").Waiting, w.copyError)
	w.copyError = ""
	w.pass(60)
	w.wantVolumes(map[string][]string{"a0/data": {"files of v1", "v1"}})
}

func TestJobWaitsIfTheAgentLosesTheFiles(t *testing.T) {
	w := guarded(t)
	w.stopForHandover()
	w.held = nil
	w.pass(120)
	w.contains(w.state.Job("db").Waiting, "the volume data.retired-")
	w.wantVolumes(map[string][]string{})
	w.done(w.Abandon("db", "a0"))
	w.pass(30)
	w.wantVolumes(map[string][]string{"a0/data": {"v1"}})
}

func TestMigrationGetsTheHandedOverFiles(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", withImage, "")
	const shared = withImage + `volume "/data" { name = "data"; shared = true }`
	w.submit("%s", batchOn("migrate", "", shared)+service("db", 1, "v2", shared, `after = ["migrate"]`))
	w.pass(90)
	writes := slices.DeleteFunc(w.stored["a0"]["data"].writes, func(command string) bool { return command == "v1" })
	if want := []string{"files of v1", "true", "v2"}; !slices.Equal(writes, want) {
		t.Errorf("the volume has %v, want %v", writes, want)
	}
}

func TestNamedVolumeGetsTheFilesOfAnAnonymousOne(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", withImage+anonymousVolume, "")
	w.copyError = "the files don't fit"
	w.db(1, "v2", namedAtData, "")
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0": {"v1", "v1"}})
	w.copyError = ""
	w.db(1, "v2", namedAtData, "")
	w.done(w.Rollback("db", job.Rollback{Version: 1}))
	w.pass(40)
	w.wantVolumes(map[string][]string{"a0/own.anonymous-0.retired": {"v1", "v1"}, "a0/data": {"v1", "v1", "v2", "v1"}})
	w.checkStore()
	w.checkCommitted()
}

func TestHandoverNeverTakesAnIndexFromItsVolume(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", namedAtData, `constraint "rack" { is = "a" }`)
	w.db(1, "v2", withImage, `constraint "rack" { is = "b" }`)
	w.db(2, "v3", namedAtData, "")
	for _, i := range w.state.Instances("db") {
		if i.Index == 0 {
			wantSame(w, i.Host, "a0")
		}
	}
	if got, want := w.stored["a0"]["data"].writes, []string{"v1", "v3"}; !slices.Equal(got, want) {
		t.Errorf("the volume of index 0 has %v, want %v", got, want)
	}
}

func TestObstaclesToHandovers(t *testing.T) {
	const onRackA = `constraint "rack" { is = "a" }`
	for want, c := range map[string]struct {
		count      int
		task, more string
	}{
		"several instances would fill it":  {2, `volume "/data" { name = "data"; shared = true }`, ""},
		"it exists already":                {1, `volume "/data" { name = "results"; shared = true }`, ""},
		"it isn't a local volume":          {1, `volume "/data" { name = "data"; driver = "nfs" }`, ""},
		"it's read-only":                   {1, `volume "/data" { name = "data"; read_only = true }`, ""},
		"the new instance can't run on a0": {1, `volume "/data" { name = "data" }`, `constraint "rack" { is = "b" }`},
	} {
		t.Run(want, func(t *testing.T) {
			w := guarded(t)
			w.submit("%s", batchOn("other", onRackA, sharedResults))
			w.db(c.count, "v1", withImage, onRackA)
			covered, err := w.Covers(w.parse(service("db", c.count, "v2", withImage+c.task, c.more)))
			if w.must(err); len(covered) != c.count || covered[0].Obstacle != want {
				t.Errorf("got %+v", covered)
			}
		})
	}
}
