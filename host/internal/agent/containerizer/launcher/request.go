package launcher

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// launchRequest builds the request that asks a runtime to create a container. The request is adapted to the runtime's
// abilities. launchRequest also updates the container's record with the facts that nested containers and sessions will need.
func (l *Launcher) launchRequest(i *isolatorState, c *container, m *merged) (r isolator.LaunchRequest, err error) {
	if r.Confinement, err = l.confinement(i, &c.spec, m); err != nil {
		return r, err
	}
	h := m.heritage(&c.spec, &r.Confinement)
	if err := checkVolumeRecord(h.Volumes); err != nil {
		return r, err
	}
	c.mu.Lock()
	c.record.Heritage, c.record.User = h, new(c.spec.User)
	c.mu.Unlock()
	agent, spec := l.config.Agent, c.spec
	if i.builtIn {
		if err := l.adaptToSystem(c, m, &agent, &spec); err != nil {
			return r, err
		}
	}
	r.Spec = m.isolatorSpec(c, c.forIsolator(l.config.Instance, i))
	if r.Spec.Env = m.environment(agent, spec); m.owner == nil {
		r.Spec.User = ""
	}
	if len(m.RootFS) == 0 {
		r.Confinement.Cwd = spec.Sandbox
	}
	if i.can(isolator.CanDiscover) {
		r.Spec.Env, r.Resolver = jobproto.TakeResolver(r.Spec.Env, r.Spec.Image, l.config.Masters, l.config.OffersPort53)
	}
	if i.builtIn { // labels and image settings can be large, so omit what the built-in runtime doesn't need
		r.Spec.Labels, r.Spec.Image = nil, onlyVariables(m.image)
	}
	if i.can(isolator.CanKeepSecrets) {
		r.Command = &isolator.Command{Path: r.Spec.Path, Args: r.Spec.Args, Env: r.Spec.Env}
		r.Spec.Path, r.Spec.Args, r.Spec.Env = "", nil, nil
		if err := checkCommandSize(r.Command); err != nil {
			return r, err
		}
	}
	r.Plan, r.Rotation, r.Hold = m.forLauncher(c.spec, !i.builtIn), l.config.Rotation, l.ports
	if i.can(isolator.CanMountVolumes) {
		r.Volumes = m.taskMounts(&c.spec)
	} else {
		r.Plan.Mounts = append(r.Plan.Mounts, m.volumes...)
	}
	// With Overlap, Launch may return before the volumes are mounted. That's safe only if the next step, release, uses none of them.
	r.Overlap = len(m.persistent)+len(m.inVolumes) == 0 && !slices.ContainsFunc(c.spec.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.InParent })
	if r.Memo, err = json.Marshal(m.memo(&c.spec, &r.Confinement)); err != nil {
		return r, err
	}
	r.Checks, err = l.checkCommands(i, c, m, r.Confinement.Traces)
	return r, err
}

// onlyVariables strips an image, which may be nil, down to its environment variables. The runtime trusts an image's
// variables less than the task's, so it needs them separately.
func onlyVariables(image *isolator.Image) *isolator.Image {
	if image == nil {
		return nil
	}
	return &isolator.Image{Env: image.Env}
}

// checkCommandSize returns an error if a command is too large for any system to run. Such a request might not even fit in an RPC.
func checkCommandSize(c *isolator.Command) error {
	const most = 8 << 20
	size := 0
	for _, text := range slices.Concat(c.Args, c.Env) {
		size += len(text)
	}
	if size > most {
		return fmt.Errorf("the command and its variables have %d bytes, and the limit is %d: put large values into files", size, most)
	}
	return nil
}

