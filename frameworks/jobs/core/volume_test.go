package core

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	localVolume   = `volume "data" { name = "data" }`
	clusterVolume = `volume "data" { name = "data"; driver = "ebs" }`
	sharedVolume  = `volume "data" { name = "data"; driver = "ebs"; shared = true }`
)

func service(name string, n int, command, volume, more string) string {
	return fmt.Sprintf(`job %q { count = %d; task { command = %q; cpus = 1; %s } %s }`, name, n, command, volume, more)
}

func (w *world) db(n int, command, volume, more string) {
	w.Helper()
	w.submit("%s", service("db", n, command, volume, more))
	w.pass(40)
}

// checkWriters fails the test if several running tasks write to one volume, unless they all declare the volume shared.
func (w *world) checkWriters() {
	writers := map[string][]job.Volume{}
	for _, p := range w.tasks {
		for _, v := range p.Version.Spec.Task.Volumes {
			key := v.Driver + "/" + v.Name
			if v.Driver == "" {
				key += "@" + p.Instance.Host
			}
			if givenUp := w.cache.Instances[p.Instance.ID] == nil; !v.ReadOnly && (!v.Shared || !givenUp) {
				writers[key] = append(writers[key], v)
			}
		}
	}
	for key, all := range writers {
		if len(all) > 1 && slices.ContainsFunc(all, func(v job.Volume) bool { return !v.Shared }) {
			w.Fatalf("%d tasks write to %s", len(all), key)
		}
	}
}

// running returns the tasks as INDEX:COMMAND@HOST.
func (w *world) running() (all []string) {
	for _, p := range w.tasks {
		all = append(all, fmt.Sprintf("%d:%s@%s", p.Instance.Index, p.Version.Spec.Task.Command, p.Instance.Host))
	}
	slices.Sort(all)
	return all
}

// guarded returns a world with three agents, in which no two tasks may write to one volume.
func guarded(t *testing.T) *world {
	t.Parallel()
	w := newWorld(t, "a", "b", "c")
	w.always = w.checkWriters
	w.pass(1)
	return w
}

// onlyOn closes all agents but the given one while it calls start, so that new instances run there. Then it reopens all agents.
func (w *world) onlyOn(agent int, start func()) {
	for n := range w.machines {
		w.machines[n].Closed = n != agent
	}
	w.pass(1)
	start()
	for n := range w.machines {
		w.machines[n].Closed = false
	}
}

func TestUpdatesEndTheWriterFirst(t *testing.T) {
	for strategy, trial := range map[string]string{
		job.Rolling: "[0:v2@a0 1:v2@a1 2:v2@a2]", job.Canary: "[0:v2@a0 1:v1@a1 2:v1@a2]", job.BlueGreen: "[0:v2@a0 1:v2@a1 2:v2@a2]",
	} {
		t.Run(strategy, func(t *testing.T) {
			w, update := guarded(t), fmt.Sprintf(`update { strategy = %q }`, strategy)
			w.db(3, "v1", localVolume, update)
			w.always = func() {
				w.checkWriters()
				w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 2, "true")
			}
			plan := w.planOf(service("db", 3, "v2", localVolume, update))
			w.contains(plan.Notes, "the old instance stops before the new one starts")
			w.equal(plan.Problem, "")
			w.db(3, "v2", localVolume, update)
			w.equal(w.running(), trial)
			if strategy != job.Rolling {
				w.done(w.Promote("db"))
			}
			w.pass(30)
			w.db(3, "false", localVolume, update)
			w.equal([]any{w.running(), w.state.Job("db").Deployment.Rollback}, "[[0:v2@a0 1:v2@a1 2:v2@a2] true]")
		})
	}
}

