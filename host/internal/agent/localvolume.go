package agent

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// isLocal reports whether a volume is a path of the machine or of the sandbox, or a secret.
func isLocal(v *mesos.Volume) bool {
	t := v.GetSource().GetType()
	return t == mesos.Volume_Source_HOST_PATH || t == mesos.Volume_Source_SANDBOX_PATH || t == mesos.Volume_Source_SECRET || v.Source == nil && v.HostPath != nil
}

// checkLocalVolume returns an error if the agent can't mount a local volume. paths are those of the volumes before it.
func checkLocalVolume(v *mesos.Volume, paths map[string]bool) error {
	at := v.GetContainerPath()
	path := filepath.Clean(at)
	l := localVolume(v)
	switch {
	case v.Mode == nil:
		return fmt.Errorf("the volume at %q has no mode", at)
	case path == "." || !filepath.IsAbs(path) && !filepath.IsLocal(path):
		return fmt.Errorf("a volume can't be mounted at container_path %q: use an absolute path, or one in the sandbox", at)
	case paths[path]:
		return fmt.Errorf("two volumes have the container_path %q", at)
	case strings.Contains(path+l.HostPath+l.SandboxPath, "\x00"):
		return fmt.Errorf("the paths of the volume at %q contain a zero byte", at)
	case v.Source != nil && v.HostPath != nil:
		return fmt.Errorf("the volume at %q has both host_path and source", at)
	case l.Secret != nil:
	case filepath.VolumeName(l.SandboxPath) != "" || strings.HasPrefix(l.SandboxPath, `\`) && filepath.Separator == '\\':
		return fmt.Errorf(`the path %s of the volume at %q depends on the current drive or folder: write it in full, as in C:\data`, l.SandboxPath, at)
	case l.HostPath == "" && (l.SandboxPath == "." || !filepath.IsLocal(l.SandboxPath)):
		return fmt.Errorf("the volume at %q is not in the sandbox: its path must be relative, without ..", at)
	case l.HostPath == "" && !l.InParent && !filepath.IsAbs(path):
		return fmt.Errorf("the volume at %q is in the sandbox already: use an absolute container_path", at)
	case l.HostPath != "" && !filepath.IsAbs(l.HostPath):
		return fmt.Errorf("the path %q on the agent's machine, which is to be mounted at %q, is not absolute", l.HostPath, at)
	}
	paths[path] = true
	return nil
}

// refuseParent returns an error if a container that isn't nested asks for a volume in its parent's sandbox.
func refuseParent(c *mesos.ContainerInfo) error {
	for _, v := range c.GetVolumes() {
		if v.GetSource().GetSandboxPath().GetType() == mesos.Volume_Source_SandboxPath_PARENT {
			return fmt.Errorf("the volume at %q is in the sandbox of the parent, but the container has none", v.GetContainerPath())
		}
	}
	return nil
}

func localVolume(v *mesos.Volume) containerizer.LocalVolume {
	l := containerizer.LocalVolume{Path: filepath.Clean(v.GetContainerPath()), ReadOnly: v.GetMode() == mesos.Volume_RO}
	switch {
	case v.GetSource().GetType() == mesos.Volume_Source_SECRET:
		l.Secret = append([]byte{}, v.GetSource().GetSecret().GetValue().GetData()...)
		l.Reference = reference(v.GetSource().GetSecret())
	case v.GetSource().GetType() == mesos.Volume_Source_SANDBOX_PATH:
		l.SandboxPath = filepath.Clean(v.GetSource().GetSandboxPath().GetPath())
		l.InParent = v.GetSource().GetSandboxPath().GetType() == mesos.Volume_Source_SandboxPath_PARENT
	case v.Source == nil && !filepath.IsAbs(v.GetHostPath()): // as in Mesos
		l.SandboxPath = filepath.Clean(v.GetHostPath())
	case v.Source == nil:
		l.HostPath = filepath.Clean(v.GetHostPath())
	default:
		host := v.GetSource().GetHostPath() // other types can have this field, too, but policies don't see them as host paths
		l.HostPath, l.Propagation = filepath.Clean(host.GetPath()), propagation(host.GetMountPropagation())
	}
	return l
}

func propagation(p *mesos.MountPropagation) string {
	switch p.GetMode() {
	case mesos.MountPropagation_HOST_TO_CONTAINER:
		return "slave"
	case mesos.MountPropagation_BIDIRECTIONAL:
		return "shared"
	}
	return ""
}

func localVolumes(all []*mesos.Volume) []containerizer.LocalVolume {
	var out []containerizer.LocalVolume
	for _, v := range all {
		if isLocal(v) {
			out = append(out, localVolume(v))
		}
	}
	return out
}
