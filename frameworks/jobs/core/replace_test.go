package core

import (
	"maps"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const sharedLocalVolume = `volume "d" { name = "d"; shared = true }`

func TestAnchoredInstanceMakesRoom(t *testing.T) {
	for name, c := range map[string]struct{ task, more string }{
		"port":    {sharedLocalVolume + `port "a" { static = 80 } health {}`, ""},
		"memory":  {`volume "d" { name = "d"; read_only = true } mem = 60000;`, `constraint "rack" { group_by = 3 }`},
		"max_per": {sharedLocalVolume, `constraint "hostname" { max_per = 1 }`},
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.db(2, "v1", c.task, c.more)
			w.always = func() { w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 1, "true") }
			plan := w.planOf(service("db", 2, "v2", c.task, c.more))
			w.db(2, "v2", c.task, c.more)
			w.equal(w.running(), "[0:v2@a0 1:v2@a1]")
			w.contains(plan.Notes, "the old instance stops before the new one starts")
			w.equal(plan.Problem, "")

			canary := c.more + `update { strategy = "canary" }`
			w.contains(w.planOf(service("db", 2, "v3", c.task, canary)).Problem, "rolling update")
			w.db(2, "v3", c.task, canary)
			w.equal(w.running(), "[0:v2@a0 1:v2@a1]")
			w.contains(w.state.Job("db").Waiting, "rolling update")
		})
	}
}

func TestAnchoredInstancesWithRoomForOneMoreKeepServing(t *testing.T) {
	w, task := guarded(t), sharedLocalVolume+"mem = 30000;"
	w.onlyOn(0, func() { w.db(2, "v1", task, "") })
	w.always = func() { w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 2, "true") }
	w.db(2, "v2", task, "update { max_surge = 2 }")
	w.equal(w.running(), "[0:v2@a0 1:v2@a0]")
}

func TestCanaryEndsNothingIfOtherWritersBlockIt(t *testing.T) {
	for name, c := range map[string]struct{ shared, exclusive string }{
		"cluster": {sharedVolume, clusterVolume}, "local": {sharedLocalVolume, `volume "d" { name = "d" }`},
	} {
		t.Run(name, func(t *testing.T) {
			const canary = `update { strategy = "canary" }`
			w := storedEarlier(t, func(w *world) { w.onlyOn(0, func() { w.db(3, "v1", c.shared, canary) }) })
			w.pass(1)
			before := slices.Sorted(maps.Keys(w.tasks))
			plan := w.planOf(service("db", 3, "v2", c.exclusive, canary))
			w.db(3, "v2", c.exclusive, canary)
			w.equal(w.serving("db"), "map[v1:3]")
			w.contains(w.state.Job("db").Waiting, "shared = true")
			w.contains(plan.Problem, "shared = true")
			w.report(before[0], mesos.TaskState_TASK_FAILED, nil)
			w.pass(5)
			w.equal(w.serving("db"), "map[v1:3]")
			w.db(3, "v2", c.shared, canary)
			w.equal(w.serving("db"), "map[v1:3 v2:1]")
		})
	}
}

func TestOldJobAtCountZeroSharesAsBefore(t *testing.T) {
	for was, want := range map[int]string{1: "map[v1:1]", 2: "map[v1:2]"} {
		t.Run(want, func(t *testing.T) {
			w := storedEarlier(t, func(w *world) {
				w.db(was, "v1", sharedVolume, "")
				w.db(0, "v1", sharedVolume, "")
			})
			w.db(2, "v1", clusterVolume, "")
			w.equal(w.serving("db"), want)
		})
	}
}
