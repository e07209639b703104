package core

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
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
				for range pick(t, 2, cache.KeptVersions/2) {
					w.Submit(s)
				}
			},
			"compact":  func(*rapid.T) { w.compact() },
			"rollback": func(t *rapid.T) { w.Rollback(pick(t, names...), job.Rollback{Version: pick(t, 0, 1, 2)}) },
			"promote":  func(*rapid.T) { w.Promote("web") },
			"stop": func(t *rapid.T) {
				w.Submit(job.Submission{Stop: []string{pick(t, names...)}, Purge: pick(t, false, true)})
			},
			"restart": func(*rapid.T) { w.restart() },
			"drain":   func(t *rapid.T) { a := &w.machines[pick(t, 0, 2)]; a.Draining, a.Closed = !a.Closed, !a.Closed },
			"crash": func(t *rapid.T) {
				if len(w.tasks) > 0 {
					w.report(pick(t, step.Sorted(w.tasks)...).Instance.ID, pick(t, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_GONE), nil)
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

// checkPlaces checks that no agent has more tasks of a job than max_per allows when one starts, and that each index with a local
// volume runs where it first did.
func (w *world) checkPlaces(homes map[string]string) {
	for _, p := range step.Sorted(w.tasks) {
		if key := fmt.Sprint(p.Instance.Job, " ", p.Instance.Index); p.age > 0 && p.Version.Spec.Task.HasVolume(job.Volume.Local) {
			homes[key] = cmp.Or(homes[key], p.Instance.Host)
			w.equal(p.Instance.Host, homes[key])
		}
	}
	for _, a := range w.last.Answers {
		for at, l := range a.Launches {
			i, s, n := l.Instance, l.Version.Spec, 0
			for _, p := range w.tasks {
				later := slices.ContainsFunc(a.Launches[at+1:], func(o placement.Launch) bool { return o.Instance.ID == p.Instance.ID })
				if !later && p.Instance.Job == i.Job && p.Instance.Host == i.Host && w.cache.Instances[p.Instance.ID] != nil {
					n++
				}
			}
			if len(s.Constraints) > 0 && n > s.Constraints[0].MaxPer {
				w.Fatalf("%s has %d tasks on %s", i.Job, n, i.Host)
			}
			if key := fmt.Sprint(i.Job, " ", i.Index); s.Task.HasVolume(job.Volume.Local) {
				w.equal(i.Host, cmp.Or(homes[key], i.Host))
			}
		}
	}
}

// Whatever happens, a volume has one writer, max_per holds, and instances stay with their data. Afterwards, the job can still be updated.
func TestVolumesAreSafe(t *testing.T) {
	t.Parallel()
	names := []string{"db", "other", "cron"}
	rapid.Check(t, func(t *rapid.T) {
		w, homes := newWorld(t, "a", "b", "c"), map[string]string{}
		w.always = func() { w.checkWriters(); w.checkPlaces(homes) }
		volume := func(t *rapid.T) string {
			return fmt.Sprintf(`volume "data" { name = "data"; %s; %s }`, pick(t, "", "", `driver = "ebs"`), pick(t, "", "", "", "shared = true", "read_only = true"))
		}
		t.Repeat(map[string]func(*rapid.T){
			"service": func(t *rapid.T) {
				s := w.parse(service(pick(t, "db", "db", "other"), pick(t, 0, 1, 1, 2, 3), pick(t, "v1", "v2", "liar"), pick(t, volume(t), localVolume, ""),
					pick(t, "", `update { strategy = "blue-green" }`, `update { strategy = "canary" }`, `update { max_unavailable = 2; max_surge = 0 }`, "rebalance = true;")+
						pick(t, "", `constraint "hostname" { max_per = 1 }`)))
				s.Restart = pick(t, false, true)
				w.done(w.Submit(s))
			},
			"cron": func(t *rapid.T) {
				w.submit(`job "cron" { type = "batch"; count = 2; task { command = %q; %s } cron { schedule = "@every 7s"; overlap = "replace" } }`, pick(t, "true", "x"), volume(t))
			},
			"rollback": func(t *rapid.T) { _, _ = w.Rollback(pick(t, names...), job.Rollback{Version: pick(t, 0, 1, 2)}) },
			"promote":  func(*rapid.T) { _, _ = w.Promote("db") },
			"stop": func(t *rapid.T) {
				_, _ = w.Submit(job.Submission{Stop: []string{pick(t, names...)}, Purge: pick(t, false, true)})
			},
			"restart":     func(*rapid.T) { w.compact(); w.restart() },
			"maintenance": func(t *rapid.T) { w.Fleet.Announce("", pick(t, "a0", "a1"), w.time, w.time.Add(20*time.Second)) },
			"drain":       func(t *rapid.T) { a := &w.machines[pick(t, 0, 2)]; a.Draining, a.Closed = true, true },
			"cut off":     func(t *rapid.T) { w.cutOff(pick(t, 0, 1)) },
			"reconnect":   func(t *rapid.T) { w.reconnect(pick(t, 0, 1, 2)) },
			"sicken": func(t *rapid.T) {
				if len(w.tasks) > 0 {
					w.Probed(pick(t, step.Sorted(w.tasks)...).Instance.ID, job.Healthy, "sick", true)
				}
			},
			"": func(t *rapid.T) { w.step(); w.pass(pick(t, 0, 1, 3, 12)); w.checkStore() },
		})
		for n := range w.machines {
			w.reconnect(n)
		}
		for _, name := range names[1:] {
			_, _ = w.Submit(job.Submission{Stop: []string{name}})
		}
		w.db(1, "last", localVolume, "")
		w.equal([]any{w.serving("db"), len(w.tasks), w.state.Job("db").Deployment.Phase}, "[map[last:1] 1 succeeded]")
		w.checkCommitted()
	})
}
