package core

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const atMostOne = "at_most_one = true;"

// oneCopyEach returns a world that runs the service web. The test fails if two tasks ever have the same index.
func oneCopyEach(t rapid.TB, count int) *world {
	w := newWorld(t, "r", "r", "r")
	w.always = func() {
		seen := map[int]string{}
		for id, p := range w.tasks {
			if other := seen[p.Instance.Index]; other != "" {
				w.Fatalf("%s and %s both have the index %d", id, other, p.Instance.Index)
			}
			seen[p.Instance.Index] = id
		}
	}
	w.web(count, "v1", atMostOne)
	w.pass(20)
	return w
}

// isolate cuts off a machine. Its tasks keep running.
func (w *world) isolate(n int) {
	w.machines[n].Closed = true
	for _, p := range step.Sorted(w.tasks) {
		if p.Instance.Agent == w.machines[n].ID {
			p.away = true
			w.report(p.Instance.ID, mesos.TaskState_TASK_UNREACHABLE, nil)
		}
	}
	w.step()
}

func (w *world) rejoin(n int) {
	w.machines[n].Closed = false
	for _, p := range step.Sorted(w.tasks) {
		if p.Instance.Agent == w.machines[n].ID && p.away {
			p.away = false
			w.report(p.Instance.ID, mesos.TaskState_TASK_RUNNING, new(true))
		}
	}
	w.step()
}

// machineOfWeb returns the number of the machine with web's first instance.
func (w *world) machineOfWeb() int { return int(w.state.Instances("web")[0].Agent[1] - '0') }

func TestAtMostOneWaitsForAMachineThatIsCutOff(t *testing.T) {
	w := oneCopyEach(t, 1)
	n := w.machineOfWeb()
	w.isolate(n)
	w.pass(100)
	w.restart()
	w.web(1, "v2", atMostOne)
	w.pass(100)
	w.contains(w.state.Job("web").Waiting, fmt.Sprint("TWO copies will run, and then run: mezzo job abandon web a", n))
	w.rejoin(n)
	w.pass(20)
	w.equal(w.serving("web"), "map[v2:1]")
	w.checkStore()
}

func TestAtMostOneGoesOnAfterAbandon(t *testing.T) {
	w := oneCopyEach(t, 1)
	n, old := w.machineOfWeb(), w.state.Instances("web")[0].ID
	w.isolate(n)
	w.always = func() {}
	w.done(w.Abandon("web", w.machines[n].Host))
	w.pass(10)
	w.equal(w.serving("web"), "map[v1:1]")

	// The abandoned task reappears, and is slow to end. No new instance may start in the meantime.
	w.report(old, mesos.TaskState_TASK_RUNNING, nil)
	w.report(w.state.Instances("web")[0].ID, mesos.TaskState_TASK_FAILED, nil)
	w.pass(10)
	w.contains(w.state.Job("web").Waiting, "waiting for "+old+" to end")
	w.rejoin(n)
	w.pass(10)
	w.equal(w.serving("web"), "map[v1:1]")
}

func TestAtMostOneUpdatesOneAtATime(t *testing.T) {
	w := oneCopyEach(t, 3)
	unique := w.always
	w.keep(2, 3)
	enough := w.always
	w.always = func() { unique(); enough() }
	w.web(3, "v2", atMostOne)
	w.pass(2)
	w.contains(w.state.Job("web").Waiting, "to end, because the job has at_most_one")
	w.pass(60)
	w.equal(w.serving("web"), "map[v2:3]")
	w.equal(w.state.Job("web").Deployment.Phase, string(job.Succeeded))
}

func TestAtMostOneStopsFirstInADrain(t *testing.T) {
	w := oneCopyEach(t, 1)
	n := w.machineOfWeb()
	w.drain(n)
	w.equal(w.drained(w.machines[n].ID, 20), "[web stops before it's replaced: the job has at_most_one]")
	w.pass(10)
	w.equal(w.serving("web"), "map[v1:1]")
	w.equal(w.layout()[n], "0")
}

// Whatever happens, no index has two tasks, and the service ends up with all of its instances.
func TestAtMostOneUnderRandomChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count := rapid.IntRange(1, 4).Draw(t, "count")
		w := oneCopyEach(t, count)
		deploy := func(command string) {
			update := rapid.SampledFrom([]string{"", "update { max_surge = 3 }", "update { max_unavailable = 2 }", "rebalance = true"}).Draw(t, "update")
			w.web(count, command, atMostOne+update)
		}
		machine := rapid.IntRange(0, 2)
		t.Repeat(map[string]func(*rapid.T){
			"update": func(t *rapid.T) { deploy(rapid.SampledFrom([]string{"v1", "v2", "liar"}).Draw(t, "command")) },
			"scale":  func(t *rapid.T) { count = rapid.IntRange(0, 4).Draw(t, "count"); deploy("v1") },
			"restart": func(*rapid.T) {
				w.done(w.Submit(job.Submission{Jobs: []job.Spec{*w.state.Job("web").Spec()}, Restart: true}))
			},
			"stop":      func(*rapid.T) { w.done(w.Submit(job.Submission{Stop: []string{"web"}})) },
			"cut":       func(t *rapid.T) { w.isolate(machine.Draw(t, "machine")) },
			"reconnect": func(t *rapid.T) { w.rejoin(machine.Draw(t, "machine")) },
			"failover":  func(*rapid.T) { w.restart() },
			"wait":      func(t *rapid.T) { w.pass(rapid.IntRange(1, 15).Draw(t, "seconds")) },
		})
		for n := range w.machines {
			w.rejoin(n)
		}
		deploy("last")
		w.pass(120)
		w.equal(w.serving("web")["last"], fmt.Sprint(count))
		w.equal(len(w.tasks), fmt.Sprint(count))
	})
}

func TestAtMostOneWaitsWithAnAnonymousVolume(t *testing.T) {
	w := newWorld(t, "a")
	w.db(1, "v1", anonymousVolume, atMostOne)
	w.join("b")
	old := w.state.Instances("db")[0].ID
	w.lose("a0")
	w.pass(100)
	instances := w.state.Instances("db")
	w.equal(len(instances), "1")
	w.equal(instances[0].ID, old)
}

func TestAtMostOneWaitsForASurplusIndex(t *testing.T) {
	w := newWorld(t, "r", "r")
	w.web(2, "v1", "")
	w.pass(20)
	for _, i := range w.state.Instances("web") {
		if i.Index == 0 {
			w.report(i.ID, mesos.TaskState_TASK_FAILED, nil)
			delete(w.tasks, i.ID)
		}
	}
	w.always = func() { w.equal(len(w.tasks) <= 1, "true") }
	w.web(1, "v1", atMostOne)
	w.pass(30)
	w.equal(w.state.Instances("web")[0].Index, "0")
	w.equal(w.serving("web"), "map[v1:1]")
}

func TestAtMostOneLeavesTimeForAKillThatNobodyReports(t *testing.T) {
	w := oneCopyEach(t, 1)
	old := w.state.Instances("web")[0]
	w.Update(&mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &old.ID}, State: mesos.TaskState_TASK_GONE_BY_OPERATOR.Enum(), Source: mesos.TaskStatus_SOURCE_MASTER.Enum(),
	})
	w.pass(5) // the old task is still there
	w.contains(w.state.Job("web").Waiting, "waiting for the lost instance to end")
	delete(w.tasks, old.ID)
	w.pass(60)
	w.equal(w.serving("web"), "map[v1:1]")
}
