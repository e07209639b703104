package core

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const headJob = `job %q { task { command = %q; dispatches = [%s] } %s }`

// newPool runs the job "head", which controls the workers of the parameterized job "worker". It then dispatches "worker"
// twice, and an unrelated job once.
func newPool(t *testing.T, command, more string) *world {
	t.Helper()
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(withParameters+withParameters, "worker", "endless", "", "", "other", "endless", "", "")
	w.submit(headJob, "head", command, `"worker"`, more)
	for _, d := range [][2]string{{"worker", "x"}, {"worker", "y"}, {"other", "z"}} {
		_, err := w.dispatch(d[0], d[1], "1")
		w.must(err)
	}
	w.pass(2)
	w.equal(w.workerStates(), "[running running running]")
	return w
}

func (w *world) workerStates() (all []job.DispatchState) {
	for _, j := range w.state.Jobs() {
		if j.Spec().DispatchOf != "" {
			all = append(all, job.StatusOfDispatch(j, w.state.Instances(j.Name), j.Waiting).State)
		}
	}
	return all
}

func TestStoppingAHeadStopsItsWorkers(t *testing.T) {
	t.Parallel()
	for _, purge := range []bool{false, true} {
		t.Run(fmt.Sprint("purge=", purge), func(t *testing.T) {
			w := newPool(t, "endless", "")
			w.must(w.CheckHead("head", "worker"))
			r, err := w.Submit(job.Submission{Stop: []string{"head"}, Purge: purge})
			w.contains(w.CheckHead("head", "worker"), "has ended")
			w.done(r, err)
			w.equal(slices.Sorted(maps.Keys(r.Versions)), "[head worker/dispatch-x worker/dispatch-y]")
			w.equal(w.workerStates(), "[running stopping stopping]")
			w.restart()
			w.pass(2)
			w.equal([]any{w.workerStates(), len(w.tasks)}, "[[running ended ended] 1]")
			w.contains(w.state.Job("worker/dispatch-x").LastRun().Message, "its head head")
			w.contains(w.CheckHead("head", "worker"), "has ended")

			// Users can still dispatch "worker". The new worker keeps running, even though the job "head" has stopped.
			_, err = w.dispatch("worker", "z", "1")
			w.must(err)
			w.restart()
			w.pass(2)
			w.equal(w.workerStates(), "[running ended ended running]")
			w.checkStore()
		})
	}
}

func TestWorkersEndWithTheirHead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ command, more, want string }{
		"batch succeeds":   {"true", `type = "batch"`, "[running ended ended]"},
		"batch fails":      {"false", `type = "batch"; restart { retries = 1 }`, "[running ended ended]"},
		"service finishes": {"true", `restart { when = "failure" }`, "[running ended ended]"},
		"service restarts": {"false", "", "[running running running]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPool(t, c.command, c.more)
			for range 8 {
				w.pass(1)
				w.restart()
			}
			w.equal(w.workerStates(), c.want)
			w.checkStore()
		})
	}
}

func TestWorkersStayWhileAHeadNamesThem(t *testing.T) {
	w := newPool(t, "endless", `type = "batch"`)
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{*w.Job("head").Spec()}, Restart: true}))
	w.submit(headJob, "head", "updated", `"worker", "other"`, `type = "batch"`)
	w.submit(headJob, "second", "endless", `"worker"`, "")
	w.pass(5)
	w.equal(w.workerStates(), "[running running running]")
	w.submit(headJob, "head", "updated", `"worker"`, `type = "batch"`)
	w.contains(w.CheckHead("head", "worker", "other"), "other dispatches")
	w.done(w.Submit(job.Submission{Stop: []string{"head"}}))
	w.pass(2)
	w.equal(w.workerStates(), "[ended running running]")
	w.submit(headJob, "second", "endless", `"worker"`, "count = 0")
	w.pass(2)
	w.equal(w.workerStates(), "[ended ended ended]")
}

func (c *counter) dispatch(id string) {
	c.Helper()
	if _, err := c.Dispatch("w", job.Dispatch{ID: id}, ""); err != nil {
		c.Fatal(err)
	}
	c.step()
	c.pass(1)
}

