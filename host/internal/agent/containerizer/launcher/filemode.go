package launcher

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// fileModeLabel is the key prefix of the label that sets a secret file's mode. The rest of the key is the secret's
// container_path. A label is needed because Mesos's API has no field for the mode.
const fileModeLabel = "file_mode:"

// secretFile is a volume whose content is a secret. Mode 0 means that only the command's user can read the file.
type secretFile struct {
	content string
	mode    uint32
}

// fileModes returns the modes in a task's labels, by path. Only permission bits are allowed, so no file can be setuid.
func fileModes(labels map[string]string) (map[string]uint32, error) {
	modes := map[string]uint32{}
	for key, value := range labels {
		path, found := strings.CutPrefix(key, fileModeLabel)
		if !found {
			continue
		}
		mode, err := strconv.ParseUint(value, 8, 9)
		if err != nil || mode == 0 {
			return nil, fmt.Errorf("the label %.200q must be an octal number from 0001 to 0777, not %.40q", key, value)
		}
		modes[filepath.Clean(path)] = uint32(mode)
	}
	return modes, nil
}

func (m *merged) addSecretFiles(s *containerizer.Spec) error {
	modes, err := fileModes(s.Labels)
	if err != nil {
		return err
	}
	for _, v := range s.LocalVolumes {
		if v.Secret == nil {
			continue
		}
		options := []string{"ro", "nosuid", "nodev"}
		if modes[v.Path]&0o111 == 0 {
			options = append(options, "noexec")
		}
		m.volumes = append(m.volumes, isolator.Mount{Type: isolator.SecretMount, Source: strconv.Itoa(len(m.secrets)), Destination: v.Path, Options: options})
		m.secrets = append(m.secrets, secretFile{string(v.Secret), modes[v.Path]})
	}
	m.addSync(s.Labels)
	return m.addOwners(s.Labels)
}

// addSync marks the volumes that have jobproto.SyncLabel, so that the runtime lets an upload update them.
func (m *merged) addSync(labels map[string]string) {
	for i, v := range m.volumes {
		if m.named[v.Source] && labels[jobproto.SyncLabel+v.Destination] == "true" {
			m.volumes[i].Options = append(slices.Clone(v.Options), jobproto.SyncOption)
		}
	}
}

// addOwners passes the volume owners from a task's labels to the runtime.
func (m *merged) addOwners(labels map[string]string) error {
	for i, v := range m.volumes {
		key := jobproto.OwnerLabel + v.Destination
		owner, found := labels[key]
		if !found || v.Type != isolator.SecretMount && !m.named[v.Source] {
			continue
		}
		if jobproto.ParseOwner(owner) == nil {
			return fmt.Errorf("the label %.200q must be UID:GID, with numbers up to 65535, not %.40q", key, owner)
		}
		m.volumes[i].Options = append(slices.Clone(v.Options), jobproto.OwnerOption+owner)
	}
	return nil
}
