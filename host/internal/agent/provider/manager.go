// Package provider connects resource providers to an agent's state machine. It remembers their IDs and checks what they say.
// Providers are other programs, which use the agent's HTTP API, or storage providers, which run in the agent and get their disks
// from volume plugins. A storage provider only keeps the books, so it serves any volume.Provisioner; volume-csi speaks CSI.
//
// It imports host/internal/agent for the state and the events, internal/conversion and host/internal/agent/persistent.
package provider

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"uuid"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/checkpoint"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
)

// Errors that callers can check for. Others mean that the agent has a problem.
var (
	ErrInvalid  = errors.New("invalid resource provider call")
	ErrConflict = errors.New("conflict")
)

// Agent is the agent's state machine, once it has recovered.
type Agent interface {
	State() *agent.State
	// Post queues an event without waiting.
	Post(agent.Event)
}

// Config configures a Manager.
type Config struct {
	Agent Agent
	// ConfigDir has a JSON file for each storage provider.
	WorkDir, ConfigDir string
	// Disks returns the volume plugin that has a driver.
	Disks func(driver string) (Disks, error)
	// Vacate, if set, ends the containers that still have a MOUNT disk, and waits for that.
	Vacate func(ctx context.Context, disk string) error
	Log    *slog.Logger
}

// Manager knows the providers of an agent. It's safe for concurrent use.
type Manager struct {
	Config
	infos  checkpoint.Store[[]byte]
	states checkpoint.Store[storageState]
	empty  func(context.Context, persistent.Folder) error

	configuring sync.Mutex // guards configured; take it before mu
	configured  map[string]*configured

	mu                      sync.Mutex
	known                   map[string]*mesos.ResourceProviderInfo // by ID, until they're marked gone
	subscriptions           map[string]*Subscription               // by ID
	counters                map[string]*counters                   // by ID
	subscribes, disconnects int
}

// The folders of the records in work_dir/providers.
const infoFolder, stateFolder = "known", "storage"

// Open reads which providers an agent has. Start starts the storage providers.
func Open(c Config) (*Manager, error) {
	dir := filepath.Join(c.WorkDir, "providers")
	c.ConfigDir = cmp.Or(c.ConfigDir, filepath.Join(dir, "config"))
	m := &Manager{
		Config: c, infos: checkpoint.Store[[]byte]{Dir: dir}, states: checkpoint.Store[storageState]{Dir: dir},
		configured: map[string]*configured{}, known: map[string]*mesos.ResourceProviderInfo{}, subscriptions: map[string]*Subscription{},
		counters: map[string]*counters{}, empty: (&persistent.Store{WorkDir: c.WorkDir, Vacate: c.Vacate}).Delete,
	}
	ids, err := m.infos.Except(infoFolder, nil)
	for _, id := range ids {
		data, _, unread := m.infos.Load(infoFolder, id)
		m.known[id] = &mesos.ResourceProviderInfo{}
		err = cmp.Or(err, unread, proto.Unmarshal(data, m.known[id]))
	}
	if err = cmp.Or(err, m.readConfigs()); err != nil {
		return nil, fmt.Errorf("read resource providers: %w", err)
	}
	return m, nil
}

// nameOf returns what identifies a provider apart from its ID.
func nameOf(info *mesos.ResourceProviderInfo) string { return info.GetType() + "." + info.GetName() }

func checkInfo(info *mesos.ResourceProviderInfo) error {
	if !validName.MatchString(nameOf(info)) || strings.Contains(info.GetName(), ".") {
		return fmt.Errorf("%w: the type and the name can have only letters, digits, _ and -, and the type also dots", ErrInvalid)
	}
	if proto.Size(info) > linkv1.MaxProviderInfo-100 || len(nameOf(info)) > 200 { // it still gets an ID, and a file
		return fmt.Errorf("%w: the provider's name or description is too long", ErrInvalid)
	}
	return nil
}

var validName = regexp.MustCompile(`^[\w-]+(\.[\w-]+)+$`)

// identify returns a provider's description with its ID, which it assigns to a new one. A storage provider is found by its name.
// The caller must hold m.mu.
func (m *Manager) identify(info *mesos.ResourceProviderInfo) (*mesos.ResourceProviderInfo, error) {
	var id string
	for other, known := range m.known {
		if nameOf(known) == nameOf(info) {
			id = other
		}
	}
	switch {
	case info.Id != nil && (id == "" || id != info.GetId().GetValue()):
		return nil, fmt.Errorf("%w: %s doesn't have this ID, or was marked gone", ErrInvalid, nameOf(info))
	case info.Id == nil && id != "" && info.GetType() != StorageType:
		return nil, fmt.Errorf("%w: %s has the ID %s: subscribe with it, or mark it gone", ErrConflict, nameOf(info), id)
	case id == "" && len(m.known) >= linkv1.MaxProviders:
		return nil, fmt.Errorf("%w: an agent can have %d resource providers: mark one gone", ErrConflict, linkv1.MaxProviders)
	}
	id, info = cmp.Or(id, hex.EncodeToString(newUUID().GetValue())), proto.CloneOf(info)
	info.Id = &mesos.ResourceProviderID{Value: &id}
	if proto.Equal(info, m.known[id]) {
		return info, nil
	}
	data, err := proto.Marshal(info)
	if err == nil {
		err = m.infos.Save(infoFolder, id, data)
	}
	if err == nil {
		m.known[id] = info
	}
	return info, err
}

func newUUID() *mesos.UUID {
	id := uuid.NewV4()
	return &mesos.UUID{Value: id[:]}
}

// Known returns the providers that aren't marked gone, by ID. They may not be subscribed.
func (m *Manager) Known() map[string]*mesos.ResourceProviderInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.known)
}

// MarkGone gives up a provider for good, and ends the operations that wait for it. It deletes no disks.
func (m *Manager) MarkGone(ctx context.Context, id string) error {
	m.configuring.Lock()
	defer m.configuring.Unlock()
	info, state := m.Known()[id], m.Agent.State()
	switch {
	case info == nil: // perhaps a repeat after a crash
	case m.configured[nameOf(info)] != nil:
		return fmt.Errorf("%w: remove the configuration of %s first", ErrConflict, nameOf(info))
	case !conversion.OfProvider(state.Used, id).IsEmpty():
		return fmt.Errorf("%w: tasks are using the resources of %s", ErrConflict, nameOf(info))
	case m.Subscription(id) != nil && !state.Providers[id].Total.IsEmpty():
		return fmt.Errorf("%w: %s is subscribed and has resources", ErrConflict, nameOf(info))
	default:
		if err := m.abandonStorage(ctx, info); err != nil {
			return err
		}
		if err := m.infos.Delete(infoFolder, id); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.known, id)
	delete(m.counters, id)
	if s := m.subscriptions[id]; s != nil {
		s.send(&resourceprovider.Event{Type: resourceprovider.Event_TEARDOWN.Enum()})
		s.end()
	}
	m.Agent.Post(agent.ProviderLeft{ID: id, Gone: true})
	return nil
}
