//go:build linux

package gpu

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// memory is the list of GPUs that an agent had when it last started. A broken GPU can disappear from the machine. Without this
// list, the agent would then come back with fewer resources than it had, and refuse to start.
type memory struct {
	file string

	Devices []string `json:"devices"` // the setting
	GPUs    []string `json:"gpus"`    // UUIDs

	Attributes map[string]string `json:"attributes,omitempty"`
}

// recall reads the list. It's empty if there is none, or if it was written with another configuration.
func recall(folder string, devices []string) memory {
	m := memory{file: filepath.Join(folder, "gpus.json")}
	if jsonfile.Read(m.file, &m) != nil || !slices.Equal(m.Devices, devices) {
		m.GPUs, m.Attributes = nil, nil
	}
	m.Devices = devices
	return m
}

// missing returns GPUs that are no longer there and have no replacement.
func (m memory) missing(found []GPU) []string {
	var gone []string
	for _, u := range m.GPUs {
		if !slices.ContainsFunc(found, func(g GPU) bool { return g.UUID == u }) {
			gone = append(gone, u)
		}
	}
	return gone[:min(len(gone), max(0, len(m.GPUs)-len(found)))]
}

// explain says why GPUs are missing. cause is the driver's error, if it has one.
func (m memory) explain(missing []string, cause error) string {
	if cause != nil {
		return cause.Error()
	}
	return strings.Join(missing, " has disappeared; ") + " has disappeared (to go on with fewer GPUs or MIG devices, remove the agent from the cluster and delete " + m.file + ")"
}

// save writes the list, unless GPUs are missing.
func (m memory) save(gpus []string, attributes map[string]string) error {
	if len(gpus) < len(m.GPUs) || slices.Equal(gpus, m.GPUs) && maps.Equal(attributes, m.Attributes) {
		return nil
	}
	m.GPUs, m.Attributes = gpus, attributes
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return atomicfile.Write(m.file, data, 0o600)
}
