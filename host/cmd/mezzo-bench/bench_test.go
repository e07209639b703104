package main

import (
	"errors"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestMasterGetsAllTasks(t *testing.T) {
	if _, err := masterBytesPerTask(2 * tasksPerAgent); err != nil {
		t.Error(err)
	}
}

func TestAgentHasRoomForAllTasks(t *testing.T) {
	const tasks = 5000
	has, err := resource.Parse(resourcesFor(tasks), "*")
	if err != nil || has.Amount("cpus").Float() < tasks*taskCPUs || has.Amount("mem").Float() < tasks*taskMem {
		t.Errorf("the agent has %v: %v", has, err)
	}
}

// BenchmarkFirstAllocation is for profiles of what `mezzo-bench allocator` measures in a master.
func BenchmarkFirstAllocation(b *testing.B) {
	m, err := newBenchMaster(b.Context(), 20_000, 1000, 100, newCalled)
	for err == nil && b.Loop() {
		err = m.first(b.Context())
		b.StopTimer()
		err = errors.Join(err, m.undo(b.Context()))
		b.StartTimer()
	}
	if err != nil {
		b.Fatal(err)
	}
	if err := m.close(b.Context()); err != nil {
		b.Fatal(err)
	}
}
