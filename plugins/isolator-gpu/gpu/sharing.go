//go:build linux

package gpu

// This file tracks shared GPUs in the ledger. A holder is the task that's allocated a GPU, and parts are the tasks that use it;
// see package gpupart. The ledger lists the GPU under all of these tasks, so the GPU isn't free until they're all cleaned up.

// holderName identifies the task that holds a shared GPU. A container that wants to share the GPU sets only Task, through
// a label. The agent supplies the other fields, so a container can't use another team's GPU.
type holderName struct {
	Principal string `json:"principal"`
	Framework string `json:"framework"`
	Role      string `json:"role"`
	Task      string `json:"task"`
}

// part is a container that uses a holder's GPU.
type part struct {
	// Holder is the ID of the holder's container. Unlike a task's ID, it's never reused.
	Holder   string  `json:"holder"`
	Fraction float64 `json:"fraction"`
	// Nested means that the container shares its parent's fraction of the GPU, and ends when its parent ends.
	Nested bool `json:"nested,omitempty"`
}

// restoreSharing rebuilds the ledger's holders and parts from the containers' handles. Call it after restore.
func (l *ledger) restoreSharing(handles map[string]handle) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for container, h := range handles {
		if h.Shares != nil && !l.ended[container] {
			l.holders[container] = h.Shares
		}
		if h.Part != nil {
			l.parts[container] = h.Part
		}
	}
	l.endOrphans()
}

// endOrphans marks each container that shares a GPU as ended if the task that holds that GPU has ended.
func (l *ledger) endOrphans() {
	for container, p := range l.parts {
		if l.holders[p.Holder] == nil {
			l.ended[container] = true
		}
	}
}

func (l *ledger) addHolder(container string, name *holderName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holders[container] = name
}

// endHolder ends the containers that share this container's GPU, and lets no more join. It does nothing unless the container is a holder.
func (l *ledger) endHolder(container string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, container)
	l.endOrphans()
}

// join lets a container share the GPU that the named task holds. It returns false if that task isn't running, or if the GPU is gone.
func (l *ledger) join(container string, name holderName, fraction float64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for holder, known := range l.holders {
		if *known == name && len(l.find(l.held[holder])) > 0 {
			l.held[container] = l.held[holder]
			l.parts[container] = &part{Holder: holder, Fraction: fraction}
			return true
		}
	}
	return false
}

// sharing reports whether a container is a running holder. It also returns the container's entry in l.parts, or nil.
func (l *ledger) sharing(container string) (isHolder bool, p *part) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.holders[container] != nil, l.parts[container]
}

// sumFractions returns the total fraction of the holder's GPU that is assigned to the containers that share it.
func (l *ledger) sumFractions(holder string) (sum float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.parts {
		if p.Holder == holder && !p.Nested {
			sum += p.Fraction
		}
	}
	return sum
}
