//go:build linux

package cni

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// recordVersion is the version of the record's format. Increase it if an older plugin couldn't undo what the record describes.
const recordVersion = 1

// record says how a container is connected. It's saved before the first CNI plugin runs, so the connections can be undone even
// if this process or the machine stops at any moment, and the configuration has changed since.
type record struct {
	Version     int          `json:"version"`
	Principal   string       `json:"principal,omitempty"`
	Hostname    string       `json:"hostname"`
	PluginDirs  []string     `json:"plugin_dirs"`
	Connections []connection `json:"connections"`
	// Connected is set when the container has all its connections and files.
	Connected bool `json:"connected"`
}

// connection connects a container to a network.
type connection struct {
	Network   string          `json:"network"`
	Interface string          `json:"interface"`
	Config    json.RawMessage `json:"config"` // for the CNI plugins; see list
	// Alias is the name that the task has asked for, if it isn't the network's own.
	Alias string `json:"alias,omitempty"`
	// Info is the task's network_info as protobuf, if Config lacks a part of it. In Config, it would be repeated for each CNI plugin, and JSON
	// can make it six times as long. Every waiting container has its record in memory, and all launches wait while Recover reads the records.
	Info []byte `json:"info,omitempty"`
	// Capabilities are arguments for CNI plugins that have the capability.
	Capabilities map[string]any `json:"capabilities,omitempty"`
	Addresses    []string       `json:"addresses,omitempty"` // without prefix lengths
	// Failed is set if the CNI plugins couldn't connect the container, or never tried.
	Failed bool `json:"failed,omitempty"`

	size int // of the network; see network.size
}

// mappings returns how many port mappings the container has.
func (r *record) mappings() (n int) {
	for _, c := range r.Connections {
		ports, _ := c.Capabilities[portsCapability].([]any)
		n += len(ports)
	}
	return n
}

const recordName = "record.json"

// folder returns where a container's record and files are.
func (i *Isolator) folder(c isolator.Container) string {
	return filepath.Join(i.data, c.Instance, c.ID)
}

// load returns a container's record, or nil if there is none.
func (i *Isolator) load(c isolator.Container) (*record, error) {
	file := filepath.Join(i.folder(c), recordName)
	b, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // documented
	}
	if err != nil {
		return nil, err
	}
	var r record
	if err := json.Unmarshal(b, &r); err != nil {
		i.log.Error("the record of a container's networks is damaged; its addresses may stay reserved", "file", file, "error", err)
		return &record{}, nil
	}
	if r.Version > recordVersion {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "record %s has version %d, but only versions up to %d are supported; "+
			"use the newer isolator-cni that wrote it", file, r.Version, recordVersion)
	}
	return &r, nil
}

// save replaces a container's record. It returns when the record would survive a power failure.
func (i *Isolator) save(c isolator.Container, r *record) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(i.folder(c), recordName), b, 0o600)
}
