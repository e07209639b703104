package main

import (
	"fmt"
	"math"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// traceMachine tracks a simulated agent's free resources, so that a replay can check the scheduler's placements independently.
type traceMachine struct {
	free traceSize
	// shared holds each shared GPU's free capacity, in thousandths. The key is the ID of the task that holds the GPU.
	shared map[string]int
}

// take subtracts a launched task from the machine's free resources, and marks j as placed. It returns an error if the
// task overfills the machine or a shared GPU. j is nil for a task that only holds a shared GPU.
func (m *traceMachine) take(task *mesos.TaskInfo, j *traceJob) error {
	milli, labels := map[string]int{}, map[string]string{}
	for _, r := range task.GetResources() {
		milli[r.GetName()] += int(math.Round(1000 * r.GetScalar().GetValue()))
	}
	for _, label := range task.GetLabels().GetLabels() {
		labels[label.GetKey()] = label.GetValue()
	}
	id, got := task.GetTaskId().GetValue(), traceSize{milli["cpus"], milli["mem"] / 1000, milli["gpus"]}
	m.free = m.free.minus(got)
	switch holder := labels[gpupart.HolderLabel]; {
	case m.free.negative():
		return fmt.Errorf("task %s overfills its machine, which is left with %+v", id, m.free)
	case labels[gpupart.SharedLabel] != "":
		m.shared[id] = got.milliGPUs
		return nil
	case j == nil:
		return fmt.Errorf("task %s was launched, although its job is already running or stopped", id)
	case holder != "":
		got.milliGPUs = min(j.size.milliGPUs, m.shared[holder])
		m.shared[holder] -= got.milliGPUs
	}
	if got.minus(j.size).negative() {
		return fmt.Errorf("task %s has got %+v instead of %+v", id, got, j.size)
	}
	j.placed = true
	return nil
}

func (s traceSize) minus(other traceSize) traceSize {
	return traceSize{s.milliCPUs - other.milliCPUs, s.memMiB - other.memMiB, s.milliGPUs - other.milliGPUs}
}

func (s traceSize) negative() bool { return min(s.milliCPUs, s.memMiB, s.milliGPUs) < 0 }
