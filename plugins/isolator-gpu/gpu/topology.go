//go:build linux

package gpu

import (
	"errors"
	"slices"
)

// Topology holds a closeness score for each pair of GPUs, keyed by their UUIDs. Higher means closer, and scores can be
// added up. A Topology is nil if the driver can't provide the scores.
type Topology map[string]map[string]int

// mostCompared is the largest number of GPUs for which closest tries all combinations.
const mostCompared = 16

// closest chooses the n free GPUs that are closest to each other. Among equally good sets, it takes the set with the weakest ties to
// the other free GPUs. That leaves well-connected groups of GPUs whole for larger tasks. If sets are still equal, the first wins.
//
// We don't use go-gpuallocator's policy, for three reasons. It tries all partitions of the free GPUs, and 16 GPUs have
// millions. It can return nil in place of a GPU if the number of GPUs isn't a multiple of n. And it breaks up a whole
// group even if a partly used group has room.
func (t Topology) closest(free []string, n int) []string {
	if t == nil {
		return free[:n]
	}
	free = t.narrow(free, max(n, mostCompared))
	ties := t.ties(free)
	var best []string
	bestInside, bestTotal := -1, 0
	// In extend, "inside" sums the closeness scores within the set, and "total" sums the scores between the set and all free GPUs.
	var extend func(set []string, next, inside, total int)
	extend = func(set []string, next, inside, total int) {
		if len(set) == n {
			if inside > bestInside || inside == bestInside && total < bestTotal {
				best, bestInside, bestTotal = slices.Clone(set), inside, total
			}
			return
		}
		for i := next; len(free)-i >= n-len(set); i++ {
			extend(append(set, free[i]), i+1, inside+t.to(free[i], set), total+ties[i])
		}
	}
	extend(make([]string, 0, n), 0, 0, 0)
	return best
}

// narrow reduces a list of GPUs to at most n, by repeatedly dropping the GPU that's farthest from the rest. In a tie, it drops the last.
func (t Topology) narrow(gpus []string, n int) []string {
	gpus = slices.Clone(gpus)
	for len(gpus) > n {
		ties, weakest := t.ties(gpus), 0
		for i := range ties {
			if ties[i] <= ties[weakest] {
				weakest = i
			}
		}
		gpus = slices.Delete(gpus, weakest, weakest+1)
	}
	return gpus
}

// ties returns, for each of the GPUs, the sum of its closeness to the others.
func (t Topology) ties(gpus []string) []int {
	all := make([]int, len(gpus))
	for i, g := range gpus {
		all[i] = t.to(g, gpus)
	}
	return all
}

func (t Topology) to(gpu string, others []string) (sum int) {
	row := t[gpu]
	for _, other := range others {
		sum += row[other]
	}
	return sum
}

// learnTopology reads the GPU topology in the background, because the driver can hang. The returned channel is closed when it's done.
func (i *Isolator) learnTopology() <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		switch t, err := i.driver.Topology(i.ledger.all()); {
		case errors.Is(err, errors.ErrUnsupported):
			i.log.Info("topology unknown; tasks get the first free GPUs", "error", err)
		case err != nil:
			i.log.Warn("cannot read the topology; tasks get the first free GPUs", "error", err)
		default:
			i.ledger.setTopology(t)
		}
	}()
	return done
}
