package core

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const lostGPU = gpupart.GPUFailed + "GPU-aaaa: GPU is lost"

func withoutRetries(s *job.Spec) { s.Restart.Retries = new(0) }

func limitationOf(task string, source mesos.TaskStatus_Source, message string) *mesos.TaskStatus {
	return &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &task}, State: mesos.TaskState_TASK_FAILED.Enum(), Source: &source,
		Reason: mesos.TaskStatus_REASON_CONTAINER_LIMITATION.Enum(), Message: &message,
	}
}

// loseGPU ends a task as the agent does if the task's GPU is lost.
func (m *market) loseGPU(p *simTask) {
	delete(m.tasks, p.Instance.ID)
	p.team.Update(limitationOf(p.Instance.ID, mesos.TaskStatus_SOURCE_AGENT, lostGPU))
	m.step(p.team)
}

func TestLostGPUUsesNoRetry(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]job.Spec{
		"one instance": batchJob("train", 1, 8, 60, withoutRetries),
		"an array":     batchJob("train", 2, 8, 60, withoutRetries, func(s *job.Spec) { s.MaxParallel = 1 }),
		"a gang":       batchJob("train", 2, 8, 60, withoutRetries, ganged),
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 3, 1)
			m.submit(m.teams[0], s)
			m.pass(5)
			before := step.Sorted(m.tasks)
			m.loseGPU(before[0])
			m.pass(20)
			if len(m.tasks) != len(before) {
				t.Fatalf("%d tasks run, want %d", len(m.tasks), len(before))
			}
			for id, p := range m.tasks {
				if slices.Contains(before, p) || p.Instance.Agent == before[0].Instance.Agent {
					t.Errorf("%s on %s isn't a replacement on another agent", id, p.Instance.Agent)
				}
			}
			if i := m.teams[0].state.Job("train").Ended[0]; i.Message != lostGPU {
				t.Errorf("the instance says %q", i.Message)
			}
			m.finish(200)
		})
	}
}

// When a GPU is lost, the gang's other instances can fail before the agent reports the cause.
func TestGangGetsItsRetryBackForALostGPU(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 5, 1)
	team := m.teams[0]
	m.submit(team, batchJob("train", 3, 8, 60, withoutRetries, ganged))
	m.pass(5)
	tasks := step.Sorted(m.tasks)
	m.report(team, tasks[0].Instance.ID, mesos.TaskState_TASK_FAILED)
	m.step(team)
	m.loseGPU(tasks[1])
	m.loseGPU(tasks[2])
	m.pass(20)
	if run := team.state.Job("train").LastRun(); run.Phase != job.Running || run.Failures != 0 || len(m.tasks) != 3 {
		t.Fatalf("the run is %+v, with %d tasks", run, len(m.tasks))
	}
	m.report(team, step.Sorted(m.tasks)[0].Instance.ID, mesos.TaskState_TASK_FAILED)
	m.pass(20)
	if run := team.state.Job("train").LastRun(); run.Phase != job.Failed || len(m.tasks) > 0 {
		t.Errorf("after a failure of its own, the run is %+v, with %d tasks", run, len(m.tasks))
	}
}

func TestJobThatBreaksEveryGPUFails(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 8, 1)
	m.submit(m.teams[0], batchJob("train", 2, 8, 600, withoutRetries))
	for round := range maxGPUFailures + 1 {
		if m.pass(40); len(m.tasks) != 2 {
			t.Fatalf("after %d failures of both GPUs, %d tasks run", round, len(m.tasks))
		}
		for _, p := range step.Sorted(m.tasks) {
			m.loseGPU(p)
		}
	}
	if run := m.teams[0].state.Job("train").LastRun(); run.Phase != job.Failed {
		t.Errorf("the run is %+v", run)
	}
}

func TestGangThatBreaksEveryGPUFails(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 8, 1)
	team := m.teams[0]
	m.submit(team, batchJob("train", 2, 8, 600, withoutRetries, ganged))
	for round := range maxGPUFailures + 1 {
		if m.pass(40); len(m.tasks) != 2 {
			t.Fatalf("after %d failures of a GPU, %d tasks run", round, len(m.tasks))
		}
		tasks := step.Sorted(m.tasks)
		m.report(team, tasks[0].Instance.ID, mesos.TaskState_TASK_FAILED)
		m.step(team)
		m.loseGPU(tasks[1])
	}
	if m.pass(5); team.state.Job("train").LastRun().Phase != job.Failed {
		t.Errorf("the run is %+v", team.state.Job("train").LastRun())
	}
}

func TestOnlyTheAgentCanReportALostGPU(t *testing.T) {
	t.Parallel()
	for source, message := range map[mesos.TaskStatus_Source]string{
		mesos.TaskStatus_SOURCE_EXECUTOR: lostGPU,
		mesos.TaskStatus_SOURCE_AGENT:    "too many processes in " + lostGPU,
	} {
		m := newMarket(t, 1, 2, 1)
		team := m.teams[0]
		m.submit(team, batchJob("train", 1, 8, 60, withoutRetries))
		m.pass(5)
		team.Update(limitationOf(step.Sorted(m.tasks)[0].Instance.ID, source, message))
		m.step(team)
		if run := team.state.Job("train").LastRun(); run.Phase != job.Failed {
			t.Errorf("after %q from %v, the run is %+v", message, source, run)
		}
	}
}
