package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// scaledEarlier returns a world with a job that an older release scaled from 2 to 1. Index 0 wasn't serving at the time, so the
// instance that remains is index 1, on a0.
func scaledEarlier(t *testing.T, then func(*world)) *world {
	return storedEarlier(t, func(w *world) {
		w.db(2, "v1", localVolume, "")
		w.db(1, "v1", localVolume, "")
		then(w)
		w.pass(5)
		w.compact()
		all := append(w.state.Instances("db"), w.state.Job("db").Ended...)
		for _, p := range w.tasks {
			all = append(all, &p.Instance)
		}
		for _, i := range all {
			i.Index = 1 - i.Index
		}
	})
}

// The agent list arrives only after the scheduler's first steps, so the scheduler starts without knowing the machines.
func TestOldIndexAboveTheCountKeepsItsData(t *testing.T) {
	nothing, stop := func(*world) {}, func(w *world) { w.done(w.Submit(job.Submission{Stop: []string{"db"}})) }
	t.Run("running", func(t *testing.T) {
		w := scaledEarlier(t, nothing)
		w.pass(15)
		w.checkStore()
		w.equal([]any{w.launches, w.serving("db"), w.state.Instances("db")[0].Index}, "[2 map[v1:1] 0]")
	})
	for name, when := range map[string][2]func(*world){"updated": {nothing, nothing}, "stopped before": {stop, nothing}, "stopped after": {nothing, stop}} {
		t.Run(name, func(t *testing.T) {
			w := scaledEarlier(t, when[0])
			when[1](w)
			w.db(1, "v2", localVolume, "")
			w.checkStore()
			w.checkCommitted()
			w.equal(w.running(), "[0:v2@a0]")
		})
	}
}

func TestFailedFirstLaunchLeavesNoHome(t *testing.T) {
	for name, c := range map[string]struct {
		states []mesos.TaskState
		want   string
	}{
		"failed":      {[]mesos.TaskState{mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_FAILED}, "[0:v1@a1]"},
		"refused":     {[]mesos.TaskState{mesos.TaskState_TASK_ERROR}, "[0:v1@a1]"},
		"dropped":     {[]mesos.TaskState{mesos.TaskState_TASK_DROPPED}, "[0:v1@a1]"},
		"ran":         {[]mesos.TaskState{mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FAILED}, "[]"},
		"ran late":    {[]mesos.TaskState{mesos.TaskState_TASK_KILLING, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_KILLED}, "[]"},
		"gone":        {[]mesos.TaskState{mesos.TaskState_TASK_GONE}, "[]"},
		"unreachable": {[]mesos.TaskState{mesos.TaskState_TASK_UNREACHABLE, mesos.TaskState_TASK_FAILED}, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.submit("%s", service("db", 1, "v1", localVolume, ""))
			w.pass(1)
			w.restart()
			id := step.Sorted(w.tasks)[0].Instance.ID
			for _, state := range c.states {
				w.report(id, state, nil)
			}
			w.machines[0].Closed = true
			w.pass(5)
			w.checkStore()
			w.equal(w.running(), c.want)
		})
	}
}

func TestFailedLaterLaunchKeepsTheHome(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	for range 2 {
		w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED, nil)
		w.machines[0].Closed = w.launches > 1
		w.pass(1)
	}
	w.pass(5)
	w.equal([]any{w.launches, w.running()}, "[2 []]")
}

// Cloned machines can have the same host name and port.
func TestClonesAreNotOneMachine(t *testing.T) {
	for name, volume := range map[string]string{"local": localVolume, "cluster": clusterVolume} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.always, w.machines = func() {}, w.machines[:2]
			w.onlyOn(1, func() { w.db(1, "v1", volume, "") })
			w.machines[0].Host = "a1"
			w.pass(1)
			w.db(1, "v3", volume, `affinity "rack" { is = "`+map[string]string{"local": "a", "cluster": "b"}[name]+`" }`)
			w.equal(w.layout(), "[0 1]")
			w.cutOff(1)
			w.pass(5)
			clear(w.tasks)
			w.machines = w.machines[:1]
			w.compact()
			w.restart()
			w.pass(15)
			w.checkStore()
			w.equal(w.running(), "[]")
			w.done(w.Abandon("db", "a1"))
			w.pass(5)
			w.equal(w.layout(), "[1]")
		})
	}
}
