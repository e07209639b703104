package launcher

import (
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Every container uses some memory that isn't counted toward any limit, and isolator-cgroups allows it 32 MB even if it requests less.
// Quotas count only requests, so they don't limit how many tiny containers a principal has. We call a container backed if a request for
// memory covers it, and operators can limit the unbacked ones of each principal.

const (
	// backingMB is how much memory must be requested to back one container. It's Mesos's minimum for an executor.
	backingMB = 32
	// maxBackedByRoot is how many nested containers can be backed by their root container's request, for all principals together. Isolators
	// aren't told about sessions, so their overhead comes out of the memory that is off limits to tasks.
	maxBackedByRoot = 256
)

// backing says whose request covers a container.
type backing string

const (
	backedByItself backing = "" // also for containers that aren't counted
	backedByRoot   backing = "root"
	unbacked       backing = "none"
)

// backings counts the containers that haven't ended and aren't backed by their own requests. The zero value is ready.
type backings struct {
	mu       sync.Mutex // taken before a container's mu
	of       map[*container]backing
	unbacked map[string]int // by principal
	byRoot   map[*container]int
}

// set changes a container's backing. The caller holds b.mu.
func (b *backings) set(c *container, to backing) {
	if b.of == nil {
		b.of, b.unbacked, b.byRoot = map[*container]backing{}, map[string]int{}, map[*container]int{}
	}
	b.add(c, b.of[c], -1)
	b.add(c, to, 1)
	if b.of[c] = to; to == backedByItself {
		delete(b.of, c)
	}
}

func (b *backings) add(c *container, as backing, n int) {
	switch principal := c.record.Principal; as {
	case unbacked:
		if b.unbacked[principal] += n; b.unbacked[principal] == 0 {
			delete(b.unbacked, principal)
		}
	case backedByRoot:
		if b.byRoot[c.root()] += n; b.byRoot[c.root()] == 0 {
			delete(b.byRoot, c.root())
		}
	case backedByItself:
	}
}

// count returns how many containers are backed by their roots, and how many of a principal's are unbacked. Those that a root's request no
// longer covers count as unbacked. The caller holds b.mu.
func (b *backings) count(principal string) (inRoots, small int) {
	small = b.unbacked[principal]
	for root, n := range b.byRoot {
		r := root.recorded()
		excess := b.excess(root, r.MemoryMB)
		if inRoots += n - excess; r.Principal == principal {
			small += excess
		}
	}
	return inRoots, small
}

// excess returns how many of the containers that a root has backed wouldn't be covered by a request for mb megabytes.
func (b *backings) excess(root *container, mb int64) int {
	return int(max(0, int64(b.byRoot[root])-mb/backingMB))
}

// note is like set, but takes the lock. It doesn't check the limits.
func (b *backings) note(c *container, as backing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(c, as)
}

// admit chooses the backing for a container that requests mb megabytes, and saves it in the container's record. If the principal would have
// more than maxUnbacked unbacked containers, admit changes nothing and returns an error. 0 means no limit.
func (b *backings) admit(c *container, mb int64, maxUnbacked int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.reached(ended) {
		return nil
	}
	as, principal := b.of[c], c.record.Principal
	more := b.excess(c, mb) - b.excess(c, c.recorded().MemoryMB) // how many become unbacked
	var inRoots, small int
	if mb < backingMB || more > 0 { // most launches can skip the count
		inRoots, small = b.count(principal)
	}
	switch {
	case mb >= backingMB:
		as = backedByItself
	case as != backedByItself:
	case c.sharesLimits() && inRoots < maxBackedByRoot && int64(b.byRoot[c.root()]) < c.root().recorded().MemoryMB/backingMB:
		as = backedByRoot
	default:
		as, more = unbacked, more+1
	}
	if maxUnbacked > 0 && more > 0 && small+more > maxUnbacked {
		return sdk.Errorf(sdk.ResourceExhausted, "principal %q can have only %d small containers and sessions on this agent: "+
			"request at least %d MB of mem for each task or executor, and more for those with several sessions "+
			"(an operator can raise max_small_containers_per_principal)",
			principal, maxUnbacked, backingMB)
	}
	b.set(c, as)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Backing, c.record.MemoryMB = as, mb
	return nil
}

// sharesLimits reports whether a new container shares its parent's resource limits.
func (c *container) sharesLimits() bool {
	return c.parent != nil && (c.spec.Debug || c.spec.ShareCgroups)
}

func megabytes(r resource.Resources) int64 { return int64(r.Amount("mem").Float()) }

// back counts a new container, or returns an error if its principal has too many small ones. It's idempotent. Without namespaces or a
// principal it does nothing, because there are no tenants to protect.
func (l *Launcher) back(c *container) error {
	if !l.config.Namespaces || c.record.Principal == "" {
		return nil
	}
	return l.backings.admit(c, megabytes(c.spec.Resources), l.config.MaxSmallContainers)
}

// backAgain recounts a container whose request has changed. Otherwise, a tiny executor could be admitted with a large task, and stay
// after the task has ended. The caller holds c.changing, or is launching the container.
func (l *Launcher) backAgain(c *container, r resource.Resources) error {
	was, mb := c.recorded(), megabytes(r)
	if !l.config.Namespaces || was.Principal == "" || max(was.MemoryMB, mb) < backingMB { // this exempts containers from earlier releases
		return nil
	}
	if err := l.backings.admit(c, mb, l.config.MaxSmallContainers); err != nil || c.recorded().Backing == was.Backing {
		return err
	}
	return l.save(c)
}
