package core

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// sharingWorld is a world whose agents can share their GPUs. After each step, it checks that no GPU is overfilled.
type sharingWorld struct{ *world }

// newSharingWorld returns a world with one agent per entry in gpus. Each entry is that agent's number of GPUs.
func newSharingWorld(t rapid.TB, gpus ...int) sharingWorld {
	w := sharingWorld{newWorld(t, slices.Repeat([]string{"rack"}, len(gpus))...)}
	for n, count := range gpus {
		w.machines[n].Total.Amounts[fleet.GPUs] = resource.Scalar(count) * fleet.WholeGPU
		w.machines[n].Attributes[gpupart.Attribute] = "true"
	}
	w.always = func() {
		for holder, used := range w.fill() {
			if used > 1000 {
				w.Fatalf("%s has parts of %d thousandths", holder, used)
			}
		}
	}
	w.SetAgents(w.list())
	return w
}

// fill returns how much of each holder's GPU is in use, in thousandths of a GPU.
func (w sharingWorld) fill() map[string]int {
	used := map[string]int{}
	for id, p := range w.tasks {
		if job.IsHolder(id) {
			used[id] += 0
		} else if gpu := p.Instance.GPU; gpu.Holder != "" {
			used[gpu.Holder] += int(gpu.Fraction*1000 + 0.5)
		}
	}
	return used
}

// wantFill checks how much of each shared GPU is in use. List the amounts in thousandths of a GPU, in ascending order.
func (w sharingWorld) wantFill(want ...int) {
	w.Helper()
	if got := slices.Sorted(maps.Values(w.fill())); !slices.Equal(got, want) {
		w.Fatalf("the shared GPUs have %v thousandths in use, want %v", got, want)
	}
}

func (w sharingWorld) run(name string, count int, gpus float64, more string) {
	w.Helper()
	w.submit(`job %q { count = %d; task { command = "serve"; gpus = %v } %s }`, name, count, gpus, more)
	w.pass(3)
}

func (w sharingWorld) stopJobs(names ...string) {
	w.done(w.Submit(job.Submission{Stop: names, Purge: true}))
	w.pass(3)
}

func (w sharingWorld) holderOf(name string) string { return w.state.Instances(name)[0].GPU.Holder }

func (w sharingWorld) send(id string, state mesos.TaskState, message string) {
	agent := w.tasks[id].Instance.Agent
	s := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &id}, AgentId: &mesos.AgentID{Value: &agent}, State: &state, Message: &message}
	if w.Update(s); !phaseOf(s).Active() {
		delete(w.tasks, id)
	}
}

// killHolder does what the agent does when a holder dies. The statuses can come in either order.
func (w sharingWorld) killHolder(holder string, partsFirst bool) {
	if !partsFirst {
		w.send(holder, mesos.TaskState_TASK_FAILED, "killed by a signal")
	}
	for _, p := range step.Sorted(w.tasks) {
		if p.Instance.GPU.Holder == holder {
			w.send(p.Instance.ID, mesos.TaskState_TASK_FAILED, gpupart.HolderGone)
		}
	}
	if partsFirst {
		w.send(holder, mesos.TaskState_TASK_FAILED, "killed by a signal")
	}
}

// reconcile reports all tasks that run, as the master does for a new leader.
func (w sharingWorld) reconcile() {
	for _, p := range step.Sorted(w.tasks) {
		w.send(p.Instance.ID, mesos.TaskState_TASK_RUNNING, "")
	}
	for _, h := range step.Sorted(w.Fleet.Holders.ByID) {
		if w.tasks[h.ID] == nil {
			w.report(h.ID, mesos.TaskState_TASK_GONE, nil)
		}
	}
}

func (w sharingWorld) taskIDs() []string { return slices.Sorted(maps.Keys(w.tasks)) }

const typeBatch = `type = "batch"`

func TestPartsGoToTheFullestGPUAndHoldersEndWithTheirLastPart(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 2)
	w.run("a", 1, 0.5, "")
	w.run("b", 1, 0.7, typeBatch)
	w.run("c", 2, 0.15, "")
	w.wantFill(500, 1000)
	w.run("d", 1, 0.6, "")
	w.contains(w.state.Job("d").Waiting, "1 without 0.6 of a GPU free")
	w.stopJobs("a")
	w.pass(2)
	w.wantFill(600, 1000)
	w.stopJobs("b", "c", "d")
	w.equal(len(w.tasks)+len(w.Fleet.Holders.ByID), "0")
}

