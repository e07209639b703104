package main

import (
	"fmt"
	"math"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// launchLog has the tasks that the simulated agents have launched, so that a replay's result doesn't rest on the scheduler's word.
type launchLog struct {
	mu     sync.Mutex
	byHost map[string][]*mesos.TaskInfo
}

func (l *launchLog) add(host string, task *mesos.TaskInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byHost[host] = append(l.byHost[host], task)
}

// check returns an error unless the agents have launched exactly the placed tasks and their holders, and had room for them.
func (l *launchLog) check(machines []traceSize, placed map[string]placedTask) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := 0
	for n, machine := range machines {
		count, err := checkMachine(machine, l.byHost[hostOf(n)], placed)
		if err != nil {
			return fmt.Errorf("check %s: %w", hostOf(n), err)
		}
		found += count
	}
	if found != len(placed) {
		return fmt.Errorf("the scheduler has placed %d tasks, but the agents have launched %d", len(placed), found)
	}
	return nil
}

// checkMachine checks that neither a machine nor one of its shared GPUs is overfilled, and returns the number of placed tasks there.
func checkMachine(free traceSize, launched []*mesos.TaskInfo, placed map[string]placedTask) (count int, _ error) {
	shared := map[string]int{}    // the free thousandths of each holder's GPU
	owners := map[string]string{} // the team whose parts use each holder's GPU
	for _, task := range launched {
		id, got := task.GetTaskId().GetValue(), sizeOf(task)
		free = traceSize{free.milliCPUs - got.milliCPUs, free.memMiB - got.memMiB, free.milliGPUs - got.milliGPUs}
		if min(free.milliCPUs, free.memMiB, free.milliGPUs) < 0 {
			return 0, fmt.Errorf("task %s overfills the machine, which is left with %+v", id, free)
		}
		if labelOf(task, gpupart.SharedLabel) != "" {
			shared[id] = got.milliGPUs
			continue
		}
		want, known := placed[id]
		if holder := labelOf(task, gpupart.HolderLabel); holder != "" {
			shared[holder] -= want.milliGPUs
			if shared[holder] < 0 || owners[holder] != "" && owners[holder] != want.team {
				return 0, fmt.Errorf("task %s uses the GPU of %s, which is full, elsewhere, or another team's", id, holder)
			}
			owners[holder], got.milliGPUs = want.team, want.milliGPUs
		}
		if !known || got.milliCPUs < want.milliCPUs || got.memMiB < want.memMiB || got.milliGPUs < want.milliGPUs {
			return 0, fmt.Errorf("task %s has got %+v, but was placed with %+v", id, got, want.traceSize)
		}
		count++
	}
	return count, nil
}

func sizeOf(task *mesos.TaskInfo) traceSize {
	milli := map[string]int{}
	for _, r := range task.GetResources() {
		milli[r.GetName()] += int(math.Round(1000 * r.GetScalar().GetValue()))
	}
	return traceSize{milli["cpus"], milli["mem"] / 1000, milli["gpus"]}
}

func labelOf(task *mesos.TaskInfo, key string) string {
	for _, label := range task.GetLabels().GetLabels() {
		if label.GetKey() == key {
			return label.GetValue()
		}
	}
	return ""
}
