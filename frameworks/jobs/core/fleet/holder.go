package fleet

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Holder is a task that holds a whole GPU, which instances then share. Those instances are called the holder's parts.
type Holder struct {
	ID, Agent string
	Borrowed  bool
	// Parts lists the instances that share the GPU and haven't ended. If it's empty, the holder is being killed.
	Parts []*job.Instance
}

// InUse reports whether any of the holder's instances should keep running. An unused holder gets no new ones, so its GPU can be freed.
func (h *Holder) InUse() bool { return h != nil && slices.ContainsFunc(h.Parts, job.Live) }

// Holders indexes the team's holders. It's derived from the instances, so nothing else has to be stored.
type Holders struct {
	// ByID has the holders that haven't ended.
	ByID   map[string]*Holder
	shared map[string][]SharedGPU
	// unaccounted maps task IDs to their agents; see SetUnaccounted.
	unaccounted map[string]string
}

// Add records a new instance that uses a shared GPU.
func (hs *Holders) Add(i *job.Instance) {
	h := hs.ByID[i.GPU.Holder]
	if h == nil {
		h = &Holder{ID: i.GPU.Holder, Agent: i.Agent, Borrowed: i.GPU.Borrowed}
		hs.ByID[h.ID] = h
	}
	h.Parts, hs.shared = append(h.Parts, i), nil
}

// Update must be called after an instance changes phase. It reports whether the instance has ended and was the last one on its shared GPU.
func (hs *Holders) Update(i *job.Instance) (last bool) {
	h := hs.ByID[i.GPU.Holder]
	if h == nil {
		return false
	}
	h.Parts, hs.shared = slices.DeleteFunc(h.Parts, func(part *job.Instance) bool { return !part.Phase.Active() }), nil
	return len(h.Parts) == 0
}

// Remove forgets a holder that has ended.
func (hs *Holders) Remove(h *Holder) {
	delete(hs.ByID, h.ID)
	hs.shared = nil
}

// SharedGPUs returns the GPUs of the holders that are in use, by agent. The caller must not modify the result.
func (hs *Holders) SharedGPUs() map[string][]SharedGPU {
	if hs.shared != nil {
		return hs.shared
	}
	hs.shared = map[string][]SharedGPU{}
	for _, h := range hs.ByID {
		gpu := SharedGPU{h.ID, WholeGPU, h.Borrowed}
		for _, i := range h.Parts {
			gpu.Free -= sizeOf(i.GPU.Fraction)
		}
		if h.InUse() {
			hs.shared[h.Agent] = append(hs.shared[h.Agent], gpu)
		}
	}
	return hs.shared
}

// SetUnaccounted marks or unmarks a task as unaccounted for, and reports whether it removed a mark. While a task is marked,
// the free space on its agent's shared GPUs is uncertain. After a failover, each holder is marked until the master confirms
// that it's running. After a restore, each unknown task is marked until it's killed, because it may be using a shared GPU.
func (hs *Holders) SetUnaccounted(task, agent string, unaccounted bool) (settled bool) {
	if unaccounted {
		hs.unaccounted[task] = agent
		return false
	}
	_, settled = hs.unaccounted[task]
	delete(hs.unaccounted, task)
	return settled
}

// IsUnaccounted reports whether a task is still marked by SetUnaccounted.
func (hs *Holders) IsUnaccounted(task string) bool { return hs.unaccounted[task] != "" }

// InDoubt returns the agents with unaccounted tasks. Their shared GPUs must not get new instances; see SetUnaccounted.
func (hs *Holders) InDoubt() map[string]bool {
	agents := map[string]bool{}
	for _, agent := range hs.unaccounted {
		agents[agent] = true
	}
	return agents
}