func TestAnAgentThatCannotShareGetsNoParts(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 2)
	delete(w.machines[0].Attributes, gpupart.Attribute)
	w.run("a", 1, 0.5, "")
	w.wantFill()
	w.contains(w.state.Job("a").Waiting, "1 that can't share a GPU")
}

func TestPartsOfAKilledHolderUseNoRetry(t *testing.T) {
	t.Parallel()
	for _, partsFirst := range []bool{false, true} {
		w := newSharingWorld(t, 1)
		w.run("a", 2, 0.25, typeBatch)
		w.killHolder(w.holderOf("a"), partsFirst)
		w.pass(3)
		w.wantFill(500)
		if run := w.state.Job("a").LastRun(); run.Phase != job.Running || slices.Max(run.Attempts) > 0 {
			t.Errorf("the run is %s, with the failures %v", run.Phase, run.Attempts)
		}
		for range 3 {
			if w.pass(1); len(w.tasks) > 0 {
				w.killHolder(w.holderOf("a"), partsFirst)
				w.step()
			}
		}
		w.contains(w.state.Job("a").Waiting, "pausing after repeated failures: "+gpupart.HolderGone)
	}
}

func TestAHolderThatIsDeniedFailsItsPart(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1)
	w.submit(`job "a" { type = "batch"; task { command = "serve"; gpus = 0.5 } }`)
	w.pass(1)
	w.send(w.holderOf("a"), mesos.TaskState_TASK_ERROR, "your team may not use GPUs")
	w.step()
	w.pass(2)
	w.wantFill()
	w.contains(w.state.Job("a").LastRun().Message, "couldn't start: your team may not use GPUs")
}

func TestANewLeaderKeepsHoldersAndFillsThem(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1)
	w.run("a", 3, 0.25, "")
	before := w.taskIDs()
	w.compact()
	w.restart()
	w.run("b", 2, 0.25, "")
	w.wantFill(750) // b waits for reconciliation, because the holder may have ended during the failover
	w.reconcile()
	w.pass(2)
	w.wantFill(1000)
	for _, id := range before {
		if w.tasks[id] == nil {
			t.Errorf("%s has ended", id)
		}
	}
}

func TestANewLeaderBlamesAFailedPartOnlyIfItsHolderRuns(t *testing.T) {
	t.Parallel()
	for holderState, want := range map[mesos.TaskState]job.Phase{
		mesos.TaskState_TASK_KILLED: job.Running, mesos.TaskState_TASK_RUNNING: job.Failed,
	} {
		w := newSharingWorld(t, 1)
		w.run("a", 1, 0.25, typeBatch)
		id, holder := w.state.Instances("a")[0].ID, w.holderOf("a")
		w.restart()
		w.Update(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_FAILED.Enum(), Reason: mesos.TaskStatus_REASON_RECONCILIATION.Enum(),
		})
		w.send(holder, holderState, "")
		w.step()
		if got := w.state.Job("a").LastRun().Phase; got != want || len(w.state.Instances("a")) > 0 {
			t.Errorf("with a holder in %s, the run is %s with %d instances, want %s", holderState, got, len(w.state.Instances("a")), want)
		}
	}
}

func TestARestoreEndsNewerPartsBeforeItReusesTheirRoom(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 2)
	w.run("a", 1, 0.5, "")
	backup := w.state
	w.run("b", 2, 0.5, "")
	w.wantFill(500, 1000)
	w.state = backup
	w.restart()
	w.reconcile()
	for _, p := range w.tasks {
		p.away = true // the tasks are slow to end
	}
	w.run("c", 1, 0.5, "")
	for _, p := range w.tasks {
		p.away = false
	}
	w.pass(3)
	w.wantFill(1000)
}

