package daemon

import (
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	pluginvolume "github.com/mezzo-cluster/mezzo/host/internal/plugin/volume"
)

var _ containerizer.VolumeManager = (*pluginvolume.Driver)(nil)

// LocalVolumes returns the volumes on this machine for the API, or nil if the agent can't have any.
func (a *agentDaemon) LocalVolumes() containerizer.ManagedVolumes {
	volumes, _ := a.containers.(containerizer.ManagedVolumes)
	return volumes
}
