package adhoc

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"uuid"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Each owner can have maxRunning containers that haven't ended, and maxKept with those that have.
const (
	maxRunning = 256
	maxKept    = 1024
)

var (
	// ErrExists is returned for a name that another container has.
	ErrExists = errors.New("the container exists already")
	// ErrTooMany is returned if the owner has reached a limit.
	ErrTooMany = fmt.Errorf("a principal can have %d running containers on an agent, and %d that aren't removed", maxRunning, maxKept)
)

// Launch describes a container to launch.
type Launch struct {
	// Name, Owner, User and Private are those of the Container. The parts of Name must be valid names of files.
	Name, Owner, User string
	Private           bool
	// Spec needs neither an ID nor a sandbox. With Debug, the container is a session.
	Spec containerizer.Spec
	// Available is what the outermost container has, without allocations. All nested ones together can't ask for more.
	Available resource.Resources
	// Size is how many bytes the owner is charged for a large Spec, until the container is cleaned up.
	Size int
}

// Launch returns when the container has started. If it fails to, nothing is left of it. A session is destroyed when ctx ends, also
// after Launch has returned. Other launches go on without their callers.
func (t *Table) Launch(ctx context.Context, l Launch) (*Container, error) {
	id := idPrefix + uuid.New().String()
	c := &Container{Name: l.Name, Owner: l.Owner, User: l.User, Resources: l.Spec.Resources, ID: id, Life: newLife()}
	c.Private, c.Input = l.Private, l.Spec.Stdin || l.Spec.Terminal != nil
	switch {
	case !c.Nested():
		c.Sandbox = filepath.Join(t.config.Folder, c.Name)
	case !l.Spec.Debug:
		// Each nested sandbox gets its own parent folder. Removing the sandbox locks that folder, and the parent container can make the
		// removal wait. No standalone container has a dot in its name.
		c.Sandbox = filepath.Join(t.config.Folder, "nested."+c.ID, "sandbox")
	}
	if err := t.claimSpec(c, l.Size); err != nil {
		return nil, err
	}
	if err := t.makeRoom(c, &l); err != nil {
		c.cleaned.reach()
		return nil, err
	}
	l.Spec.ID, l.Spec.Sandbox = c.ID, c.Sandbox
	lasting := context.WithoutCancel(ctx)
	err := t.save(c)
	if err == nil {
		err = t.config.Containerizer.Launch(lasting, l.Spec)
	}
	if err != nil {
		c.advance(containerizer.Failed{Message: err.Error()})
		c.cleaned.reach()
		return nil, errors.Join(err, t.erase(c))
	}
	if c.unwanted.Load() { // a kill may have arrived before the containerizer knew the container
		t.destroy(lasting, c)
	}
	if c.Session() {
		context.AfterFunc(ctx, func() { t.destroy(lasting, c) })
	}
	select {
	case <-c.started:
	case <-c.ended:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if !c.started.reached() {
		return nil, errors.Join(errors.New(c.end.Failure), t.Remove(ctx, c))
	}
	return c, nil
}

// claimSpec charges a container's owner until the container is cleaned up. It returns an error if there is no room.
func (t *Table) claimSpec(c *Container, size int) error {
	if size <= 0 || t.config.Budget == nil {
		return nil
	}
	if !t.config.Budget.Claim(c.Owner, size) {
		return fmt.Errorf("%w; pass large data by URI", containerizer.ErrNoMemory)
	}
	go func() {
		<-c.cleaned
		t.config.Budget.Charge(c.Owner, -size)
	}()
	return nil
}

// makeRoom adds a container. If its owner has too many, it removes the nested one that ended first.
func (t *Table) makeRoom(c *Container, l *Launch) error {
	for {
		var oldest *Container
		err := t.adding.Do(context.Background(), c.Root(), 1, func() (err error) {
			if err = t.checkResources(c, l); err == nil {
				oldest, err = t.add(c)
			}
			return err
		})
		if oldest == nil {
			return err
		}
		if err := t.erase(oldest); err != nil {
			return err
		}
	}
}

// checkResources returns an error if a nested container doesn't fit into its root. That can take many milliseconds, so it runs without
// the lock. The caller holds the root's turn in t.adding, which keeps others from adding containers there.
func (t *Table) checkResources(c *Container, l *Launch) (err error) {
	if !c.Nested() || c.Resources.IsEmpty() {
		return nil
	}
	if t.Get(c.Name) != nil {
		return ErrExists
	}
	asked, mapped := c.Resources, mappedPorts(&l.Spec)
	for _, other := range t.runningIn(c.Root()) {
		if port, ok := holdsOneOf(other, mapped); ok {
			return fmt.Errorf("host_port %d can't be mapped: container %s has it among its resources", port, other.Name)
		}
		if asked, err = asked.Add(other.Resources); err != nil {
			return err
		}
	}
	if !l.Available.Contains(asked) {
		return fmt.Errorf("the containers in %s ask for %s together, but it has only %s", c.Root(), asked, l.Available)
	}
	return nil
}

// runningIn returns the nested containers below a root that haven't ended.
func (t *Table) runningIn(root string) (found []*Container) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.byName {
		if c.Nested() && c.Root() == root && c.End() == nil {
			found = append(found, c)
		}
	}
	return found
}