func (c *counter) markIdle(ids ...string) {
	c.Helper()
	if err := c.MarkIdle("w", ids); err != nil {
		c.Fatal(err)
	}
	c.step()
}

// newBorrowingWorkers dispatches the job "w" once for each of the given agents. Each of these workers borrows 2 GPUs on its agent.
// The workers are named w/dispatch-0, w/dispatch-1, and so on.
func newBorrowingWorkers(t *testing.T, agents ...int) *counter {
	t.Helper()
	c := newCounter(t)
	c.submit(batchJob("w", 1, 2, 1, preemptible, func(s *job.Spec) { s.Parameters = []job.Parameter{{Name: "N", Default: new("")}} }))
	for n, agent := range agents {
		c.dispatch(fmt.Sprint(n))
		c.lend(agent)
		c.report(fmt.Sprint("w/dispatch-", n), mesos.TaskState_TASK_RUNNING, nil)
		c.expect(c.borrowing(fmt.Sprint("w/dispatch-", n)), "[true]")
	}
	return c
}

func TestWaitingWorkersAreRequestedTogether(t *testing.T) {
	c := newBorrowingWorkers(t)
	for n := range 6 {
		c.dispatch(fmt.Sprint(n))
	}
	c.Queue.SetGuarantee(map[string]float64{"gpus": 9})
	c.step()
	c.expect([]any{c.request(), c.last.Borrowing}, "[1x2 1x2 1x2 1x2 true]")
}

func TestIdleWorkerOnTheAgentGoesFirst(t *testing.T) {
	c := newBorrowingWorkers(t, 0, 0, 0, 1)
	c.markIdle("1", "2")
	c.markIdle("0", "3", "unknown")
	c.failOver(c.Now)
	c.takeBack("a0", "gpus:2", c.Now.Add(time.Minute))
	c.expect(c.killed, "[w/dispatch-0]")
	c.report("w/dispatch-0", mesos.TaskState_TASK_KILLED, nil)
	c.lend(2)
	c.pass(60)
	c.expect([]any{c.killed, c.state.Instances("w/dispatch-0")[0].Idle}, "[[w/dispatch-0] false]")
}

func TestIdleWorkerElsewhereSparesABusyOne(t *testing.T) {
	c := newBorrowingWorkers(t, 1, 1, 0)
	c.markIdle("0", "1")
	deadline := c.Now.Add(time.Minute)
	c.takeBack("a0", "gpus:2", deadline)
	c.pass(5)
	c.failOver(c.Now)
	c.takeBack("a0", "gpus:2", deadline)
	c.pass(5)
	c.report("w/dispatch-1", mesos.TaskState_TASK_KILLED, nil)
	c.Retract("notice")
	c.pass(60)
	c.expect(c.killed, "[w/dispatch-1]")
}

func TestBusyWorkerGoesIfTheNoticeStands(t *testing.T) {
	c := newBorrowingWorkers(t, 1, 0)
	c.markIdle("0")
	c.takeBack("a0", "gpus:2", c.Now.Add(time.Minute))
	c.report("w/dispatch-0", mesos.TaskState_TASK_KILLED, nil)
	c.pass(1)
	c.expect([]any{c.killed, c.last.Wake.Sub(c.Now)}, "[[w/dispatch-0] 1s]")
	c.pass(1)
	c.expect(c.killed, "[w/dispatch-0 w/dispatch-1]")
}

func TestSlowIdleWorkerDelaysBusyOnesOnlyHalfway(t *testing.T) {
	c := newBorrowingWorkers(t, 1, 0)
	c.markIdle("0")
	c.takeBack("a0", "gpus:2", c.Now.Add(20*time.Second))
	c.pass(9)
	c.expect(c.killed, "[w/dispatch-0]")
	c.pass(1)
	c.expect(c.killed, "[w/dispatch-0 w/dispatch-1]")
}

func TestIdleWorkersCoverSeveralNotices(t *testing.T) {
	c := newBorrowingWorkers(t, 2, 2, 2, 0, 1)
	c.markIdle("0", "1", "2")
	for _, agent := range []string{"a0", "a1"} {
		c.takeBack(agent, "gpus:2", c.Now.Add(time.Minute))
	}
	c.pass(10)
	c.expect(c.killed, "[w/dispatch-2 w/dispatch-1]")
}
