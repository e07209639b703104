package adhoc

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// idPrefix begins the containerizer's ids of this package's containers.
	idPrefix = "adhoc-"
	// keptEnds is how many ends of tasks and executors are remembered for clients that come late.
	keptEnds = 1000
)

// Config configures a Table.
type Config struct {
	Containerizer containerizer.Containerizer
	// Store keeps the records. It's not the containerizer's.
	Store containerizer.Store
	// Budget is charged for containers with long names or many resources, until they're removed. If it's nil, they have no limit.
	Budget containerizer.Budget
	// Folder has the sandboxes.
	Folder string
	// GCDelay returns how long a nested container is kept after its end, with the disk as full as it is.
	GCDelay func() time.Duration
	Log     *slog.Logger
}

// Container is a container that a client has launched. Its fields never change. In JSON, they're its record.
type Container struct {
	// Name is what clients call it: their IDs from the outermost container down to this one, joined by dots.
	Name string `json:"name"`
	// Owner is the principal that launched it, and User runs its command.
	Owner string `json:"owner,omitempty"`
	User  string `json:"user"`
	// Private means that a client other than the executor launched it, so the executor's token can't reach it.
	Private bool `json:"private,omitempty"`
	// Sandbox is empty for a session.
	Sandbox string `json:"sandbox"`
	// Resources is empty if the container ended before the agent restarted.
	Resources resource.Resources `json:"-"`
	// Input is set if it was launched with a standard input.
	Input bool `json:"input,omitempty"`
	// ID is the containerizer's. Unlike the name, it's never used again.
	ID    string `json:"-"`
	*Life `json:"-"`

	removing sync.Mutex
	// unwanted is set once somebody has tried to destroy it.
	unwanted atomic.Bool
}

// Root returns the name of the outermost container.
func (c *Container) Root() string {
	root, _, _ := strings.Cut(c.Name, ".")
	return root
}

// Nested reports whether the container has a parent.
func (c *Container) Nested() bool { return c.Root() != c.Name }

// Session reports whether the container lives only as long as a connection.
func (c *Container) Session() bool { return c.Sandbox == "" }

// cost returns how many bytes the container's owner is charged for it. Ordinary containers are free. The store has the name, too, and JSON
// can make it twice as long.
func (c *Container) cost() int {
	const free, nameCopies, resourceCopies = 2 << 10, 3, 2
	return max(nameCopies*len(c.Name)+resourceCopies*c.Resources.Size()-free, 0)
}

// claim charges a container's owner, and reports whether there was room. An owner that is over its limit gets only ordinary sessions: it may
// need a shell to make room.
func (t *Table) claim(c *Container) bool {
	return t.config.Budget == nil || c.Session() && c.cost() == 0 || t.config.Budget.Claim(c.Owner, c.cost())
}

// charge is like claim, but needs no room. With a sign of -1, it gives the memory back.
func (t *Table) charge(c *Container, sign int) {
	if t.config.Budget != nil {
		t.config.Budget.Charge(c.Owner, sign*c.cost())
	}
}

// record is what the next agent needs to know about a container.
type record struct {
	*Container
	// Holds is the container's resources, or empty once it has ended. Decoding those of all ended containers could delay a restart by a second.
	Holds resource.Resources `json:"resources,omitzero"`
	Ended *End               `json:"end,omitempty"`
}

// Table has the containers that clients have launched. It is safe for concurrent use.
type Table struct {
	config   Config
	adding   turn.Lines // by root
	deleting turn.Lines // by owner

	mu           sync.Mutex // hold it briefly: it blocks the events of all containers
	byName, byID map[string]*Container
	closed       bool
	// Clients can also wait for the containers of tasks and executors. past are those that have ended, oldest first.
	others map[string]*Life
	past   []string
}

