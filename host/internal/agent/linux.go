package agent

import (
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// linux converts what a task asks for that only Linux has. It returns an error for what this agent can't do.
func linux(info *mesos.LinuxInfo) (containerizer.Linux, error) {
	out := containerizer.Linux{
		SeccompProfile: info.GetSeccomp().GetProfileName(), Unconfined: info.GetSeccomp().GetUnconfined(),
		SharePID: info.GetSharePidNamespace(), ShareIPC: info.GetIpcMode() == mesos.LinuxInfo_SHARE_PARENT, ShmSize: uint64(info.GetShmSize()) << 20,
	}
	effective := info.GetEffectiveCapabilities()
	switch {
	case out.SeccompProfile != "" && out.Unconfined:
		return out, errors.New("linux_info.seccomp has a profile_name, but is unconfined")
	case info.GetShmSize() != 0 && info.GetIpcMode() != mesos.LinuxInfo_PRIVATE:
		return out, errors.New("linux_info.shm_size needs the ipc_mode PRIVATE")
	case effective != nil && info.GetCapabilityInfo() != nil: //nolint:staticcheck // old frameworks still use it
		return out, errors.New("linux_info has both capability_info and effective_capabilities, which mean the same")
	case effective == nil:
		effective = info.GetCapabilityInfo() //nolint:staticcheck // as above
	}
	var err error
	if out.Effective, err = capabilities(effective); err != nil {
		return out, err
	}
	out.Bounding, err = capabilities(info.GetBoundingCapabilities())
	return out, err
}

// capabilities returns the names in a list, or nil if there is no list. An empty one means no capabilities.
func capabilities(info *mesos.CapabilityInfo) ([]string, error) {
	if info == nil {
		return nil, nil
	}
	names := make([]string, 0, len(info.GetCapabilities()))
	for _, c := range info.GetCapabilities() {
		name, err := docker.Capability(c.String())
		if err != nil {
			return nil, fmt.Errorf("linux_info: %w", err)
		}
		names = append(names, name)
	}
	return names, nil
}
