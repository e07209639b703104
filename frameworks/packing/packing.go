// Package packing measures GPU fragmentation: the free GPU capacity on a machine that the cluster's workload can't use.
// A scheduler keeps the most capacity usable by placing each task where fragmentation grows least. This is
// Fragmentation Gradient Descent, or FGD (Weng et al., USENIX ATC 2023). The package imports no other Mezzo package.
package packing

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

const (
	// WholeGPU is one GPU, in the unit of Size.
	WholeGPU = 1000
	// maxKinds limits the number of task sizes in a Workload, because scoring a machine loops over them. The rarest sizes are dropped.
	maxKinds = 64

	// A scheduler can't see other teams' tasks, or task sizes that haven't been submitted yet. To allow for those,
	// fragmentation always counts two extra kinds of task. These are their weights; the workload's own weights add up to 1.
	//
	// wholeMachineWeight is for a task that needs all of a machine's GPUs. It's multiplied by the machine's CPUs, so that
	// the largest machines stay whole longest: some tasks fit only there. proportionalWeight is for tasks that need equal
	// shares of a machine's CPUs, memory and GPUs.
	wholeMachineWeight = 0.0005
	proportionalWeight = 0.01
)

// Size is an amount of resources, each in thousandths. If GPUs is less than WholeGPU, the task needs a fraction of one GPU.
type Size struct{ CPUs, Mem, GPUs int64 }

// Machine describes a machine's total and free resources.
type Machine struct {
	// Free.GPUs counts only the GPUs that nobody uses.
	Total, Free Size
	// Shared lists the free fraction of each GPU that is partly in use.
	Shared []int64
}

// Workload is the mix of GPU tasks that a cluster runs. The zero Workload is empty.
type Workload struct{ kinds []kind }

type kind struct {
	Size

	weight float64
}

// NewWorkload returns a workload, given how many tasks have each size. Only sizes with GPUs belong in it.
func NewWorkload(counts map[Size]int) (w Workload) {
	sizes := slices.SortedFunc(maps.Keys(counts), func(a, b Size) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(b.GPUs, a.GPUs), cmp.Compare(b.CPUs, a.CPUs), cmp.Compare(b.Mem, a.Mem))
	})
	sizes = sizes[:min(len(sizes), maxKinds)]
	total := 0
	for _, s := range sizes {
		total += counts[s]
	}
	for _, s := range sizes {
		w.kinds = append(w.kinds, kind{s, float64(counts[s]) / float64(total)})
	}
	return w
}

// Growth returns how much a machine's fragmentation grows if it gets a task, in thousandths of a GPU. The task must fit. The result is
// negative if the task uses up fragments.
func (w Workload) Growth(m Machine, task Size) float64 {
	return math.Round(w.fragmentation(m.with(task)) - w.fragmentation(m)) // so that equally good machines tie
}

// fragmentation returns how much of a machine's free GPU capacity is unusable, as a weighted sum over the kinds of task.
func (w Workload) fragmentation(m Machine) (sum float64) {
	free := m.Free.GPUs + m.sharedBelow(WholeGPU)
	if free == 0 {
		return 0
	}
	for _, k := range w.kinds {
		sum += k.weight * float64(m.fragmentsFor(k.Size, free))
	}
	if m.Free.GPUs < m.Total.GPUs {
		cpus := float64(m.Total.CPUs) / 1000
		sum += wholeMachineWeight * cpus * float64(free)
	}
	return sum + proportionalWeight*max(0, float64(free)-m.servedGPUs())
}

// fragmentsFor returns how much of the free GPU capacity a task can't use. If the task doesn't fit on the machine, it
// can't use any. Otherwise, the result is the sum of the free GPU fractions that are too small for the task.
func (m *Machine) fragmentsFor(task Size, free int64) int64 {
	if task.CPUs > m.Free.CPUs || task.Mem > m.Free.Mem || task.GPUs > max(m.Free.GPUs, WholeGPU) {
		return free
	}
	return m.sharedBelow(task.GPUs)
}

// sharedBelow adds up the free GPU fractions that are smaller than limit.
func (m *Machine) sharedBelow(limit int64) (sum int64) {
	for _, part := range m.Shared {
		if part < limit {
			sum += part
		}
	}
	return sum
}

// servedGPUs returns how much GPU capacity the free CPUs and memory can support, if each GPU needs an equal share of the machine.
func (m *Machine) servedGPUs() float64 {
	cpus := float64(m.Free.CPUs) / float64(max(1, m.Total.CPUs))
	mem := float64(m.Free.Mem) / float64(max(1, m.Total.Mem))
	return min(cpus, mem) * float64(m.Total.GPUs)
}

// with returns the machine with a task added. A fractional task goes to the fullest shared GPU that has room, or else to a free GPU.
func (m *Machine) with(task Size) Machine {
	next := *m
	next.Free.CPUs -= task.CPUs
	next.Free.Mem -= task.Mem
	if task.GPUs == 0 || task.GPUs >= WholeGPU {
		next.Free.GPUs -= task.GPUs
		return next
	}
	next.Shared = slices.Sorted(slices.Values(m.Shared))
	at, _ := slices.BinarySearch(next.Shared, task.GPUs)
	if at == len(next.Shared) {
		next.Shared = append(next.Shared, WholeGPU)
		next.Free.GPUs -= WholeGPU
	}
	next.Shared[at] -= task.GPUs
	return next
}
