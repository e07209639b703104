package launcher

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// forLauncher returns the plan for the isolator that starts the container. No source of a mount leads through symbolic links, so
// that the isolator needs to follow none.
func (m *merged) forLauncher(s containerizer.Spec) isolator.Plan {
	p := m.forPlugins(s)
	own := m.Mounts
	if len(m.RootFS) > 0 {
		own = slices.Concat(m.ownFiles(s.Sandbox), own)
	}
	p.Mounts = slices.Concat(own, m.volumes)
	for i := range own {
		if path, err := filepath.EvalSymlinks(own[i].Source); err == nil && own[i].Type == "bind" { // otherwise the isolator says what's wrong
			p.Mounts[i].Source = path
		}
	}
	return p
}

// confinement returns what mezzo-init would do besides the plan if it started the container.
func (l *Launcher) confinement(s containerizer.Spec, m *merged) (isolator.Confinement, error) {
	if _, err := m.ownUsers(l.config.Privileges, s); err != nil {
		return isolator.Confinement{}, err
	}
	p := &initproto.Plan{Namespaces: l.config.Namespaces, UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())} //nolint:gosec // ids
	if err := m.addUser(p); err != nil {
		return isolator.Confinement{}, err
	}
	if err := m.addPrivileges(p, l.config.Privileges, s); err != nil {
		return isolator.Confinement{}, err
	}
	out := isolator.Confinement{
		UID: p.UID, GID: p.GID, GIDs: p.Groups, Cwd: s.Sandbox, Capabilities: namedCapabilities(p.Capabilities),
		NoNewPrivileges: p.NoNewPrivs, ShmSize: p.ShmSize, SharedIPC: p.SharedIPC, NoUserNamespaces: p.NoUserNamespaces,
	}
	if len(m.RootFS) > 0 {
		out.Cwd = m.workingDir()
	} else if l.config.Sandboxes != "" {
		out.Hidden = append([]string{l.config.Sandboxes, l.controlFolder()}, m.hiddenFolders(l.config.Privileges, s.Sandbox)...)
	}
	if p.Seccomp == "" {
		return out, nil
	}
	var err error
	out.Seccomp, err = m.profileFor(l.config.Privileges, s.Linux, p.Capabilities)
	return out, err
}

// workingDir returns the command's working directory in a container with its own root filesystem.
func (m *merged) workingDir() string {
	if m.image != nil && m.image.WorkingDir != "" {
		dir := m.image.WorkingDir
		drive := filepath.VolumeName(dir)
		return filepath.Join(cmp.Or(drive, filepath.VolumeName(containerSandbox))+separator, dir[len(drive):])
	}
	return m.sandboxInRoot
}

// namedCapabilities is the reverse of initCapabilities.
func namedCapabilities(c *initproto.Capabilities) *isolator.Capabilities {
	if c == nil {
		return nil
	}
	out := &isolator.Capabilities{
		Bounding: capabilitiesOf(c.Bounding), Effective: capabilitiesOf(c.Effective), Inheritable: capabilitiesOf(c.Inheritable),
		Permitted: capabilitiesOf(c.Permitted), Ambient: capabilitiesOf(c.Ambient),
	}
	if c.NoRoot { // OCI has no such flag, but without the others in the bounding set root can't get them either
		out.Bounding = out.Effective
	}
	return out
}
