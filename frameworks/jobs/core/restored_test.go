package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// search answers the core's search for unknown tasks, as a master does.
func (w *world) search() {
	for _, agent := range w.Unsearched() {
		for _, p := range step.Sorted(w.tasks) {
			if p.Instance.Agent == agent && p.age > 0 {
				w.reportFrom(agent, p.Instance.ID, mesos.TaskState_TASK_RUNNING)
			}
		}
		w.Searched(agent)
	}
}

func (w *world) reportFrom(agent, task string, state mesos.TaskState) {
	w.Update(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &task}, AgentId: &mesos.AgentID{Value: &agent}, State: &state})
}

func wantSame[T comparable](w *world, got, want T) {
	if w.Helper(); got != want {
		w.Fatalf("got %v, want %v", got, want)
	}
}

func (w *world) restoreBackup(backup *job.State) {
	w.state = backup.Apply(job.AfterRestore(backup.Export()))
	w.restart()
}

// After the backup, the job "old" is replaced by "new", which has the same volume and is slow to end. Its machine is also
// the last to come back.
func TestRestoredWriterWaitsForAnyUnknownTask(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct {
		volume     string
		newMachine int
	}{
		"local":   {localVolume, 0},
		"network": {clusterVolume, 1},
	} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t, "a", "b", "c")
			w.onlyOn(0, func() { w.submit(`job "old" { task { command = "old"; %s } }`, c.volume); w.pass(15) })
			backup, old := w.state, w.state.Instances("old")[0]
			w.done(w.Submit(job.Submission{Stop: []string{"old"}}))
			w.pass(15)
			w.onlyOn(c.newMachine, func() { w.submit(`job "new" { task { command = "new"; %s } }`, c.volume); w.pass(15) })
			stranger := w.tasks[w.state.Instances("new")[0].ID]

			stranger.away, w.machines[c.newMachine].Closed = true, true
			w.restoreBackup(backup)
			w.reportFrom(old.Agent, old.ID, mesos.TaskState_TASK_GONE)
			w.pass(30)
			wantSame(w, len(w.tasks), 1)
			w.machines[c.newMachine].Closed = false
			w.pass(30)
			wantSame(w, len(w.tasks), 1)
			w.contains(w.state.Job("old").Waiting, "waiting for "+stranger.Instance.ID+" to end")

			stranger.away = false
			w.pass(15)
			wantSame(w, len(w.tasks), 1)
			wantSame(w, w.serving("old")["old"], 1)
		})
	}
}

func TestRestoredAtMostOneWaitsForAllAgents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.onlyOn(0, func() { w.submit(`job "one" { at_most_one = true; task { command = "x" } }`); w.pass(15) })
	backup, first := w.state, w.state.Instances("one")[0]
	w.onlyOn(1, func() { w.report(first.ID, mesos.TaskState_TASK_FAILED, nil); w.pass(30) })
	second := step.Sorted(w.tasks)[0]

	second.away, w.machines[1].Closed = true, true
	w.restoreBackup(backup)
	w.reportFrom(first.Agent, first.ID, mesos.TaskState_TASK_GONE)
	w.pass(60)
	wantSame(w, len(w.tasks), 1)
	second.away, w.machines[1].Closed = false, false
	w.pass(15)
	wantSame(w, len(w.tasks), 1)
	wantSame(w, second.killed, true)
	wantSame(w, w.serving("one")["x"], 1)
}

func TestRestoredInstanceIsReadyOnceReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "web" { task { command = "x" } }`)
	w.pass(15)
	w.restart() // an ordinary failover
	wantSame(w, w.serving("web")["x"], 1)

	w.machines[0].Closed = true
	w.restoreBackup(w.state)
	w.pass(60)
	w.restart()
	w.pass(1)
	wantSame(w, w.serving("web")["x"], 0)
	wantSame(w, w.state.Instances("web")[0].Message, job.NotReported)

	w.machines[0].Closed = false
	w.pass(1)
	wantSame(w, w.serving("web")["x"], 1)
	wantSame(w, w.state.Instances("web")[0].Message, "")
	wantSame(w, w.launches, 1)
}