// Whatever happens, no GPU is overfilled, every instance with a GPU fraction eventually runs, no batch job fails,
// and no holder task is left behind.
func TestPartsConverge(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		w := newSharingWorld(t, 2, 1, 3)
		t.Repeat(map[string]func(*rapid.T){
			"service": func(t *rapid.T) { w.run(pick(t, "a", "b"), pick(t, 1, 3), pick(t, 0.1, 0.5, 0.7, 1), "") },
			"batch": func(t *rapid.T) {
				w.run("c", pick(t, 1, 4), pick(t, 0.25, 0.6, 1), fmt.Sprintf(`%s; preemptible = true; priority = %d`, typeBatch, pick(t, -1, 0, 1)))
			},
			"stop":    func(t *rapid.T) { _, _ = w.Submit(job.Submission{Stop: []string{pick(t, names...)}}) },
			"restart": func(*rapid.T) { w.compact(); w.restart(); w.reconcile() },
			"drain":   func(t *rapid.T) { a := &w.machines[pick(t, 0, 2)]; a.Draining, a.Closed = !a.Closed, !a.Closed },
			"kill a holder": func(t *rapid.T) {
				if holders := slices.DeleteFunc(w.taskIDs(), func(id string) bool { return !job.IsHolder(id) }); len(holders) > 0 {
					w.killHolder(pick(t, holders...), pick(t, false, true))
				}
			},
			"lose an agent": func(t *rapid.T) {
				agent := pick(t, "a0", "a1")
				for _, id := range rapid.Permutation(w.taskIDs()).Draw(t, "order") {
					if w.tasks[id].Instance.Agent == agent {
						w.send(id, mesos.TaskState_TASK_GONE, "")
					}
				}
			},
			"": func(t *rapid.T) {
				w.step()
				w.pass(pick(t, 0, 1, 8))
				w.checkStore()
				if c := w.state.Job("c"); c != nil && c.LastRun().Phase == job.Failed {
					t.Fatal(c.LastRun().Message)
				}
			},
		})
		for n := range w.machines {
			w.machines[n].Draining, w.machines[n].Closed = false, false
		}
		w.stopJobs(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return w.state.Job(name) == nil })...)
		w.equal(len(w.tasks)+len(w.Fleet.Holders.ByID), "0")
		w.run("last", 12, 0.5, "")
		w.wantFill(slices.Repeat([]int{1000}, 6)...)
		w.checkCommitted()
	})
}

func TestPreemptionEndsOnlyThePartsThatAreInTheWay(t *testing.T) {
	t.Parallel()
	const yields, urgent = typeBatch + "; preemptible = true", typeBatch + "; priority = 1"
	w := newSharingWorld(t, 2)
	w.run("low", 8, 0.25, yields)
	w.run("half", 1, 0.5, urgent)
	w.pass(3)
	w.wantFill(1000, 1000)
	w.equal([]int{len(w.state.Instances("half")), len(w.state.Job("low").Ended)}, "[1 2]")
	w.run("whole", 1, 1, urgent)
	w.pass(5)
	w.wantFill(1000)
	w.equal([]int{len(w.state.Instances("whole")), len(w.state.Instances("half")), len(w.state.Job("low").Ended)}, "[1 1 6]")
}

func TestLaterPartsDoNotKeepTheHeadFromAWholeGPU(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1)
	w.run("first", 1, 0.25, typeBatch)
	w.run("whole", 1, 1, typeBatch+"; priority = 1")
	w.run("later", 1, 0.25, typeBatch)
	w.wantFill(250)
	w.contains(w.state.Job("later").Waiting, "kept for whole")
	w.stopJobs("first")
	w.pass(2)
	w.equal(len(w.state.Instances("whole")), "1")
}

func TestPlanCountsSharedGPUs(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1)
	w.run("a", 1, 0.5, "")
	const oneTooMany = "no room for 1 of 3 instances; no agent fits: 1 without 0.25 of a GPU free"
	for text, want := range map[string]string{
		`job "b" { count = 2; task { command = "x"; gpus = 0.25 } }`:                  "",
		`job "b" { count = 3; task { command = "x"; gpus = 0.25 } }`:                  oneTooMany,
		`job "a" { task { command = "x"; gpus = 1 } update { max_unavailable = 1 } }`: "",
	} {
		plans, err := w.Planner()(w.state, w.parse(text), func() error { return nil })
		w.must(err)
		w.equal(plans[0].Problem, want)
	}
}

