package cluster

import "cmp"

// GPUUse counts how many of an agent's GPUs are used by borrowing tasks and by ordinary tasks. The allocator packs the
// two kinds onto separate agents, because a single ordinary task keeps a lender from getting the whole agent back.
type GPUUse struct{ Borrowed, Ordinary int64 }

// GPUUse returns how the agent's GPUs are used. The argument is the index of "gpus" in vector.Names.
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

// Compare orders agents by their GPU use. Ordinary tasks prefer agents that sort first, and borrowing tasks prefer those that sort last.
func (u GPUUse) Compare(other GPUUse) int {
	return cmp.Or(cmp.Compare(other.Ordinary, u.Ordinary), cmp.Compare(u.Borrowed, other.Borrowed))
}