func TestSharedAndReadOnlyVolumesOverlap(t *testing.T) {
	for _, volume := range []string{sharedVolume, `volume "d" { name = "d"; shared = true }`, `volume "d" { name = "d"; read_only = true }`} {
		t.Run(volume, func(t *testing.T) {
			w := guarded(t)
			w.db(2, "v1", volume, "")
			w.always = func() { w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 2, "true") }
			w.equal(w.planOf(service("db", 2, "v2", volume, "")).Notes, "[]")
			w.db(2, "v2", volume, "")
			w.equal(w.serving("db"), "map[v2:2]")
		})
	}
}

func TestSecondWriterWaits(t *testing.T) {
	w := guarded(t)
	w.contains(w.planOf(service("db", 2, "v1", clusterVolume, "")).Problem, "shared = true")
	w.db(2, "v1", clusterVolume, "")
	w.contains(w.state.Job("db").Waiting, "shared = true")
	w.submit("%s", service("other", 1, "x", sharedVolume, ""))
	w.pass(5)
	w.contains(w.state.Job("other").Waiting, "writes to the volume")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}}))
	w.pass(5)
	w.equal(w.serving("other"), "map[x:1]")
}

func TestInstanceReturnsToItsVolume(t *testing.T) {
	w := guarded(t)
	w.onlyOn(2, func() { w.db(1, "v1", localVolume, "rebalance = true") })
	w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED, nil)
	w.pass(5)
	w.equal(w.running(), "[0:v1@a2]")
	for _, name := range []string{"db", "renamed"} {
		w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
		w.pass(5)
		w.compact()
		w.restart()
		w.submit("%s", service(name, 1, name, localVolume, ""))
		w.pass(5)
		w.equal(w.running(), "[0:"+name+"@a2]")
	}
	w.submit(`job "backup" { type = "batch"; task { command = "x"; volume "d" { name = "data"; read_only = true } } }`)
	w.pass(5)
	w.equal(w.running(), "[0:renamed@a2 0:x@a2]")
	w.submit("%s", service("elsewhere", 1, "y", localVolume, `constraint "rack" { is = "b" }`))
	w.pass(5)
	w.equal(w.running(), "[0:renamed@a2 0:x@a2 0:y@a1]")
}

func TestScalingKeepsEachIndexWithItsData(t *testing.T) {
	w := guarded(t)
	w.db(3, "v1", localVolume, "")
	w.Probed(step.Sorted(w.tasks)[0].Instance.ID, job.Healthy, "sick", false)
	w.db(1, "v1", localVolume, "")
	w.equal(w.running(), "[0:v1@a0]")
	w.machines[1].Closed = true
	w.db(3, "v1", localVolume, "")
	w.equal(w.running(), "[0:v1@a0 2:v1@a2]")
	w.contains(w.state.Job("db").Waiting, `instance 1 needs its local volume "data" on a1, an agent that is disconnected`)
}

func TestMaintenanceAndDrainWaitForTheUser(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.Fleet.Announce("inverse", "a0", w.time.Add(time.Minute), time.Time{})
	w.pass(30)
	w.equal([]any{w.running(), w.launches}, "[[0:v1@a0] 1]")
	w.contains(w.state.Job("db").Waiting, "mezzo job volume move data --on a0")
	w.machines[0].Draining, w.machines[0].Closed = true, true
	w.report(step.Sorted(w.tasks)[0].Instance.ID, mesos.TaskState_TASK_GONE, nil)
	w.pass(30)
	w.equal(w.running(), "[]")
	w.contains(w.state.Job("db").Waiting, "mezzo job abandon db a0")
	_, err := w.Abandon("db", "a1")
	w.contains(err, "not found")
	w.done(w.Abandon("db", "a0"))
	w.restart()
	w.pass(5)
	w.equal(w.running(), "[0:v1@a1]")
}

func TestWriterStaysIfItsReplacementCannotStart(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	const elsewhere = `constraint "rack" { is = "b" }`
	w.contains(w.planOf(service("db", 1, "v2", localVolume, elsewhere)).Problem, "mezzo job abandon db a0")
	w.db(1, "v2", localVolume, elsewhere)
	w.equal(w.running(), "[0:v1@a0]")
	w.contains(w.state.Job("db").Waiting, `on a0, an agent where rack isn't "b"`)
	w.done(w.Abandon("db", "a0"))
	w.pass(15)
	w.equal(w.running(), "[0:v2@a1]")
}