// add adds a container, or returns one that has to be removed first.
func (t *Table) add(c *Container) (oldest *Container, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	running, kept := 0, 0
	for _, other := range t.byName {
		if other.Owner != c.Owner {
			continue
		}
		if kept++; !other.cleaned.reached() {
			running++
		} else if other.Nested() && (oldest == nil || other.end.At.Before(oldest.end.At)) {
			oldest = other
		}
	}
	switch {
	case t.closed:
		return nil, errors.New("the agent is shutting down")
	case t.byName[c.Name] != nil:
		return nil, ErrExists
	case running >= maxRunning:
		return nil, ErrTooMany
	case kept >= maxKept:
		return oldest, ErrTooMany
	case !t.claim(c):
		return nil, fmt.Errorf("%w; try again later, use shorter IDs, or remove containers that have ended", containerizer.ErrNoMemory)
	}
	t.byName[c.Name], t.byID[c.ID] = c, c
	return nil, nil //nolint:nilnil // it was added
}

// mappedPorts returns the ports of the machine that lead to a container, sorted.
func mappedPorts(s *containerizer.Spec) (ports []uint64) {
	for _, n := range s.Networks {
		for _, p := range n.Ports {
			ports = append(ports, uint64(p.HostPort))
		}
	}
	slices.Sort(ports)
	return ports
}

// holdsOneOf returns a port from the sorted list that the container has among its resources. Adding up resources can't detect this,
// because a sum lists each port once. Yet every mapping adds rules to the machine's firewall.
func holdsOneOf(c *Container, ports []uint64) (port uint64, ok bool) {
	for r := range c.Resources.All() {
		if r.Name != "ports" {
			continue
		}
		for _, held := range r.Ranges {
			if n, _ := slices.BinarySearch(ports, held.Begin); n < len(ports) && ports[n] <= held.End {
				return ports[n], true
			}
		}
	}
	return 0, false
}

// Kill sends a signal to the command of any container, by the containerizer's id. If a client's container is still being launched,
// Kill stops that. It returns containerizer.ErrUnknownContainer if the container isn't running.
func (t *Table) Kill(ctx context.Context, id string, signal syscall.Signal) error {
	t.mu.Lock()
	c := t.byID[id]
	t.mu.Unlock()
	switch {
	case c == nil:
	case c.End() != nil: // the containerizer still knows it until it's cleaned up, but a client may have seen it end
		return containerizer.ErrUnknownContainer
	case !c.started.reached():
		t.destroy(ctx, c)
		return nil
	}
	return t.config.Containerizer.Kill(ctx, id, signal)
}

func (t *Table) destroy(ctx context.Context, c *Container) {
	c.unwanted.Store(true)
	if c.End() == nil {
		t.config.Containerizer.Destroy(ctx, c.ID)
	}
}

// Shutdown destroys all containers, refuses new ones, and waits until they're cleaned up or ctx ends.
func (t *Table) Shutdown(ctx context.Context) error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	all := t.All()
	for _, c := range all {
		t.destroy(ctx, c)
	}
	for _, c := range all {
		select {
		case <-c.cleaned:
		case <-ctx.Done():
			return fmt.Errorf("destroy container %s: %w", c.Name, ctx.Err())
		}
	}
	return nil
}
