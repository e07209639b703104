package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// registry is a fake image registry that decides how pulls end. The image "typo" doesn't exist.
type registry struct {
	// stalled lists the agents whose pulls never finish.
	stalled []string
	// end, if it isn't 0, is the task state that every pull ends in. The status has no message.
	end mesos.TaskState
	// pulled has "IMAGE on AGENT" for each pull that has succeeded.
	pulled []string
	// digests has what every tag means on each agent. The other agents report no digests.
	digests map[string]string
}

func (w *world) pull(p *process) {
	switch id, image := p.Instance.ID, p.Version.Spec.Task.Image; {
	case slices.Contains(w.registry.stalled, p.Instance.Agent):
	case w.registry.end != 0:
		w.report(id, w.registry.end, nil)
	case image == "typo":
		w.Update(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_FAILED.Enum(),
			Message: new("Failed to launch container: " + pullonly.Failed + "no such tag"),
		})
		delete(w.tasks, id)
	default:
		w.registry.pulled = append(w.registry.pulled, image+" on "+p.Instance.Agent)
		w.report(id, mesos.TaskState_TASK_FINISHED, nil)
	}
}

// images returns "IMAGE on AGENT" for each of a job's instances that isn't being stopped.
func (w *world) images(name string) (all []string) {
	for _, i := range w.state.Instances(name) {
		if job.Live(i) {
			all = append(all, w.state.Job(name).TaskOf(i).Image+" on "+i.Agent)
		}
	}
	slices.Sort(all)
	return all
}

func (w *world) pulling() (n int) {
	for id := range w.tasks {
		n += step.Rank(job.IsPull(id))
	}
	return n
}

const withVolume = `job "db" { task { image = %q; volume "/data" { name = "data" } } }`

// stoppingFirst maps case names to job files. In each job, the old instance must stop before the new one starts.
var stoppingFirst = map[string]string{
	"volume":      withVolume,
	"at_most_one": `job "db" { at_most_one = true; task { image = %q } }`,
	"fixed port":  `job "db" { task { image = %q; no_port_check = true; port "db" { static = 80 } } update { max_unavailable = 1 } }`,
	"no CPUs":     `job "db" { task { image = %q; cpus = 8 } update { max_unavailable = 1 } }`,
	"no memory":   `job "db" { task { image = %q; mem = 100000 } update { max_unavailable = 1 } }`,
	"system":      `job "db" { type = "system"; task { image = %q } update { max_surge = 0; max_unavailable = 1 } }`,
	"canary":      `job "db" { task { image = %q; volume "/data" { name = "data" } } update { strategy = "canary"; auto_promote = true } }`,
}

// pullingWorld returns a world in which an update from the image v1 to v2 waits for its pull.
func pullingWorld(t *testing.T, file string, racks ...string) *world {
	t.Helper()
	w := newWorld(t, racks...)
	w.pass(1)
	w.submit(file, "v1")
	w.pass(20)
	w.registry.stalled = []string{"a0"}
	w.submit(file, "v2")
	w.pass(60)
	w.equal(w.images("db"), "[v1 on a0]")
	w.equal(w.state.Job("db").Waiting, "pulling image v2 on a0")
	return w
}

func TestUpdatePullsBeforeItStops(t *testing.T) {
	t.Parallel()
	for name, file := range stoppingFirst {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := pullingWorld(t, file, "a")
			w.equal(w.tasks[w.state.Job("db").Pulling.ID].Instance.Agent, "a0")
			w.equal(job.NameOfInstance(w.state.Job("db").Pulling.ID), "db") // identity tokens need the job's name in the pull's ID
			w.checkStore()
			w.registry.stalled = nil
			w.pass(1)
			w.equal(w.images("db"), "[]")
			w.pass(30)
			j := w.state.Job("db")
			w.equal([]any{w.images("db"), w.registry.pulled, j.Deployment.Phase, j.Pulling}, "[[v2 on a0] [v2 on a0] succeeded { }]")
			w.checkCommitted()
		})
	}
}

func TestMissingImageStopsNothing(t *testing.T) {
	t.Parallel()
	for name, file := range stoppingFirst {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "a")
			w.pass(1)
			w.submit(file, "v1")
			w.pass(20)
			w.always = func() { w.equal(w.images("db"), "[v1 on a0]") }
			w.submit(file, "typo")
			w.pass(60)
			j := w.state.Job("db")
			w.contains(j.Current().Reason, "version 2 failed: new instances keep failing: no such tag")
			w.equal([]any{w.launches, j.Deployment.Phase}, "[1 succeeded]")
			w.checkStore()
			w.checkCommitted()
		})
	}
}