// Recover returns a Table with the containers of an earlier agent. records are the contents of the Store, and found is what the
// containerizer has recovered. others are those of found that don't belong to the Table.
func Recover(ctx context.Context, config Config, records map[string][]byte, found []containerizer.Recovered) (t *Table, others []containerizer.Recovered) {
	t = &Table{config: config, byName: map[string]*Container{}, byID: map[string]*Container{}, others: map[string]*Life{}}
	started := map[string]bool{}
	for _, f := range found {
		started[f.ID] = f.State != containerizer.Unstarted
	}
	for id, data := range records {
		if err := t.recover(id, data, started[id]); err != nil {
			config.Log.Error("could not recover container", "container", id, "error", err)
		}
	}
	for _, f := range found {
		if !strings.HasPrefix(f.ID, idPrefix) {
			t.others[f.ID], others = newLife(), append(others, f)
		} else if t.byID[f.ID] == nil {
			config.Containerizer.Destroy(ctx, f.ID)
		}
	}
	// No client was told that these had started, so they can be launched again. Deleting their downloads can take a long time, so don't wait for it.
	for _, c := range t.All() {
		if !c.started.reached() {
			go t.eraseAll(ctx, []*Container{c})
		}
	}
	return t, others
}

func (t *Table) recover(id string, data []byte, started bool) error {
	c := &Container{ID: id, Life: newLife()}
	r := record{Container: c}
	if err := json.Unmarshal(data, &r); err != nil {
		return fmt.Errorf("decode record: %w", err)
	}
	c.Resources = r.Holds
	t.byName[c.Name], t.byID[id] = c, c
	t.charge(c, 1)
	if r.Ended == nil && !started {
		c.advance(containerizer.Failed{Message: "the agent was restarted"})
		c.cleaned.reach()
		return nil
	}
	c.started.reach()
	if r.Ended != nil {
		c.end = *r.Ended
		c.ended.reach()
		c.cleaned.reach()
	}
	return nil
}

func (t *Table) save(c *Container) error {
	if c.Session() {
		return nil
	}
	r := record{Container: c, Ended: c.End()}
	if r.Ended == nil {
		r.Holds = c.Resources
	}
	var data bytes.Buffer
	e := json.NewEncoder(&data)
	e.SetEscapeHTML(false) // the store keeps records in memory, and each "<" in a name would take six bytes
	err := e.Encode(r)
	if err == nil {
		err = t.config.Store.Put(c.ID, data.Bytes())
	}
	if err != nil {
		return fmt.Errorf("record container: %w", err)
	}
	return nil
}

// Handle takes every event of the containerizer, in order. It reports whether the container belongs to the Table.
func (t *Table) Handle(ctx context.Context, event containerizer.Event) bool {
	id := event.Container()
	if !strings.HasPrefix(id, idPrefix) {
		t.observe(event)
		return false
	}
	t.mu.Lock()
	c := t.byID[id]
	t.mu.Unlock()
	if c != nil {
		c.advance(event)
	}
	if cleaned, ok := event.(containerizer.Cleaned); ok {
		t.finish(ctx, c, cleaned)
	}
	return true
}

// finish records a container's end, and lets the containerizer forget it. c is nil if the container was given up.
func (t *Table) finish(ctx context.Context, c *Container, e containerizer.Cleaned) {
	if e.Err != nil {
		t.config.Log.Error("container not cleaned up; trying again later", "container", e.ID, "error", e.Err)
	}
	if c != nil && !c.cleaned.reached() {
		defer c.cleaned.reach()
		if err := t.save(c); err != nil {
			t.config.Log.Error("end of container not recorded; trying again when the agent restarts", "container", c.Name, "error", err)
			return
		}
	}
	t.config.Containerizer.Destroy(ctx, e.ID)
}

// observe follows the container of a task or an executor.
func (t *Table) observe(event containerizer.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := event.Container()
	switch event.(type) {
	case containerizer.Started:
		t.others[id] = newLife()
	case containerizer.Cleaned:
		if t.past = append(t.past, id); len(t.past) > keptEnds {
			delete(t.others, t.past[0])
			t.past = t.past[1:]
		}
	}
	if l := t.others[id]; l != nil {
		l.advance(event)
	}
}

// LifeOf returns the life of a task's or an executor's container. It's nil if that hasn't started, or has ended long ago.
func (t *Table) LifeOf(id string) *Life {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.others[id]
}

// Get returns the container with a name, or nil.
func (t *Table) Get(name string) *Container {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byName[name]
}

// All returns the containers that haven't been removed, sorted by name.
func (t *Table) All() []*Container {
	t.mu.Lock()
	all := slices.AppendSeq(make([]*Container, 0, len(t.byName)), maps.Values(t.byName))
	t.mu.Unlock() // the events of all containers need the lock, so they shouldn't wait for the sort
	slices.SortFunc(all, func(a, b *Container) int { return strings.Compare(a.Name, b.Name) })
	return all
}
