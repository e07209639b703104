package fleet

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// WholeGPU is one GPU, expressed in thousandths like any Scalar.
const WholeGPU resource.Scalar = 1000

// HolderAmounts returns the resources of the task that holds a shared GPU.
func HolderAmounts() Amounts {
	return Amounts{0: job.HolderCPUs * 1000, Mem: job.HolderMem * 1000, GPUs: WholeGPU}
}

// SharedGPU is a GPU that several instances can share. The GPU is allocated to a separate task, called its holder.
type SharedGPU struct {
	Holder string
	Free   resource.Scalar
	// Borrowed is set if another role can take the GPU back. Only preemptible jobs get parts of such a GPU.
	Borrowed bool
}

// Suits reports whether a task may have a part of the GPU.
func (gpu SharedGPU) Suits(n *Need) bool { return n.Preemptible || !gpu.Borrowed }

func sizeOf(fraction float64) resource.Scalar {
	size, _ := resource.ParseScalar(fraction) // can't fail: the task was validated
	return size
}

// chooseGPU returns the index of the fullest shared GPU that has room for the task's GPU fraction, or -1 if there is none.
func (r *Room) chooseGPU(n *Need) int {
	best := -1
	for at, gpu := range r.Shared {
		if gpu.Free < n.Part || !gpu.Suits(n) {
			continue
		}
		if best < 0 || cmp.Or(cmp.Compare(gpu.Free, r.Shared[best].Free), cmp.Compare(gpu.Holder, r.Shared[best].Holder)) < 0 {
			best = at
		}
	}
	return best
}

// NeedsHolder reports whether a task needs a fraction of a GPU but fits on no shared GPU, so a new holder task must take a whole GPU.
func (r *Room) NeedsHolder(n *Need) bool { return n.Part > 0 && r.chooseGPU(n) < 0 }

// Cost returns what a task would take from r.Amounts. If the task needs a new shared GPU, the cost includes that GPU's holder task.
func (r *Room) Cost(n *Need) Amounts {
	if r.NeedsHolder(n) {
		return n.Amounts.Plus(HolderAmounts())
	}
	return n.Amounts
}

// PartFor returns the GPU part that the given instance would get, or the zero GPUPart if the instance doesn't need one.
func (r *Room) PartFor(n *Need, id string) job.GPUPart {
	if n.Part == 0 {
		return job.GPUPart{}
	}
	if at := r.chooseGPU(n); at >= 0 {
		return job.GPUPart{Holder: r.Shared[at].Holder, Fraction: n.Part.Float(), Borrowed: r.Shared[at].Borrowed}
	}
	return job.GPUPart{Holder: job.NewHolderID(id), Fraction: n.Part.Float()}
}

// TakePart subtracts a GPU fraction from its shared GPU. If that GPU isn't shared yet, it also subtracts the new holder task's resources.
func (r *Room) TakePart(p job.GPUPart) {
	if p.Holder == "" {
		return
	}
	r.Shared = slices.Clone(r.Shared)
	size := sizeOf(p.Fraction)
	if at := slices.IndexFunc(r.Shared, func(gpu SharedGPU) bool { return gpu.Holder == p.Holder }); at >= 0 {
		r.Shared[at].Free -= size
		return
	}
	r.Amounts = r.Amounts.Minus(HolderAmounts())
	r.Shared = append(r.Shared, SharedGPU{p.Holder, WholeGPU - size, p.Borrowed})
}

func (r *Room) putBackPart(p job.GPUPart) {
	at := slices.IndexFunc(r.Shared, func(gpu SharedGPU) bool { return gpu.Holder == p.Holder })
	if at < 0 {
		return
	}
	r.Shared = slices.Clone(r.Shared)
	r.Shared[at].Free += sizeOf(p.Fraction)
	if r.Shared[at].Free == WholeGPU {
		r.Amounts, r.Shared = r.Amounts.Plus(HolderAmounts()), slices.Delete(r.Shared, at, at+1)
	}
}

// On returns a copy of the need whose GPU fraction is assigned to the given holder.
func (n *Need) On(holder string) *Need {
	if n.Part == 0 {
		return n
	}
	placed := *n
	placed.Holder = holder
	return &placed
}
