//go:build linux

// Package mesh connects an agent's machine to the other machines on the cluster network. It asks the masters for blocks
// of addresses, and keeps a WireGuard device and the network's routes in sync with the leases.
//
// One goroutine configures the machine and another talks to the masters, so the tunnel gets repaired even while no master answers.
//
// The package imports the SDK, the packages lease and filter, netlink and wgctrl.
package mesh

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// startTimeout limits how long Start waits, so that a hung wireguard-go can't hold up the agent.
const startTimeout = 15 * time.Second

// Mesh is one agent's part of the network. It's safe for concurrent use.
type Mesh struct {
	host     sdk.Host
	log      *slog.Logger
	settings settings
	onView   func(lease.View) error

	// checkInterval is how often the machine's setup is checked against the leases, even if the leases haven't changed.
	checkInterval time.Duration
	// enter is called first by the goroutine that changes the machine. Tests use it to enter a network namespace.
	enter func()

	reconcile, publish signal
	starting           sync.Once
	ready              chan struct{} // closed after the first attempt to set up the machine
	running            sync.WaitGroup

	mu   sync.Mutex
	stop context.CancelFunc

	// These fields come from the host. generation counts the changes to the network and the leases.
	agentID    string                       // empty while the plugin may not write documents
	entries    map[string]document.Document // by agent ID
	network    lease.Network
	leases     map[string]lease.Lease
	generation int

	// These fields describe the machine's state. advanced is closed and replaced when view or obstacle changes.
	view     lease.View
	obstacle error // the error that keeps containers from being connected, or nil
	advanced chan struct{}

	// These fields make up the agent's request to the masters.
	self     lease.Request // the request, except for the parts that come from the wants and findings fields below
	selfID   string        // the agent ID that the WireGuard key belongs to
	wants    map[lease.Group]*want
	retried  time.Time          // when askAgain last changed the request
	findings map[string]finding // by topic
}

var _ document.Author = (*Mesh)(nil)

// New returns a mesh that changes nothing until Start. The mesh passes each new view to onView before using it, one call
// at a time, and retries after an error. It doesn't apply a view whose address range overlaps the machine's network.
func New(h sdk.Host, c Config, onView func(lease.View) error) (*Mesh, error) {
	s, err := c.parse()
	if err != nil {
		return nil, err
	}
	return &Mesh{
		host: h, log: h.Logger, settings: s, onView: onView, checkInterval: 5 * time.Second, enter: func() {},
		reconcile: newSignal(), publish: newSignal(), ready: make(chan struct{}), advanced: make(chan struct{}), stop: func() {},
		entries: map[string]document.Document{}, leases: map[string]lease.Lease{},
		wants: map[lease.Group]*want{}, findings: map[string]finding{},
	}, nil
}

// Start sets up the machine from the documents received so far, and keeps it up to date until Close. It works without a
// master. Setup failures are reported through Problems, so that the agent can still start. Calling Start again does nothing.
func (m *Mesh) Start(instance string) error {
	if instance == "" {
		return sdk.Errorf(sdk.InvalidArgument, "the agent has no instance name")
	}
	m.starting.Do(func() {
		ctx, stop := context.WithCancel(context.Background())
		m.mu.Lock()
		m.stop = stop
		m.mu.Unlock()
		m.running.Go(func() { newReconciler(m, instance).run(ctx) })
		m.running.Go(func() { m.keepPublishing(ctx) })
	})
	select {
	case <-m.ready:
	case <-time.After(startTimeout):
		m.log.Warn("setting up the network takes long; the agent starts meanwhile")
	}
	return nil
}

// Close stops the mesh. It leaves the machine's setup in place, so containers stay connected.
func (m *Mesh) Close() {
	m.mu.Lock()
	m.stop()
	m.mu.Unlock()
	m.running.Wait()
}

// UpdateDocuments implements document.Reader.
func (m *Mesh) UpdateDocuments(_ context.Context, u document.Update) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.generation
	if u.Complete {
		m.network = lease.Network{}
		clear(m.leases)
		clear(m.entries)
		m.generation++
	}
	for _, key := range u.Removed {
		m.take(document.Document{Key: key})
	}
	for _, d := range u.Put {
		m.take(d)
	}
	if m.generation != before {
		m.reconcile.send()
	}
	m.publish.send()
	return nil
}

// take stores a document. A removed document has no version and no data.
func (m *Mesh) take(d document.Document) {
	if id, ok := strings.CutPrefix(d.Name, document.AgentEntry("")); ok {
		m.entries[id] = d
		if d.Version == 0 {
			delete(m.entries, id)
		}
	} else if id, ok := lease.AgentOf(d.Name); ok {
		var l lease.Lease
		delete(m.leases, id)
		if json.Unmarshal(d.Data, &l) == nil {
			m.leases[id] = l
		}
		m.generation++
	} else if d.Name == lease.NetworkName {
		m.network = lease.Network{}
		_ = json.Unmarshal(d.Data, &m.network) // on error, the mesh waits for the masters to send a valid range
		m.generation++
	}
}

// UpdateRights implements document.Author.
func (m *Mesh) UpdateRights(r document.Rights) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.agentID = strings.TrimPrefix(r.Entry, document.AgentEntry(""))
	m.reconcile.send()
	m.publish.send()
}

// View returns the most recent view that onView accepted.
func (m *Mesh) View() lease.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view
}

// MTU returns the MTU for a new container. It's known once Start has returned.
func (m *Mesh) MTU() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.self.MTU
}

// viewAfter returns an agent's view of the documents. It returns false if they haven't changed since the given generation.
func (m *Mesh) viewAfter(generation int, agentID string) (v lease.View, now int, changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if generation == m.generation {
		return lease.View{}, generation, false
	}
	v = lease.View{Network: m.network, Own: m.leases[agentID], Peers: maps.Clone(m.leases)}
	delete(v.Peers, agentID)
	return v, m.generation, true
}

// advance publishes a view, and wakes the callers that are waiting in Blocks.
func (m *Mesh) advance(v lease.View, obstacle error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.view, m.obstacle = v, obstacle
	close(m.advanced)
	m.advanced = make(chan struct{})
}

// signal wakes a goroutine. Several sends may coalesce into one wakeup.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
