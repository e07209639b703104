package launcher

import (
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A container takes memory that no limit counts, and isolator-cgroups gives it 32 MB even if it requests less. Quotas count only
// requests. So a principal can have only a few containers that aren't backed by a request.

const (
	// backingMB is how much requested memory backs one container. It's Mesos's minimum for an executor.
	backingMB = 32
	// maxUnbacked is how many other containers a principal can have.
	maxUnbacked = 32
	// maxBackedByRoot is how many containers of all principals can be backed by their roots. Isolators don't know sessions, so these
	// take the memory that is off limits to tasks.
	maxBackedByRoot = 256
)

// backing says whose request covers a container.
type backing string

const (
	backedByItself backing = "" // or it isn't counted
	backedByRoot   backing = "root"
	unbacked       backing = "none"
)

// backings counts the containers that haven't ended and aren't backed by their own requests. The zero value is ready.
type backings struct {
	mu       sync.Mutex // taken before a container's mu
	of       map[*container]backing
	unbacked map[string]int // by principal
	byRoot   map[*container]int
	inRoots  int
}

// set changes how a container counts. The caller holds b.mu.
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
		b.inRoots += n
		if b.byRoot[c.root()] += n; b.byRoot[c.root()] == 0 {
			delete(b.byRoot, c.root())
		}
	case backedByItself:
	}
}

// note sets how a container counts, whatever the limits are.
func (b *backings) note(c *container, as backing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(c, as)
}

// admit counts a container that has requested that many MB, and notes that in its record. If its principal has too many
// unbacked containers, admit changes nothing and returns an error.
func (b *backings) admit(c *container, mb int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	as, principal := b.of[c], c.record.Principal
	switch {
	case c.reached(ended):
		return nil
	case mb >= backingMB:
		as = backedByItself
	case as != backedByItself:
	case c.sharesLimits() && b.inRoots < maxBackedByRoot && int64(b.byRoot[c.root()]) < c.root().recorded().MemoryMB/backingMB:
		as = backedByRoot
	case b.unbacked[principal] < maxUnbacked:
		as = unbacked
	default:
		return sdk.Errorf(sdk.ResourceExhausted, "principal %q already has %d containers and sessions on this agent that its requests for memory "+
			"don't cover: request at least %d MB of mem for each task, executor and session, or wait until some end", principal, maxUnbacked, backingMB)
	}
	b.set(c, as)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Backing, c.record.MemoryMB = as, mb
	return nil
}

// sharesLimits reports whether a new container is confined together with its parent.
func (c *container) sharesLimits() bool {
	return c.parent != nil && (c.spec.Debug || c.spec.ShareCgroups)
}

func megabytes(r resource.Resources) int64 { return int64(r.Amount("mem").Float()) }

// back counts a new container, or refuses it. It's idempotent. Without namespaces or principals, there are no tenants to protect.
func (l *Launcher) back(c *container) error {
	if !l.config.Namespaces || c.record.Principal == "" {
		return nil
	}
	return l.backings.admit(c, megabytes(c.spec.Resources))
}

// backAgain counts a container whose request has changed. Otherwise, executors could get in with a task and stay without one. The
// caller holds c.changing.
func (l *Launcher) backAgain(c *container, r resource.Resources) error {
	was, mb := c.recorded(), megabytes(r)
	if !l.config.Namespaces || was.Principal == "" || max(was.MemoryMB, mb) < backingMB { // that spares those of earlier releases
		return nil
	}
	if err := l.backings.admit(c, mb); err != nil || c.recorded().Backing == was.Backing {
		return err
	}
	return l.save(c)
}