func TestOnlyNewImagesArePulled(t *testing.T) {
	t.Parallel()
	const file = `job "db" { at_most_one = true; task { image = "v1"; command = %q; force_pull = %t } }`
	w := newWorld(t, "a")
	for _, command := range []string{"first", "second"} {
		w.submit(file, command, false)
		w.pass(20)
	}
	w.equal([]any{w.serving("db"), w.registry.pulled}, "[map[second:1] []]")
	w.submit(file, "third", true)
	w.pass(20)
	w.equal([]any{w.serving("db"), w.registry.pulled}, "[map[third:1] [v1 on a0]]")

	for _, image := range []string{"v1", "v2"} { // no pull is needed, because the new instance starts before the old one stops
		w.submit(`job "web" { task { image = %q } }`, image)
		w.pass(20)
	}
	w.equal([]any{w.images("web"), len(w.registry.pulled)}, "[[v2 on a0] 1]")
}

func TestImagesOfCompanionsArePulled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	const file = `job "db" { at_most_one = true; task "main" { image = "v1" } %s }`
	w.submit(`job "db" { at_most_one = true; task { image = "v1" } }`)
	w.pass(20)
	w.submit(file, `task "setup" { lifecycle = "init"; image = "tools" } task "logs" { lifecycle = "sidecar"; image = "shipper" }`)
	w.pass(2)
	slices.Sort(w.registry.pulled)
	w.equal(w.registry.pulled, "[shipper on a0 tools on a0]")
}

func TestReplacementGoesWhereTheImageWasPulled(t *testing.T) {
	t.Parallel()
	w := pullingWorld(t, stoppingFirst["at_most_one"], "a", "b")
	w.submit(`job "other" { constraint "rack" { is = "a" } task { command = "run"; cpus = 4 } }`)
	w.registry.stalled = nil
	w.pass(30)
	w.equal(w.images("db"), "[v2 on a0]")

	w.submit(`job "db" { at_most_one = true; constraint "rack" { is = "b" } task { image = "v3" } }`)
	w.pass(30)
	w.equal([]any{w.images("db"), w.registry.pulled}, "[[v3 on a1] [v2 on a0 v3 on a1]]")
}

func TestPullIsInterrupted(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		interrupt func(*world)
		want      string
	}{
		"failover": {(*world).restart, "[v2 on a0]"},
		"lost":     {func(w *world) { w.report(w.state.Job("db").Pulling.ID, mesos.TaskState_TASK_DROPPED, nil) }, "[v2 on a0]"},
		"killed":   {func(w *world) { w.report(w.state.Job("db").Pulling.ID, mesos.TaskState_TASK_KILLED, nil) }, "[v2 on a0]"},
		"replaced": {func(w *world) { w.submit(withVolume, "v3") }, "[v3 on a0]"},
		"undone":   {func(w *world) { w.submit(withVolume, "v1") }, "[v1 on a0]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := pullingWorld(t, withVolume, "a")
			test.interrupt(w)
			w.pass(60)
			w.equal(w.images("db"), "[v1 on a0]")
			w.registry.stalled = nil
			w.pass(30)
			w.equal([]any{w.images("db"), w.state.Job("db").Deployment.Phase}, "["+test.want+" succeeded]")
			w.equal(slices.Contains(w.registry.pulled, "v2 on a0"), fmt.Sprint(strings.Contains(test.want, "v2")))
		})
	}
}

func TestPurgeEndsAPull(t *testing.T) {
	t.Parallel()
	w := pullingWorld(t, withVolume, "a")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}, Purge: true}))
	w.pass(10)
	w.equal([]any{len(w.tasks), len(w.state.Jobs())}, "[0 0]")
}

func TestEndlessPullFailsTheUpdate(t *testing.T) {
	t.Parallel()
	w := pullingWorld(t, withVolume, "a")
	w.pass(600)
	w.contains(w.state.Job("db").Current().Reason, "no progress for 10m: pulling image v2 on a0")
	w.equal([]any{w.images("db"), w.pulling()}, "[[v1 on a0] 0]")
}

// An update must continue even if its image pull can't run. A policy may refuse the pull, an old agent may try to run the pull
// as a command and fail, or no agent may have room for the pull.
func TestUpdateGoesOnWithoutAPull(t *testing.T) {
	t.Parallel()
	for end, size := range map[mesos.TaskState]string{
		mesos.TaskState_TASK_ERROR: "", mesos.TaskState_TASK_FAILED: "", mesos.TaskState_TASK_FINISHED: "cpus = 8; mem = 100000",
	} {
		w := newWorld(t, "a")
		w.registry.end = end
		for _, image := range []string{"v1", "v2"} {
			w.submit(`job "db" { at_most_one = true; task { image = %q; %s } }`, image, size)
			w.pass(30)
		}
		j := w.state.Job("db")
		w.equal([]any{w.images("db"), j.Deployment.Phase, j.Deployment.Failures}, "[[v2 on a0] succeeded 0]")
	}
}