// cutOff makes an agent unreachable. Its tasks keep running.
func (w *world) cutOff(agent int) {
	w.machines[agent].Closed = true
	for _, p := range step.Sorted(w.tasks) {
		if p.Instance.Agent == w.machines[agent].ID {
			p.away = true
			w.report(p.Instance.ID, mesos.TaskState_TASK_UNREACHABLE, nil)
		}
	}
}

func (w *world) reconnect(agent int) {
	w.machines[agent].Closed, w.machines[agent].Draining = false, false
	for _, p := range step.Sorted(w.tasks) {
		if p.away && p.Instance.Agent == w.machines[agent].ID {
			p.away = false
			if p.age == 0 { // the task started while its agent was cut off
				p.age++
				w.mount(p)
			}
			w.report(p.Instance.ID, mesos.TaskState_TASK_RUNNING, nil)
		}
	}
}

func TestUnreachableWriterIsWaitedFor(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", clusterVolume, "")
	w.cutOff(0)
	w.pass(30)
	w.contains(w.state.Job("db").Waiting, "may still write")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.cutOff(0) // the master answers the KILL call with TASK_UNREACHABLE
	w.restart()
	w.db(1, "v2", clusterVolume, "")
	w.contains(w.state.Job("db").Waiting, "mezzo job abandon db a0")
	w.reconnect(0)
	w.pass(15)
	w.equal(w.running(), "[0:v2@a0]")

	w.cutOff(0)
	clear(w.tasks) // the machine is off
	w.done(w.Abandon("db", "a0"))
	w.pass(5)
	w.equal(w.running(), "[0:v2@a1]")
}

func TestAgentReturnsWithAnotherID(t *testing.T) {
	w := guarded(t)
	w.machines[1].Host, w.machines[1].Port = "a2", 5052 // another agent on that machine, with its own volumes
	w.onlyOn(2, func() { w.db(1, "v1", localVolume, "") })
	w.cutOff(2)
	clear(w.tasks)
	away := w.machines[2]
	w.machines = w.machines[:2]
	w.pass(15)
	w.equal(w.running(), "[]")
	away.ID, away.Closed = "new", false
	w.machines = append(w.machines, away)
	w.pass(5)
	w.equal(w.layout(), "[0 0 1]")
}

func TestTaskFromAfterTheBackupEndsFirst(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", clusterVolume, "")
	backup, old := w.state, step.Sorted(w.tasks)[0].Instance.ID
	w.db(1, "v2", clusterVolume, "")
	w.state = backup
	w.restart()
	stranger := step.Sorted(w.tasks)[0]
	stranger.away = true // the task is slow to end
	w.report(stranger.Instance.ID, mesos.TaskState_TASK_RUNNING, nil)
	w.report(old, mesos.TaskState_TASK_UNKNOWN, nil)
	w.pass(5)
	stranger.away = false
	w.pass(5)
	w.equal(w.serving("db"), "map[v1:1]")
}

func TestMaxPerHoldsDuringUpdates(t *testing.T) {
	w := guarded(t)
	w.always = func() { w.equal(slices.Max(w.layout()) <= 1, "true") }
	const unique = `constraint "hostname" { max_per = 1 }`
	w.db(3, "v1", "", unique)
	w.contains(w.planOf(service("db", 3, "v2", "", unique)).Problem, "max_unavailable")
	w.db(3, "v2", "", unique)
	w.equal(w.serving("db"), "map[v1:3]")
	w.contains(w.state.Job("db").Waiting, "max_unavailable")
	w.db(3, "v2", "", unique+`update { max_unavailable = 1 }`)
	w.equal(w.serving("db"), "map[v2:3]")
}

