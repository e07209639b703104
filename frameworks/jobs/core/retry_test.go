package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func (w *world) refuse(p *process) {
	w.Update(&mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &p.Instance.ID}, AgentId: &mesos.AgentID{Value: &p.Instance.Agent}, State: mesos.TaskState_TASK_FAILED.Enum(),
		Source: mesos.TaskStatus_SOURCE_AGENT.Enum(), Message: new("Failed to launch container: the agent refuses new tasks: the disk is full"),
	})
	delete(w.tasks, p.Instance.ID)
}

func TestRefusalUsesNoRetry(t *testing.T) {
	t.Parallel()
	for _, more := range []string{"count = 4", "count = 12; max_parallel = 3", "count = 4; gang = true; restart { retries = 0 }"} {
		w := newWorld(t, "a", "b")
		w.full = map[string]bool{"a0": true}
		w.submit(`job "work" { type = "batch"; %s; task { command = "true" } }`, more)
		w.pass(20)
		w.equal([]any{more, w.state.Job("work").LastRun().Phase}, "["+more+" succeeded]")
	}
}

func TestRefusalFailsNoUpdate(t *testing.T) {
	w := deployed(t, "")
	w.join("b")
	w.full = map[string]bool{"a1": true}
	w.web(3, "v2", "update { max_failures = 1 }")
	w.pass(60)
	w.equal([]any{w.serving("web"), w.layout()}, "[map[v2:3] [3 0]]")
}

func TestRefusingAgentIsNamedAndTriedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.full = map[string]bool{"a0": true}
	w.web(1, "v1", "")
	w.pass(20)
	w.equal([]any{w.launches, w.state.Job("web").Waiting}, "[1 no agent fits: 1 refusing new tasks: the disk is full]")
	clear(w.full)
	w.pass(20)
	w.equal(w.serving("web"), "map[v1:1]")
}

func TestRetryPrefersAnotherAgent(t *testing.T) {
	t.Parallel()
	for _, more := range []string{"", "max_parallel = 1", "count = 2; gang = true", `affinity "rack" { is = "a" }`} {
		for _, firstOffer := range []bool{false, true} {
			w := newWorld(t, "a", "b", "c")
			w.submit(`job "work" { type = "batch"; restart { retries = 2 } task { command = "only on a2" } %s }`, more)
			if firstOffer { // the agent with the failure is offered before the others
				w.before = func() {
					if f := w.state.Job("work").LastFailure; f != nil {
						a := w.list()[slices.IndexFunc(w.machines, func(a fleet.Agent) bool { return a.ID == f.Agent })]
						w.Queue.Offered(fleet.Offer{ID: "early", Agent: *a})
						w.step()
					}
				}
			}
			w.pass(30)
			w.equal([]any{more, firstOffer, w.state.Job("work").LastRun().Phase}, fmt.Sprint([]any{more, firstOffer, "succeeded"}))
		}
	}
}

func TestRetryTakesTheOnlyAgent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	w.submit(`job "work" { type = "batch"; restart { retries = 1 } task { command = "false" } }`)
	w.pass(5)
	w.equal([]any{w.launches, w.state.Job("work").LastRun().Phase}, "[2 failed]")
}

func TestErrorThatQuotesARefusalIsAFailure(t *testing.T) {
	t.Parallel()
	s := &mesos.TaskStatus{
		State: mesos.TaskState_TASK_FAILED.Enum(), Source: mesos.TaskStatus_SOURCE_AGENT.Enum(),
		Message: new(`Failed to launch container: run "` + refusalMark + `full": no such file`),
	}
	if phase := phaseOf(s); phase != job.Failed {
		t.Errorf("the instance is %s", phase)
	}
}
