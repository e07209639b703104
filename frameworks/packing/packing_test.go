package packing

import (
	"slices"
	"testing"
)

func size(cpus, gpus float64) Size { return Size{int64(cpus * 1000), 1000, int64(gpus * WholeGPU)} }

// machine has 64 CPUs and 8 GPUs, and more memory than any task needs.
func machine(cpus, gpus float64, shared ...int64) Machine {
	return Machine{Size{64_000, 1e9, 8 * WholeGPU}, Size{int64(cpus * 1000), 1e9, int64(gpus * WholeGPU)}, shared}
}

func TestGrowth(t *testing.T) {
	t.Parallel()
	large := machine(128, 8)
	large.Total = large.Free
	for name, c := range map[string]struct {
		workload      map[Size]int
		task          Size
		better, worse Machine
	}{
		"an empty machine stays whole":     {nil, size(4, 1), machine(60, 7), machine(64, 8)},
		"the largest machine is used last": {nil, size(4, 1), machine(64, 8), large},
		"room for the usual size stays":    {map[Size]int{size(4, 4): 1}, size(4, 1), machine(52, 5), machine(48, 4)},
		"a part fills a useless gap":       {map[Size]int{size(4, 0.5): 1}, size(4, 0.3), machine(40, 4, 300), machine(40, 4, 600)},
		"room for the usual part stays":    {map[Size]int{size(4, 0.5): 1}, size(4, 0.3), machine(40, 4, 800), machine(40, 4, 600)},
		"a part uses a shared GPU first":   {map[Size]int{size(4, 1): 1}, size(4, 0.5), machine(40, 4, 100, 700), machine(40, 4, 100)},
		"a free GPU keeps its CPUs":        {map[Size]int{size(12, 1): 1}, size(4, 0), machine(16, 1), machine(14, 1)},
		"spare CPUs are used first":        {nil, size(16, 0), machine(32, 0), machine(64, 8)},
	} {
		w, before := NewWorkload(c.workload), slices.Clone(c.better.Shared)
		if better, worse := w.Growth(c.better, c.task), w.Growth(c.worse, c.task); better >= worse {
			t.Errorf("%s: fragmentation grows by %v on the better machine, and by %v on the worse", name, better, worse)
		}
		if !slices.Equal(before, c.better.Shared) {
			t.Errorf("%s: Growth changed the machine", name)
		}
	}
}

func TestWorkloadKeepsTheCommonSizes(t *testing.T) {
	t.Parallel()
	counts := map[Size]int{size(1, 2): 1000}
	for n := range 1000 {
		counts[size(float64(n), 1)] = 1
	}
	if w := NewWorkload(counts); len(w.kinds) != maxKinds || w.kinds[0].Size != size(1, 2) {
		t.Errorf("got %d kinds, of which the first is %v", len(w.kinds), w.kinds[0])
	}
}
