//go:build unix && !linux

package launcher

import (
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const fetchNamespaces = 0

func (*merged) ownFiles(string) []isolator.Mount { return nil }

// adaptToSystem rejects features that only Linux has.
func (*Launcher) adaptToSystem(_ *container, m *merged, _ *containerizer.AgentInfo, _ *containerizer.Spec) error {
	if len(m.RootFS) > 0 || len(m.Devices) > 0 {
		return errors.New("root filesystems and devices need Linux")
	}
	return nil
}
