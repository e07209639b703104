package core

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func pick[T any](t *rapid.T, choices ...T) T { return rapid.SampledFrom(choices).Draw(t, "choice") }

// Whatever versions follow each other, and whenever the leader changes, updates stay within their limits.
func TestUpdatesKeepTheirLimits(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w, n, surge := newWorld(t, "a", "b", "c", "d"), pick(t, 1, 2, 5), pick(t, 0, 1, 3)
		unavailable, strategy := max(pick(t, 0, 1, 2), 1-surge), pick(t, job.Rolling, job.Canary, job.BlueGreen)
		update := fmt.Sprintf(`update { strategy = %q; auto_promote = true; max_surge = %d; max_unavailable = %d; deadline = "20s"; drain = "1s" }`, strategy, surge, unavailable)
		w.web(n, "v0", update)
		w.pass(8)
		if w.keep(n-unavailable, n+surge); strategy != job.Rolling {
			w.keep(n-unavailable, 32)
		}
		for range 4 {
			w.web(n, pick(t, "v0", "v1", "v2", "sick", "liar", "false"), update)
			if w.pass(rapid.IntRange(0, 25).Draw(t, "seconds")); pick(t, false, true) {
				w.restart()
			}
		}
		w.pass(80)
		j := w.state.Job("web")
		w.equal([]any{j.Deployment.Phase, len(w.tasks), w.serving("web")[j.Current().Spec.Task.Command]}, fmt.Sprint([]any{job.Succeeded, n, n}))
	})
}

// Whatever happened before, each job ends up as last submitted, and stopping it leaves nothing behind. The store always matches the core.
func TestJobsConverge(t *testing.T) {
	t.Parallel()
	names := []string{"web", "all", "work"}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, "a", "a", "b")
		others := func(system, batch string) {
			w.SetAgents(w.list())
			w.submit(`job "all" { type = "system"; task { command = %q } } job "work" { type = "batch"; count = 3; task { command = %q } }`, system, batch)
		}
		t.Repeat(map[string]func(*rapid.T){
			"service": func(t *rapid.T) {
				w.web(pick(t, 0, 1, 4), pick(t, "v1", "v2", "liar", "sick"), pick(t, "", `update { strategy = "blue-green" }`, `update { strategy = "canary" }`,
					`update { auto_rollback = false }`, `rebalance = true`, `constraint "rack" { max_per = 1 }`))
			},
			"others": func(t *rapid.T) { others(pick(t, "v1", "v2", "false"), pick(t, "true", "false", "endless")) },
			"burst": func(t *rapid.T) { // several changes in one step, which can push versions and runs out of the history
				s := w.parse(`job "work" { type = "batch"; count = 3; task { command = "true" } }`)
				s.Restart, s.Secrets = true, map[string][]byte{"s": []byte(pick(t, "", "a", "b"))}
				for range pick(t, 2, keptVersions/2) {
					w.Submit(s)
				}
			},
			"compact":  func(*rapid.T) { w.compact() },
			"rollback": func(t *rapid.T) { w.Rollback(pick(t, names...), pick(t, 0, 1, 2), "") },
			"promote":  func(*rapid.T) { w.Promote("web") },
			"stop": func(t *rapid.T) {
				w.Submit(job.Submission{Stop: []string{pick(t, names...)}, Purge: pick(t, false, true)})
			},
			"restart": func(*rapid.T) { w.restart() },
			"drain":   func(t *rapid.T) { a := &w.machines[pick(t, 0, 2)]; a.Draining, a.Closed = !a.Closed, !a.Closed },
			"crash": func(t *rapid.T) {
				if len(w.tasks) > 0 {
					w.report(pick(t, sorted(w.tasks)...).Instance.ID, pick(t, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_GONE), nil)
				}
			},
			"": func(t *rapid.T) { w.step(); w.pass(pick(t, 0, 1, 8)); w.checkStore() },
		})
		for n := range w.machines {
			w.machines[n].Draining, w.machines[n].Closed = false, false
		}
		w.web(3, "last", "")
		others("last", "true")
		w.pass(70)
		w.checkStore()
		w.equal([]any{w.serving("web"), w.serving("all"), w.state.Job("work").LastRun().Phase, len(w.tasks)}, "[map[last:3] map[last:3] succeeded 6]")
		w.done(w.Submit(job.Submission{Stop: names, Purge: true}))
		w.pass(7)
		w.equal([]any{w.state.Jobs(), w.state.Export().Instances, w.tasks, w.last.Wanting, w.last.Wake.IsZero()}, "[[] [] map[] false true]")
		w.checkCommitted()
	})
}
