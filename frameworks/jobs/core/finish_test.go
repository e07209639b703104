package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestServiceThatFinishes(t *testing.T) {
	w, policy := guarded(t), `restart { when = "failure" }`
	w.db(2, "true", "", policy)
	w.restart()
	w.pass(20)
	j := w.state.Job("db")
	w.equal([]any{w.launches, j.Deployment.Phase, j.Wanted, j.LastFailure == nil}, "[2 succeeded 0 true]")

	w.db(2, "true", "", policy)
	w.equal(w.launches, "2")
	w.db(3, "true", "", policy)
	w.equal(w.launches, "3")
	w.done(w.Submit(job.Submission{Stop: []string{"db"}}))
	w.pass(5)
	w.db(3, "true", "", policy)
	w.equal(w.launches, "6")
	w.db(1, "v2", "", policy)
	w.equal(len(w.tasks), "1")
}

func TestServiceWithoutRetriesLeft(t *testing.T) {
	w, policy := guarded(t), `restart { when = "failure"; retries = 1 }`
	w.db(1, "false", localVolume, policy)
	w.equal([]any{w.launches, w.state.Job("db").Deployment.Phase}, "[2 failed]")
	w.contains(w.state.Job("db").Deployment.Message, "no retries left")
	w.db(1, "false", localVolume, policy)
	w.equal(w.launches, "4")
}

// Without retries, a service survives the loss of a machine, but not a crash. Submitting the job again restarts it.
func TestServiceWithoutRetries(t *testing.T) {
	w, policy := guarded(t), `restart { when = "failure"; retries = 0 }`
	end := func(state mesos.TaskState) {
		w.report(w.state.Instances("db")[0].ID, state, nil)
		w.pass(20)
	}
	w.db(1, "v1", "", policy)
	end(mesos.TaskState_TASK_GONE)
	w.equal(len(w.tasks), "1")
	end(mesos.TaskState_TASK_FAILED)
	w.equal(len(w.tasks), "0")
	w.contains(w.state.Job("db").Waiting, "no retries left")
	w.db(1, "v1", "", policy)
	w.equal(len(w.tasks), "1")
}

func TestAfterStart(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("db", 1, "sick", `health { command = "check"; failures = 1000 }`, `constraint "rack" { is = "late" }`)+
		service("started", 1, "started", "", `after_start = ["db"]`)+service("healthy", 1, "healthy", "", `after = ["db"]`))
	w.pass(10)
	w.equal([]any{len(w.tasks), w.state.Job("started").Waiting}, "[0 it comes after db]")
	w.join("late")
	w.pass(10)
	w.equal([]int{len(w.state.Instances("started")), len(w.state.Instances("healthy"))}, "[1 0]")

	_, err := w.Submit(w.parse(service("db", 1, "v2", "", `after_start = ["started"]`)))
	w.contains(err, "would wait for each other")
}
