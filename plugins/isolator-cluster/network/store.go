//go:build linux

package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// store is the isolator's part of the plugin's data folder:
//
//	containers/INSTANCE/ID/   a container's record, and the files that it gets in /etc
//	released/ADDRESS          an empty file that was written when the address was last released
//
// Nothing is synced, because the files describe only kernel state, which a power failure loses too.
type store struct{ dir string }

const (
	containersFolder = "containers"
	releasedFolder   = "released"
	recordName       = "record.json"
)

// open creates the store's folders. Each agent instance has a folder, so that Remove can tell which agents have a network here.
func (s store) open(instance string) error {
	return errors.Join(
		os.MkdirAll(filepath.Join(s.dir, containersFolder, instance), 0o700),
		os.MkdirAll(filepath.Join(s.dir, releasedFolder), 0o700))
}

func (s store) folder(c isolator.Container) string {
	return filepath.Join(s.dir, containersFolder, c.Instance, c.ID)
}

func (s store) instances() ([]string, error) { return namesIn(filepath.Join(s.dir, containersFolder)) }

func (s store) containers(instance string) ([]isolator.Container, error) {
	ids, err := namesIn(filepath.Join(s.dir, containersFolder, instance))
	if err != nil {
		return nil, fmt.Errorf("list connected containers: %w", err)
	}
	var all []isolator.Container
	for _, id := range ids {
		all = append(all, isolator.Container{ID: id, Instance: instance})
	}
	return all, nil
}

func (s store) has(c isolator.Container) bool {
	_, err := os.Lstat(s.folder(c))
	return !errors.Is(err, os.ErrNotExist)
}

// load returns a container's record, or nil if there is none.
func (s store) load(c isolator.Container) (*record, error) {
	file := filepath.Join(s.folder(c), recordName)
	b, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // nil means that there is no record
	}
	if err != nil {
		return nil, err
	}
	var r record
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("decode %s: %w", file, err)
	}
	if !r.Address.Is4() {
		return nil, fmt.Errorf("%s has no address", file)
	}
	if r.parsed, err = netlabel.ParseLabels(r.Labels); err != nil {
		return nil, fmt.Errorf("decode %s: %w", file, err)
	}
	return &r, nil
}

// save replaces a container's record in one step.
func (s store) save(c isolator.Container, r *record) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.folder(c), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteUnsynced(filepath.Join(s.folder(c), recordName), b)
}

func (s store) remove(c isolator.Container) error { return os.RemoveAll(s.folder(c)) }

// noteReleased records when an address was released. It ignores errors, so that a full disk can't block a container's removal.
func (s store) noteReleased(address netip.Addr) {
	_ = os.WriteFile(filepath.Join(s.dir, releasedFolder, address.String()), nil, 0o600)
}

// forgetReleased deletes what noteReleased has recorded. After an error, the next plugin process tries again.
func (s store) forgetReleased(addresses []netip.Addr) {
	for _, address := range addresses {
		_ = os.Remove(filepath.Join(s.dir, releasedFolder, address.String()))
	}
}

// released returns when each address was last released. It skips any entries that it can't read.
func (s store) released() map[netip.Addr]time.Time {
	times := map[netip.Addr]time.Time{}
	files, _ := os.ReadDir(filepath.Join(s.dir, releasedFolder))
	for _, f := range files {
		address, err := netip.ParseAddr(f.Name())
		if err != nil {
			continue
		}
		if info, err := f.Info(); err == nil {
			times[address] = info.ModTime()
		}
	}
	return times
}

func namesIn(folder string) ([]string, error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}
