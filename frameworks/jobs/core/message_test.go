package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestNotReadyHasAReason(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "web" { task { command = "x"; port "http" {} ready { path = "/"; statuses = [204, 401] } } update { deadline = "20s" } }`)
	w.pass(2)
	id := step.Sorted(w.tasks)[0].Instance.ID
	for _, c := range []struct {
		code          *uint32
		message, want string
	}{
		{nil, "", ""},
		{nil, "Check failed: connection refused", "Ready check failed: connection refused"},
		{new(uint32(401)), "Check failed: HTTP status 401", ""},
		{new(uint32(200)), "", "Ready check failed: HTTP status 200"},
	} {
		w.Update(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_RUNNING.Enum(), Message: &c.message,
			CheckStatus: &mesos.CheckStatusInfo{Http: &mesos.CheckStatusInfo_Http{StatusCode: c.code}},
		})
		w.step()
		w.equal(w.state.Instances("web")[0].Message, c.want)
	}
	w.Probed(id, job.Reachable, "", false)
	w.pass(25)
	w.equal(w.state.Job("web").Deployment.Message, "no progress for 20s: new instances don't pass their checks: Ready check failed: HTTP status 200")
}

func TestInstancesCountTheirPredecessors(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	replaced := func() (byIndex [2]int) {
		for _, i := range w.state.Instances("web") {
			byIndex[i.Index] = i.Replaced
		}
		return byIndex
	}
	w.web(2, "one", "")
	w.pass(10)
	for _, end := range []mesos.TaskState{mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_KILLING, mesos.TaskState_TASK_GONE} {
		for _, p := range step.Sorted(w.tasks) {
			if p.Instance.Index == 1 {
				p.killed = true
				w.report(p.Instance.ID, end, nil)
			}
		}
		w.step()
		w.checkStore()
		w.restart()
		w.pass(10)
	}
	w.equal(replaced(), "[0 3]")
	w.equal(len(w.state.Job("web").Replaced), "0")
	w.web(2, "two", "")
	w.pass(60)
	w.equal(replaced(), "[0 0]")
	w.checkCommitted()

	w.submit(`job "once" { type = "batch"; task { command = "false" } restart { retries = 2 } }`)
	w.pass(30)
	w.equal(w.state.Job("once").LastFailure.Replaced, "2")
}

func TestStoredTasksKeepTheirChecksOnLoopback(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	expect := func(want string) {
		t.Helper()
		w.pass(60)
		w.equal([]any{w.launches, step.Sorted(w.tasks)[0].Version.ChecksAtAddress}, want)
	}
	w.web(1, "one", "")
	expect("[1 true]")
	w.compact()
	w.state.Job("web").Current().ChecksAtAddress = false
	w.restart()
	w.web(1, "one", "")
	w.equal(w.state.Job("web").Current().Number, "1")
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{w.state.Job("web").Current().Spec}, Restart: true}))
	expect("[2 false]")
	w.web(2, "one", "")
	w.pass(10)
	w.equal(step.Sorted(w.tasks)[1].Version.ChecksAtAddress, "false")
	w.web(1, "two", "")
	expect("[4 true]")
	w.web(1, "one", "")
	expect("[5 false]")
}

func TestStoredTasksKeepTheMeaningOfTheirArguments(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	expect := func(want string) {
		t.Helper()
		w.pass(60)
		v := w.state.Job("web").Current()
		w.equal([]any{v.Number, v.DockerArguments}, want)
	}
	w.web(1, "one", "")
	expect("[1 true]")
	w.compact()
	w.state.Job("web").Current().DockerArguments = false
	w.restart()
	w.web(1, "one", "")
	expect("[1 false]")
	w.done(w.Submit(job.Submission{Jobs: []job.Spec{w.state.Job("web").Current().Spec}, Restart: true}))
	expect("[2 false]")
	w.web(2, "one", "")
	expect("[3 false]")
	w.web(2, "two", "")
	expect("[4 true]")
}