// forLauncher returns the plan for the runtime, without the task's volumes. If resolve is set, it resolves symlinks in
// mount sources, so that the runtime doesn't have to follow any.
func (m *merged) forLauncher(s containerizer.Spec, resolve bool) isolator.Plan {
	p := m.forPlugins(s)
	if p.Mounts = slices.Clone(m.Mounts); len(m.RootFS) > 0 {
		p.Mounts = slices.Concat(m.ownFiles(s.Sandbox), m.Mounts)
	}
	for i := 0; resolve && i < len(p.Mounts); i++ {
		if path, err := filepath.EvalSymlinks(p.Mounts[i].Source); err == nil && p.Mounts[i].Type == "bind" { // Launch will report a bad path
			p.Mounts[i].Source = path
		}
	}
	return p
}

// taskMounts returns the task's volumes, with the contents of those that are secrets.
func (m *merged) taskMounts(s *containerizer.Spec) (all []isolator.TaskMount) {
	for _, v := range m.volumes {
		one := isolator.TaskMount{Mount: v, Unmapped: m.unmapped[v.Source]}
		one.Fill = m.named[v.Source] && !slices.Contains(v.Options, "ro") && m.image != nil && !s.Idle
		if v.Type == isolator.SecretMount {
			n, _ := strconv.Atoi(v.Source) // addSecretFiles set Source to an index into m.secrets
			one.Mount.Source, one.Content, one.Mode = "", []byte(m.secrets[n].content), m.secrets[n].mode
		}
		all = append(all, one)
	}
	return all
}

func (l *Launcher) confinement(i *isolatorState, s *containerizer.Spec, m *merged) (out isolator.Confinement, err error) {
	site := l.config.Privileges
	out = isolator.Confinement{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid()), SandboxAt: m.sandbox(s.Sandbox)} //nolint:gosec // ids
	if err := m.addUser(&out); err != nil {
		return out, err
	}
	has, err := m.addPrivileges(&out, l.config.Namespaces, site, *s)
	if err != nil {
		return out, err
	}
	if err := l.addUsers(&out, i, s, m); err != nil {
		return out, err
	}
	if has != nil {
		if out.Users != nil && m.noFileCaps {
			has.drop(setFileCaps)
		}
		out.Capabilities, out.NoRoot, out.Traces = has.named(), has.NoRoot, m.traces(has)
		if has.NoRoot && !i.can(isolator.CanDenyRoot) { // emulate NoRoot: shrink the bounding set so that root gains no more capabilities
			out.Capabilities.Bounding, out.NoRoot = out.Capabilities.Effective, false
		}
	}
	if s.Parent != "" && l.config.Namespaces {
		if out.PIDNamespace, err = m.nestedPID(site); err != nil {
			return out, err
		}
		out.Apart = s.Apart
	}
	if len(s.LocalVolumes) > 0 {
		out.HiddenInVolumes = l.config.ownFolders()
	}
	if out.Sandboxes = l.config.Sandboxes; len(m.RootFS) > 0 {
		out.Cwd, out.Privileged, out.ReadOnlyRoot = m.workingDir(), s.Linux.Privileged, s.Image != nil && s.Image.ReadOnly
		out.ImageFolders, out.KeepOwners = m.imageFolders, m.trust != containerizer.AsUser || m.owner == nil
		if out.Privileged {
			err = m.addMachineDevices()
		}
	} else if l.config.Namespaces {
		if out.Sandboxes != "" {
			out.Hidden = []string{out.Sandboxes, l.controlFolder()}
		}
		out.Hidden, out.Masked = append(out.Hidden, m.hiddenFolders(site, s.Sandbox)...), m.hiddenSockets(s.Sandbox)
		l.addTemporary(&out, s, m)
	}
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

func terminalOf(t *containerizer.Terminal) *isolator.Terminal {
	if t == nil {
		return nil
	}
	return &isolator.Terminal{Rows: uint32(t.Rows), Columns: uint32(t.Columns)}
}

// commandOf converts a command to the isolator's type. The result's Env holds only additions to the container's environment.
func commandOf(c containerizer.Command) isolator.Command {
	path, args := commandLine(c)
	return isolator.Command{Path: path, Args: args, Env: containerizer.WithVariables(nil, c.Environment)}
}