func TestADrainMovesPartsAndEndsTheirHolder(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1, 1)
	w.machines[1].Closed = true
	w.run("a", 2, 0.25, "")
	w.machines[0].Draining, w.machines[1].Closed = true, false
	w.pass(40)
	w.equal(w.layout(), "[0 3]")
}

func TestUsageCountsPartsButNotHolders(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 1)
	w.run("a", 3, 0.25, "")
	start := w.time.Truncate(time.Hour).Add(time.Hour)
	w.contains(w.state.Apply(job.Change{Metered: start}).Ledger(start.Add(time.Hour)), "gpus:0.75 ")
}

// newSharingCounter returns a fake master (see counter) whose agents can share their GPUs.
func newSharingCounter(t *testing.T) *counter {
	t.Helper()
	c := newCounter(t)
	for _, a := range c.agents {
		a.Attributes[gpupart.Attribute] = "true"
	}
	return c
}

func part(fraction float64) func(*job.Spec) {
	return func(s *job.Spec) { s.Task.GPUFraction = fraction }
}

func TestABorrowedGPUHasOnlyPreemptiblePartsAndGoesBackWhole(t *testing.T) {
	c := newSharingCounter(t)
	c.submit(batchJob("loose", 2, 0, 1, part(0.25), preemptible))
	c.lend(0)
	c.submit(batchJob("firm", 1, 0, 1, part(0.25)))
	c.submit(batchJob("other", 1, 0, 1, part(0.25), preemptible))
	c.offer(0, "cpus:8;mem:10000", "")
	if parts := c.state.Instances("other"); len(parts) != 1 || !parts[0].GPU.Borrowed || len(c.state.Instances("firm")) > 0 {
		t.Fatalf("the preemptible job has %v, and the other has %v", parts, c.state.Instances("firm"))
	}
	c.takeBack("a0", "gpus:1", c.Now)
	c.expect(slices.Sorted(slices.Values(c.killed)), "[loose loose other]")
	c.killed = nil
	c.report("loose", mesos.TaskState_TASK_KILLED, nil)
	c.expect(c.killed, "[]")
	c.report("other", mesos.TaskState_TASK_KILLED, nil)
	c.expect([]any{c.killed, c.state.Job("loose").LastRun().Attempts}, "[[GPU-holder] [0 0]]")
}

func TestSeveralOffersOfAnAgentDoNotOverfillAGPU(t *testing.T) {
	c := newSharingCounter(t)
	c.submit(batchJob("a", 3, 0, 1, part(0.5)))
	c.offer(0, "cpus:0.11;mem:1000;gpus:1", "")
	a := c.agents[0]
	a.Free = roomOf("cpus:8;mem:1000")
	c.Queue.Offered(fleet.Offer{ID: "first", Agent: a})
	c.Queue.Offered(fleet.Offer{ID: "second", Agent: a})
	c.step()
	c.expect(len(c.state.Instances("a")), "2")
}

func TestPartsRequestWholeGPUsWithinTheGuarantee(t *testing.T) {
	c := newSharingCounter(t)
	c.submit(batchJob("a", 3, 0, 1, part(0.25)))
	c.expect(c.request(), "1x1a0")
	c.submit(batchJob("b", 1, 0, 1, part(0.25)))
	c.submit(batchJob("c", 5, 0, 1, part(0.6)))
	c.Queue.SetGuarantee(map[string]float64{"gpus": 3})
	c.step()
	c.expect(c.request(), "1x1a0 2x0a0 1x0a0 2x1a0")
}

func TestTheQuotaCountsWholeGPUs(t *testing.T) {
	t.Parallel()
	w := newSharingWorld(t, 2)
	w.run("a", 1, 0.5, "")
	w.Queue.SetLimit(map[string]float64{"gpus": 1}, map[string]float64{"gpus": 0})
	w.SetAgents(w.list())
	w.submit(`job "fits" { type = "batch"; task { command = "x"; gpus = 0.5 } }`)
	w.submit(`job "over" { type = "batch"; task { command = "x"; gpus = 0.6 } }`)
	w.equal(w.state.Job("fits").Waiting, job.WaitingForOffers)
	w.contains(w.state.Job("over").Waiting, "quota limit has no room")
}
