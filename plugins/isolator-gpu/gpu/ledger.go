//go:build linux

package gpu

import (
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ledger knows which container has which GPUs. It lives in memory: the agent's handles say the same.
type ledger struct {
	mu       sync.Mutex
	gpus     []GPU
	topology Topology
	held     map[string][]string // UUIDs by container, including containers that have none
	ended    map[string]bool     // containers that had ended or been killed before restore, and parts without a holder, until released
	restored bool
	holders  map[string]*holderName // by container; only running ones
	parts    map[string]*part       // by container
}

func newLedger(gpus []GPU) *ledger {
	return &ledger{
		gpus: slices.Clone(gpus), held: map[string][]string{}, ended: map[string]bool{},
		holders: map[string]*holderName{}, parts: map[string]*part{},
	}
}

// setDevices replaces a GPU's device files.
func (l *ledger) setDevices(uuid string, devices []isolator.Device) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := range l.gpus {
		if l.gpus[n].UUID == uuid {
			l.gpus[n].Devices = devices
		}
	}
}

func (l *ledger) setTopology(t Topology) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topology = t
}

// all returns the UUIDs of all GPUs.
func (l *ledger) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, g := range l.gpus {
		out = append(out, g.UUID)
	}
	return out
}

// restore replaces everything that is known about containers.
func (l *ledger) restore(held map[string][]string, ended []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held, l.ended, l.restored = held, map[string]bool{}, true
	for _, container := range ended {
		l.ended[container] = true
	}
}

// abandoned returns the GPUs that are held only by ended containers, with one such container for each. The agent may count these GPUs as
// free, even if the container can't exit.
func (l *ledger) abandoned() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ended) == 0 {
		return nil
	}
	by := map[string]string{}
	for container := range l.ended {
		for _, u := range l.held[container] {
			by[u] = max(by[u], container) // always the same one, so that the report doesn't change
		}
	}
	for container, uuids := range l.held {
		if !l.ended[container] {
			for _, u := range uuids {
				delete(by, u)
			}
		}
	}
	return by
}

// take gives the closest GPUs that work to a container. If it has some already, it keeps them.
func (l *ledger) take(container string, n int, works func(uuid string) bool) ([]GPU, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.held[container]) > 0 {
		return l.find(l.held[container]), nil
	}
	free := l.findFree(works)
	if len(free) < n {
		return nil, sdk.Errorf(sdk.ResourceExhausted, "the task needs %d GPUs, but only %d of this machine's %d are free and work", n, len(free), len(l.gpus))
	}
	l.held[container] = l.topology.closest(free, n)
	return l.find(l.held[container]), nil
}

// countFree returns how many GPUs are usable and belong to no container.
func (l *ledger) countFree(usable func(uuid string) bool) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.findFree(usable))
}

func (l *ledger) findFree(usable func(uuid string) bool) (free []string) {
	taken := map[string]bool{}
	for _, uuids := range l.held {
		for _, u := range uuids {
			taken[u] = true
		}
	}
	for _, g := range l.gpus {
		if !taken[g.UUID] && usable(g.UUID) {
			free = append(free, g.UUID)
		}
	}
	return free
}

// of returns the GPUs of a container.
func (l *ledger) of(container string) []GPU {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.find(l.held[container])
}

func (l *ledger) find(uuids []string) []GPU {
	var out []GPU
	for _, g := range l.gpus {
		if slices.Contains(uuids, g.UUID) {
			out = append(out, g)
		}
	}
	return out
}

func (l *ledger) release(container string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, container)
	delete(l.ended, container)
	delete(l.parts, container)
}

// share lets a container use the GPUs of another one.
func (l *ledger) share(container, with string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if uuids := l.held[with]; len(uuids) > 0 || len(l.held[container]) == 0 {
		l.held[container] = uuids
	}
	if p := l.parts[with]; p != nil {
		l.parts[container] = &part{Holder: p.Holder, Fraction: p.Fraction, Nested: true}
	}
}

// count returns how many GPUs a container got, even if some have disappeared.
func (l *ledger) count(container string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.held[container])
}