func TestRebalancingKeepsMaxPer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.db(1, "v1", "", `rebalance = true; constraint "rack" { max_per = 1 } affinity "hostname" { is = "a1" }`)
	w.join("a")
	w.pass(20)
	w.equal([]any{w.layout(), w.state.Job("db").Waiting}, "[[1 0] ]")
}

func TestListOfVolumesIsLimited(t *testing.T) {
	w := guarded(t)
	w.db(1, "v1", localVolume, "")
	w.state = w.state.Apply(job.Change{Homes: map[string][]job.Home{"purged old": slices.Repeat([]job.Home{{Host: "a1"}}, volume.MaxHomes/volume.HomeSize)}})
	w.restart()
	w.pass(1)
	w.db(1, "v2", localVolume, "")
	other := w.parse(service("db", 1, "v3", `volume "d" { name = "other" }`, ""))
	_, err := w.Submit(other)
	w.contains(err, "mezzo job volume delete")
	w.done(w.Abandon("purged", "a1"))
	w.done(w.Submit(other))
}

// storedEarlier returns a world whose jobs look as if they were stored in format 3.
// It starts the jobs with shared volumes, and then strips the fields that format 3 doesn't have.
func storedEarlier(t *testing.T, start func(*world)) *world {
	t.Parallel()
	w := newWorld(t, "a", "b", "c")
	start(w)
	w.pass(10)
	w.compact()
	w.state.Homes = nil
	for _, j := range w.state.Jobs() {
		j.Settled = false
		for _, v := range j.Versions {
			v.Sharing, v.Spec.Task.Volumes[0].Shared = nil, false
		}
		for _, i := range slices.Concat(w.state.Instances(j.Name), j.Ended) {
			i.AgentPort = 0
		}
	}
	w.downgrade()
	return w
}

func TestOldJobsKeepSharing(t *testing.T) {
	w := storedEarlier(t, func(w *world) {
		w.submit("%s", service("db", 3, "v1", sharedVolume, "")+service("other", 1, "x", sharedVolume, ""))
	})
	before := slices.Sorted(maps.Keys(w.tasks))
	w.db(3, "v1", clusterVolume, "")
	w.equal(slices.Sorted(maps.Keys(w.tasks)), fmt.Sprint(before))
	w.report(before[0], mesos.TaskState_TASK_FAILED, nil)
	w.report(before[3], mesos.TaskState_TASK_FAILED, nil)
	w.pass(5)
	w.equal([]any{w.serving("db"), w.serving("other")}, "[map[v1:3] map[x:1]]")

	w.always = func() { w.equal(len(w.serving("db")) <= 1, "true") }
	w.db(3, "v2", clusterVolume, "")
	w.equal(w.serving("db"), "map[v2:3]")
	w.always = func() { w.equal(job.Count(w.state.Instances("db"), (*job.Instance).Serving) >= 3, "true") }
	w.db(3, "v3", sharedVolume, "")
	w.equal(w.serving("db"), "map[v3:3]")
}

func TestOldJobsGetHomes(t *testing.T) {
	w := storedEarlier(t, func(w *world) {
		w.onlyOn(1, func() { w.db(1, "v1", localVolume, "") })
		w.onlyOn(2, func() {
			w.submit("%s", service("stopped", 1, "x", `volume "d" { name = "more" }`, ""))
			w.pass(5)
			w.done(w.Submit(job.Submission{Stop: []string{"stopped"}}))
		})
	})
	w.always = w.checkWriters
	w.submit("%s", service("stopped", 1, "x", `volume "d" { name = "more" }`, ""))
	w.db(1, "v2", localVolume, "")
	w.equal(w.running(), "[0:v2@a1 0:x@a2]")
	w.machines[0].Closed, w.machines[2].Closed = true, true
	w.db(2, "v2", localVolume, "")
	w.equal(w.serving("db"), "map[v2:1]")
}
