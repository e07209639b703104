package core

import (
	"encoding/json"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// array submits a job whose tasks run until the test ends them.
func (w *world) array(count, parallel int, task, more string) {
	w.Helper()
	w.submit(`job "a" { type = "batch"; count = %d; max_parallel = %d; task { command = "x"; %s } %s }`, count, parallel, task, more)
}

// finish ends all tasks, and then advances the clock by one second. It adds each index's successes to the successes map.
func (w *world) finish(successes map[int]int, fails func(index int) bool) {
	for _, p := range step.Sorted(w.tasks) {
		if i := p.Instance; !p.killed && fails(i.Index) {
			w.report(i.ID, mesos.TaskState_TASK_FAILED, nil)
		} else if !p.killed {
			successes[i.Index]++
			w.report(i.ID, mesos.TaskState_TASK_FINISHED, nil)
		}
	}
	w.pass(1)
}

func (w *world) finishAll(seconds int, successes map[int]int, fails func(index int) bool) {
	for range seconds {
		w.finish(successes, fails)
	}
}

func (w *world) checkOnce(successes map[int]int, count int) {
	w.Helper()
	for index := range count {
		w.equal([]int{index, successes[index]}, fmt.Sprint([]int{index, 1}))
	}
	run := w.state.Job("a").LastRun()
	w.equal([]any{len(successes), run.Succeeded, run.Phase}, fmt.Sprint([]any{count, count, job.Succeeded}))
}

func noIndex(int) bool { return false }

// Whatever happens, each index succeeds exactly once, and the number of tasks never exceeds the job's parallel limit.
func TestEachIndexSucceedsOnce(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w, successes, count, parallel := newWorld(t, "a", "b"), map[int]int{}, pick(t, 1, 7, 30), pick(t, 1, 4, 20)
		w.always = func() { w.equal(len(w.tasks) <= parallel, "true") }
		task := pick(t, "cpus = 1", `volume "data" { name = "data"; shared = true }`)
		submit := func(t *rapid.T) {
			if j := w.state.Job("a"); j == nil || j.LastRun().Phase != job.Succeeded {
				w.array(count, parallel, fmt.Sprintf("mem = %d; %s", pick(t, 10, 20), task),
					fmt.Sprintf(`restart { retries = %d; max_failed = %d; max_delay = "2s" }`, pick(t, 0, 2), pick(t, 0, 3)))
			}
		}
		submit(t)
		t.Repeat(map[string]func(*rapid.T){
			"submit":  submit,
			"stop":    func(*rapid.T) { w.done(w.Submit(job.Submission{Stop: []string{"a"}})) },
			"restart": func(*rapid.T) { w.compact(); w.restart() },
			"close":   func(t *rapid.T) { a := &w.machines[pick(t, 0, 1)]; a.Closed = !a.Closed },
			"finish":  func(t *rapid.T) { w.finish(successes, func(int) bool { return pick(t, false, false, true) }) },
			"lose": func(t *rapid.T) {
				if len(w.tasks) > 0 {
					w.report(pick(t, step.Sorted(w.tasks)...).Instance.ID, mesos.TaskState_TASK_GONE, nil)
				}
			},
			"kill": func(t *rapid.T) {
				if len(w.tasks) > 0 {
					w.done(w.Submit(job.Submission{Kill: []string{pick(t, step.Sorted(w.tasks)...).Instance.ID}}))
				}
			},
			"": func(t *rapid.T) { w.step(); w.pass(pick(t, 0, 1)); w.checkStore() },
		})
		w.machines[0].Closed, w.machines[1].Closed = false, false
		for range 2 { // submit twice, because indexes that failed earlier can make the first run fail
			submit(t)
			for n := 0; n < 100 && w.state.Job("a").LastRun().Phase.Active(); n++ {
				w.finish(successes, noIndex)
			}
		}
		w.checkCommitted()
		w.checkOnce(successes, count)
	})
}

func TestStepsOfAnArrayDontGrow(t *testing.T) {
	t.Parallel()
	largest := func(count int) (size int) {
		w := newWorld(t, "a")
		w.always = func() {
			data, _ := json.Marshal(w.last.Change)
			size = max(size, len(data))
			for _, e := range w.cache.Jobs {
				for _, d := range e.Demands {
					w.equal(len(d.Indexes) <= 20, "true")
				}
			}
		}
		w.array(count, 20, "", "")
		w.finishAll(20, map[int]int{}, noIndex)
		w.equal(w.state.Job("a").LastRun().Succeeded, "380")
		return size
	}
	if small, large := largest(1000), largest(job.MaxArray); large > small+10 {
		t.Errorf("a step stores %d bytes for a small array, and %d for a large one", small, large)
	}
}

