package cluster

import "cmp"

// GPUUse is how many of an agent's GPUs are used by tasks that borrow, and how many by ordinary tasks. One ordinary task is enough to keep
// an owner from getting the whole agent back, so the allocator packs each kind of task on its own agents.
type GPUUse struct{ Borrowed, Ordinary int64 }

// GPUUse returns how the agent's GPUs are used. The argument is the number that vector.Names assigned to "gpus".
func (a *Agent) GPUUse(gpus int) (use GPUUse) {
	for _, l := range a.Loans {
		if l.Task != "" {
			use.Borrowed += l.Amounts.Get(gpus)
		}
	}
	for _, o := range a.occupants {
		use.Ordinary += o.amounts.Get(gpus)
	}
	use.Ordinary = max(use.Ordinary-use.Borrowed, 0)
	return use
}

// Compare sorts the best agents for ordinary tasks first, and the best agents for borrowing tasks last.
func (u GPUUse) Compare(other GPUUse) int {
	return cmp.Or(cmp.Compare(other.Ordinary, u.Ordinary), cmp.Compare(u.Borrowed, other.Borrowed))
}
