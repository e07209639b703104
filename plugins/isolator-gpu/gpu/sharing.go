//go:build linux

package gpu

import "sync"

// sharing knows which containers hold a shared GPU, and which containers are their parts. See package gpupart for the terms.
//
// The ledger lists a shared GPU under the holder and under each part, so the GPU is only free when all of them are cleaned up.
type sharing struct {
	ledger *ledger

	mu      sync.Mutex
	holders map[string]holder // by container; only running ones
	parts   map[string]part   // by container
}

// holderName identifies a holder. A part chooses only the task. The agent supplies the rest, so a part can't name another team's holder.
type holderName struct {
	Principal string `json:"principal"`
	Framework string `json:"framework"`
	Role      string `json:"role"`
	Task      string `json:"task"`
}

type holder struct {
	name  holderName
	ended chan struct{} // closed when the holder ends
}

// part is a container that uses a holder's GPU.
type part struct {
	// Holder is the ID of the holder's container. Unlike a task's ID, it's never reused.
	Holder   string  `json:"holder"`
	Fraction float64 `json:"fraction"`
	// Nested means that the container uses the fraction of its parent, and ends with its parent.
	Nested bool `json:"nested,omitempty"`
}

func newSharing(l *ledger) *sharing {
	return &sharing{ledger: l, holders: map[string]holder{}, parts: map[string]part{}}
}

// restore adds the holders and parts in the handles, which are by container. It returns the parts whose holders have ended.
func (s *sharing) restore(handles map[string]handle, ended []string) (orphans []string) {
	for container, h := range handles {
		if h.Shares != nil {
			s.addHolder(container, *h.Shares)
		}
	}
	for _, container := range ended {
		s.endHolder(container)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for container, h := range handles {
		if h.Part == nil {
			continue
		}
		s.parts[container] = *h.Part
		if _, running := s.holders[h.Part.Holder]; !running {
			orphans = append(orphans, container)
		}
	}
	return orphans
}

func (s *sharing) addHolder(container string, name holderName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.holders[container]; !known {
		s.holders[container] = holder{name: name, ended: make(chan struct{})}
	}
}

// endHolder tells a holder's parts that the holder has ended, and admits no further parts. It ignores other containers.
func (s *sharing) endHolder(container string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h, running := s.holders[container]; running {
		close(h.ended)
		delete(s.holders, container)
	}
}

// join gives a container the GPU of a holder, and reports whether that holder is running.
func (s *sharing) join(container string, name holderName, fraction float64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, h := range s.holders {
		if h.name == name {
			s.parts[container] = part{Holder: id, Fraction: fraction}
			s.ledger.share(container, id) // under the lock, so that the holder can't release the GPU in between
			return true
		}
	}
	return false
}

// nest records that a container uses the fraction of its parent.
func (s *sharing) nest(container string, parent part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	parent.Nested = true
	s.parts[container] = parent
}

func (s *sharing) removePart(container string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.parts, container)
}

func (s *sharing) findPart(container string) (p part, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, found = s.parts[container]
	return p, found
}

// partsOf returns the containers that use a holder's GPU, and the sum of their fractions.
func (s *sharing) partsOf(holder string) (containers []string, sum float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for container, p := range s.parts {
		if p.Holder != holder {
			continue
		}
		containers = append(containers, container)
		if !p.Nested {
			sum += p.Fraction
		}
	}
	return containers, sum
}

// holderEnded returns a channel that is closed when a running holder ends. The channel is nil for other containers.
func (s *sharing) holderEnded(container string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.holders[container].ended
}

func (s *sharing) isHolder(container string) bool { return s.holderEnded(container) != nil }