func TestFailuresDelayOnlyTheirIndex(t *testing.T) {
	t.Parallel()
	w, successes := newWorld(t, "a"), map[int]int{}
	const limits = `restart { retries = 2; delay = "1m" }`
	bad := func(index int) bool { return index == 0 || index >= 3 && index <= 5 }
	w.array(50, 2, "", limits)
	w.finishAll(35, successes, bad)
	w.equal([]any{len(successes), w.launches, w.state.Job("a").Waiting}, "[46 54 pausing after repeated failures: TASK_FAILED]")
	w.restart()
	w.finishAll(35, successes, bad)
	w.equal([]any{w.launches, w.state.Job("a").LastRun().Message}, "[58 4 of 50 indexes failed: 0, 3-5]")

	w.contains(w.planOf(`job "a" { type = "batch"; count = 50; max_parallel = 2; task { command = "x" } }`).Notes, "the 46 indexes that have succeeded")
	w.array(50, 2, "mem = 256", limits)
	w.finishAll(4, successes, noIndex)
	w.checkOnce(successes, 50)
}

func TestBrokenArraysEndEarly(t *testing.T) {
	t.Parallel()
	always := func(int) bool { return true }
	w := newWorld(t, "a")
	w.array(100_000, 50, "", "")
	w.finishAll(10, nil, always)
	w.contains(w.state.Job("a").LastRun().Message, "150 indexes failed, and restart.max_failed is 100: 0-149")
	w.equal(w.launches, "150")

	w.array(100_000, 50, `user = "other"`, `restart { retries = 5; delay = "1h"; max_delay = "1h" }`)
	w.finishAll(30, nil, always)
	w.equal([]any{w.state.Job("a").LastRun().Array.Next, len(w.tasks)}, "[100 0]")
}

func TestArraysStartOver(t *testing.T) {
	t.Parallel()
	const before, after = `job "before" { type = "batch"; task { command = "true"; user = %q } }`, `after = ["before"]`
	for name, change := range map[string]func(*world){
		"another task":  func(w *world) { w.array(10, 2, `env = { A = "b" }`, after) },
		"another count": func(w *world) { w.array(11, 2, "", after) },
		"new input":     func(w *world) { w.submit(before, "b"); w.array(10, 2, "", after) },
		"restart": func(w *world) {
			w.done(w.Submit(job.Submission{Jobs: []job.Spec{*w.cache.Jobs["a"].Spec()}, Restart: true}))
		},
		"purge": func(w *world) {
			_, _ = w.Submit(job.Submission{Stop: []string{"a"}, Purge: true})
			w.array(10, 2, "", after)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a")
			w.submit(before, "a")
			w.pass(3)
			w.array(10, 2, "", after)
			w.finishAll(7, map[int]int{}, func(index int) bool { return index == 9 })
			w.equal(w.state.Job("a").LastRun().Succeeded, "9")
			change(w)
			w.pass(5)
			run := w.state.Job("a").LastRun()
			w.equal([]any{run.Phase, run.Succeeded, run.Array.Next, len(w.state.Job("a").Runs[0].Array.Failed)}, "[running 0 2 0]")
		})
	}
}

func TestCapChangesWhileAnArrayRuns(t *testing.T) {
	t.Parallel()
	w, successes := newWorld(t, "a"), map[int]int{}
	w.array(30, 2, "", "")
	w.finishAll(3, successes, noIndex)
	w.array(30, 10, "", "")
	w.pass(1)
	w.equal([]any{len(w.tasks), w.launches, len(w.state.Job("a").Runs)}, "[10 14 1]")
	w.finishAll(3, successes, noIndex)
	w.checkOnce(successes, 30)
}

func TestArraySaysWhyItWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.array(30, 10, "cpus = 4", "")
	w.pass(2)
	w.equal([]any{len(w.tasks), w.state.Job("a").Waiting}, "[2 ]")
	w.pass(3)
	w.contains(w.state.Job("a").Waiting, "without 4 cpus free")
}

func TestLargeCountsMakeArrays(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "a" { type = "batch"; count = 100000; task { command = "x" } }`)
	w.equal([]int{w.state.Job("a").Wanted, w.state.Job("a").LastRun().Count()}, "[10000 100000]")
}

func TestArrayRemembersEachIndexAcrossRuns(t *testing.T) {
	t.Parallel()
	for count, want := range map[int]int{job.MaxKeptIndexes: job.MaxKeptIndexes, job.MaxKeptIndexes + 1: job.RecentEnded} {
		w, successes := newWorld(t, "a", "b", "c", "d", "e"), map[int]int{}
		w.array(count, 100, "cpus = 0.01; mem = 1", "")
		w.finishAll(20, successes, func(index int) bool { return index%100 == 3 })
		w.restart()
		w.array(count, 100, "cpus = 0.01; mem = 2", "")
		w.finishAll(5, successes, noIndex)
		w.restart()
		w.checkOnce(successes, count)
		j := w.state.Job("a")
		results, _ := job.Split(j.Ended, func(i *job.Instance) bool { return i.Phase == job.Succeeded && j.LastRun().Includes(i) })
		if got := len(job.IndexesOf(results)); got != want {
			t.Errorf("an array of %d remembers the results of %d indexes, want %d", count, got, want)
		}
	}
}
