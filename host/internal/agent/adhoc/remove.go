package adhoc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// ErrRunning is returned for a container that can't be removed yet.
var ErrRunning = errors.New("the container has not terminated yet")

// Remove forgets a container that has ended and those in it, and deletes their sandboxes.
func (t *Table) Remove(ctx context.Context, c *Container) error {
	if c.End() == nil {
		return ErrRunning
	}
	all := t.All()
	if !slices.Contains(all, c) {
		return nil // its name may be another container's by now
	}
	for _, other := range slices.Backward(all) {
		if other != c && !strings.HasPrefix(other.Name, c.Name+".") {
			continue
		}
		select {
		case <-other.cleaned:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := t.erase(other); err != nil {
			return err
		}
	}
	return nil
}

// RemoveUnstarted removes the named container if its launch has failed. Such a container is being removed anyway, but that can take a while.
// A client that tries again must wait until it's gone, or it would be told that the container exists.
func (t *Table) RemoveUnstarted(name string) error {
	if c := t.Get(name); c != nil && c.cleaned.reached() && !c.started.reached() {
		return t.erase(c)
	}
	return nil
}

// deletionsAtOnce is how many sandboxes of one owner are deleted at a time. Each deletion keeps a thread busy, and a container can make it take
// arbitrarily long.
const deletionsAtOnce = 4

// erase removes one container. Its name stays taken until its sandbox and its record are gone.
func (t *Table) erase(c *Container) error {
	c.removing.Lock()
	defer c.removing.Unlock()
	if t.Get(c.Name) != c {
		return nil
	}
	if !c.Session() {
		err := t.deleting.Do(context.Background(), c.Owner, deletionsAtOnce, func() error { return trash.Remove(t.config.Folder, c.Sandbox) })
		if err != nil {
			return fmt.Errorf("remove sandbox: %w", err)
		}
		if err := t.config.Store.Delete(c.ID); err != nil {
			return fmt.Errorf("delete record: %w", err)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byName, c.Name)
	delete(t.byID, c.ID)
	t.charge(c, -1)
	return nil
}

// Collect removes nested containers some time after their end, until ctx ends. Standalone ones stay until a client removes them.
// Each owner has its own goroutine, because a deletion can take long.
func (t *Table) Collect(ctx context.Context) {
	var busy sync.Map // by owner
	for backoff.Sleep(ctx, min(max(t.config.GCDelay(), time.Second), time.Minute)) == nil {
		for owner, list := range t.expired() {
			if _, was := busy.LoadOrStore(owner, true); was {
				continue
			}
			go func() {
				defer busy.Delete(owner)
				t.eraseAll(ctx, list)
			}()
		}
	}
}

// expired returns the nested containers that have been kept long enough, by owner.
func (t *Table) expired() map[string][]*Container {
	const sessionDelay = time.Hour // for clients that are slow to read the rest of the output, and ask for the exit status then
	found := map[string][]*Container{}
	for _, c := range t.All() {
		delay := t.config.GCDelay()
		if c.Session() {
			delay = sessionDelay
		}
		if c.Nested() && c.cleaned.reached() && time.Since(c.end.At) >= delay {
			found[c.Owner] = append(found[c.Owner], c)
		}
	}
	return found
}

// eraseAll removes containers one by one, until ctx ends.
func (t *Table) eraseAll(ctx context.Context, list []*Container) {
	for _, c := range list {
		if ctx.Err() != nil {
			return
		}
		if err := t.erase(c); err != nil {
			t.config.Log.Error("container not removed; trying again later", "container", c.Name, "error", err)
		}
	}
}
