package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/checkpoint"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// StorageType is the type of the providers that run in the agent.
const StorageType = "org.apache.mesos.rp.local.storage"

// configured is a storage provider with its file.
type configured struct {
	info    *mesos.ResourceProviderInfo
	path    string
	cancel  func() // nil before it's started
	running sync.WaitGroup
}

// stop returns when the provider has ended.
func (c *configured) stop() {
	if c.cancel != nil {
		c.cancel()
		c.running.Wait()
	}
}

func driverOf(info *mesos.ResourceProviderInfo) string {
	return info.GetStorage().GetPlugin().GetType()
}

// defaults returns a disk with the reservations that a provider's disks have at first.
func defaults(info *mesos.ResourceProviderInfo) (resource.Resource, error) {
	return wire.ResourceFromMesos(&mesos.Resource{
		Name: new("disk"), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: new(1.0)},
		ProviderId: info.GetId(), Reservations: info.GetDefaultReservations(),
	})
}

func checkConfig(info *mesos.ResourceProviderInfo) error {
	if info.GetType() != StorageType || info.Id != nil || driverOf(info) == "" {
		return fmt.Errorf("%w: a configuration needs the type %s, a driver's name in storage.plugin.type, and no id", ErrInvalid, StorageType)
	}
	if _, err := defaults(info); err != nil {
		return fmt.Errorf("%w: default_reservations: %w", ErrInvalid, err)
	}
	return checkInfo(info)
}

// checkChange returns an error if a provider would no longer find or recognize its disks.
func (m *Manager) checkChange(info *mesos.ResourceProviderInfo) error {
	now, _ := defaults(info) // all configurations are checked first
	for _, old := range m.Known() {
		before, _ := defaults(old)
		if nameOf(old) == nameOf(info) && (driverOf(old) != driverOf(info) || !slices.EqualFunc(before.Reservations, now.Reservations, resource.Reservation.Equal)) {
			return fmt.Errorf("%w: the driver and the default reservations of %s can't change: use another name, or mark it gone", ErrConflict, info.GetName())
		}
	}
	return nil
}

func (m *Manager) readConfigs() error {
	entries, err := os.ReadDir(m.ConfigDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		c := &configured{info: &mesos.ResourceProviderInfo{}, path: filepath.Join(m.ConfigDir, e.Name())}
		data, err := textfile.Read(c.path)
		if err = cmp.Or(err, mesosjson.Unmarshal(data, c.info), checkConfig(c.info), m.checkChange(c.info)); err != nil {
			return fmt.Errorf("%s: %w", c.path, err)
		}
		if other := m.configured[nameOf(c.info)]; other != nil {
			return fmt.Errorf("%s and %s describe the same provider: remove one", other.path, c.path)
		}
		m.configured[nameOf(c.info)] = c
	}
	return err
}

// Start starts the storage providers, once the agent has recovered. They run until Close.
func (m *Manager) Start() {
	m.configuring.Lock()
	defer m.configuring.Unlock()
	for _, c := range m.configured {
		if c.cancel == nil { // a client may have just added it
			m.start(c)
		}
	}
}

// Close stops the storage providers. Their disks stay mounted.
func (m *Manager) Close() {
	m.configuring.Lock()
	defer m.configuring.Unlock()
	for _, c := range m.configured {
		c.stop()
	}
}

// start runs a storage provider, and starts it again after errors. The pause grows only while the provider can't start. A tenant can make
// one that has started fail, for example by filling the disk, and others' launches fail during the pause.
func (m *Manager) start(c *configured) {
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.running.Go(func() {
		for pause := (backoff.Backoff{First: time.Second, Last: time.Minute}); ctx.Err() == nil; _ = pause.Wait(ctx) {
			if err := m.runStorage(ctx, c.info, pause.Reset); ctx.Err() == nil {
				m.Log.Error("storage provider failed; starting it again", "name", c.info.GetName(), "error", err)
			}
		}
	})
}

// Configure adds a storage provider, or with update, changes one. Repeating a call does nothing.
func (m *Manager) Configure(info *mesos.ResourceProviderInfo, update bool) error {
	m.configuring.Lock()
	defer m.configuring.Unlock()
	if err := cmp.Or(checkConfig(info), m.checkChange(info)); err != nil {
		return err
	}
	if _, err := m.Disks(driverOf(info)); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	c, old := &configured{info: info, path: filepath.Join(m.ConfigDir, nameOf(info)+".json")}, m.configured[nameOf(info)]
	switch {
	case old != nil && proto.Equal(old.info, info):
		return nil
	case old != nil && !update:
		return fmt.Errorf("%w: there already is a provider %s", ErrConflict, info.GetName())
	case old == nil && update:
		return fmt.Errorf("%w: there is no provider %s", ErrConflict, info.GetName())
	case old != nil:
		c.path = old.path
	}
	if err := m.saveConfig(c); err != nil {
		return err
	}
	if old != nil {
		old.stop()
	}
	m.configured[nameOf(info)] = c
	m.start(c)
	return nil
}

func (m *Manager) saveConfig(c *configured) error {
	m.mu.Lock()
	_, err := m.identify(c.info)
	m.mu.Unlock()
	data, unwritten := mesosjson.Marshal(c.info)
	if err = cmp.Or(err, unwritten); err != nil {
		return err
	}
	return checkpoint.Store[json.RawMessage]{Dir: m.ConfigDir}.Save("", filepath.Base(c.path), data)
}

// Unconfigure stops a storage provider, if there is one. It has the same disks and volumes if it's added again.
func (m *Manager) Unconfigure(info *mesos.ResourceProviderInfo) error {
	if err := checkInfo(info); err != nil {
		return err
	}
	m.configuring.Lock()
	defer m.configuring.Unlock()
	c := m.configured[nameOf(info)]
	if c == nil {
		return nil
	}
	if err := os.Remove(c.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	c.stop()
	delete(m.configured, nameOf(info))
	return nil
}