func TestAgentWithTheImageIsPreferred(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b", "c")
	w.submit(`job "first" { constraint "rack" { is = "b" } task { image = "big" } }`)
	w.pass(5)
	w.submit(`job "same" { task { image = "big" } } job "other" { task { image = "small" } }`)
	w.pass(5)
	w.equal([]any{w.images("same"), w.images("other")}, "[[big on a1] [small on a0]]")
	w.submit(`job "replicas" { count = 3; task { image = "big" } }`)
	w.pass(5)
	w.equal(w.images("replicas"), "[big on a0 big on a1 big on a2]")
}

func TestPackingComesBeforeImages(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	for n := range w.machines {
		w.machines[n].Total.Amounts[fleet.GPUs] = 2 * fleet.WholeGPU
	}
	w.submit(`job "warm" { constraint "rack" { is = "a" } task { image = "big" } }`)
	w.submit(`job "half" { constraint "rack" { is = "b" } task { command = "run"; gpus = 1 } }`)
	w.pass(5)
	w.submit(`job "next" { task { image = "big"; gpus = 1 } }`)
	w.pass(5)
	w.equal(w.images("next"), "[big on a1]")
}

const imageGang = `job "train" { type = "batch"; gang = true; count = 2; task { image = %q; cpus = 8; mem = 100000 } }`

func TestGangStartsWhenAllAgentsHaveTheImage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.registry.stalled = []string{"a1"}
	w.submit(imageGang, "big")
	w.pass(2)
	w.submit(`job "later" { type = "batch"; task { command = "run" } }`)
	w.pass(60)
	w.equal([]any{w.launches, w.registry.pulled, w.state.Job("train").Waiting}, "[0 [big on a0] pulling image big on a1]")
	w.registry.stalled = nil
	w.pass(3)
	w.equal([]any{w.images("train"), len(w.registry.pulled)}, "[[big on a0 big on a1] 2]")
}

func TestGangPullsOnlyOnItsAgents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b", "c", "d")
	w.registry.stalled = []string{"a0", "a1", "a2", "a3"}
	w.submit(imageGang, "big")
	w.pass(60)
	w.equal(w.pulling(), "2")
	w.registry.stalled = nil
	w.pass(3)
	slices.Sort(w.registry.pulled)
	w.equal(w.images("train"), fmt.Sprint(w.registry.pulled))
}

func TestGangBeyondTheFairShareDoesNotPullFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.submit(`job "busy" { type = "batch"; task { command = "run" } }`)
	w.pass(2)
	w.submit(strings.Replace(imageGang, "count", "priority = 1; count", 1), "big")
	w.before = func() { w.Queue.SetRequestStatus(queue.RequestStatus{Keeping: true, BeyondShare: true}) }
	w.pass(2)
	w.done(w.Submit(job.Submission{Stop: []string{"busy"}}))
	w.pass(5)
	w.equal([]any{w.images("train"), w.registry.pulled}, "[[big on a0 big on a1] []]")
}

func TestGangGoesOnAfterAFailedPull(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.submit(imageGang, "typo")
	w.pass(5)
	w.equal(w.launches, "2") // the gang's own instances report the error and use up the gang's retries
}

func TestGangStopsWaitingForAnEndlessPull(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.registry.stalled = []string{"a1"}
	w.submit(imageGang, "big")
	w.pass(590)
	w.equal([]any{w.launches, w.pulling()}, "[0 1]")
	w.pass(30)
	w.equal([]any{w.images("train"), w.pulling()}, "[[big on a0 big on a1] 0]")
}

func TestGangDoesNotPullWhatAllAgentsHave(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.submit(`job "warm" { count = 2; task { image = "big" } }`)
	w.pass(5)
	w.submit(`job "train" { type = "batch"; gang = true; count = 2; task { image = "big"; cpus = 5 } }`)
	w.pass(5)
	w.equal([]any{w.images("train"), w.registry.pulled}, "[[big on a0 big on a1] []]")
}

func TestGangOnBorrowedMachinesStartsWithoutAPull(t *testing.T) {
	c := newCounter(t)
	for n := range c.agents {
		c.agents[n].Free = c.agents[n].Total
	}
	c.submit(batchJob("train", 2, 8, 1, preemptible, ganged, func(s *job.Spec) { s.Task.Image = "big" }))
	for n := range 2 {
		c.offer(n, "", "cpus:64;mem:100000;gpus:8;ports:[1000-2000]")
	}
	c.expect(c.borrowing("train"), "[true true]")
}

func TestLostPullsBackOff(t *testing.T) {
	t.Parallel()
	w := pullingWorld(t, withVolume, "a")
	w.registry.stalled, w.registry.end = nil, mesos.TaskState_TASK_DROPPED
	w.pass(60)
	w.equal(w.images("db"), "[v1 on a0]")
	w.equal(w.state.Job("db").Waiting, "pausing after repeated failures: the task that pulls the image was lost")
}
