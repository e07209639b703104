package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// findVolumes finds a container's volumes on the machine, and adds the mounts of those that no driver provides. It returns an error if
// a file system doesn't answer within the launch timeout.
func (l *Launcher) findVolumes(c *container, plan *merged) error {
	if len(plan.volumes)+len(c.spec.LocalVolumes) == 0 {
		return nil
	}
	ctx, stop := l.withTimeout(c.ctx)
	defer stop()
	var at atomic.Value // the path that is being looked for
	at.Store("a turn")
	spec := c.spec // the search may outlast the launch
	err := l.look(ctx, c, func() error {
		look := func(path string) { at.Store("the file system of " + path) }
		if err := errors.Join(plan.addLocalVolumes(c.ctx, &l.config, &spec, look), plan.placeVolumes(spec.Sandbox)); err != nil {
			return err
		}
		return plan.confineVolumes(&l.config, &spec)
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("find the task's volumes: wait for %s: %w", at.Load(), context.Cause(ctx))
	}
	return err
}

// addLocalVolumes adds the mounts of the volumes that no driver provides. It calls look before it looks at a path, which may hang.
// ctx must last as long as the container; see holdPath.
func (m *merged) addLocalVolumes(ctx context.Context, c *Config, s *containerizer.Spec, look func(path string)) error {
	if len(s.LocalVolumes) > 0 && !c.mounts() {
		return errors.New("mount volumes: that needs an agent that runs as root on Linux, with the linux launcher")
	}
	for i := range m.volumes { // of drivers, which may use links as they like; mezzo-init follows none
		if m.volumes[i].Type != "bind" {
			continue
		}
		look(m.volumes[i].Source)
		source, err := filepath.EvalSymlinks(m.volumes[i].Source)
		if err != nil {
			return fmt.Errorf("find the volume for %s: %w", m.volumes[i].Destination, err)
		}
		if m.named[m.volumes[i].Source] {
			m.named[source] = true
		}
		m.volumes[i].Source = source
	}
	for _, v := range s.LocalVolumes {
		if v.Secret != nil {
			continue
		}
		if v.Memory != nil {
			options := append([]string{"nosuid", "nodev"}, v.Memory...)
			m.volumes = append(m.volumes, isolator.Mount{Type: "tmpfs", Source: "tmpfs", Destination: v.Path, Options: options})
			continue
		}
		if v.Propagation == "shared" && !m.isMachineRoot() { // the container's other volumes below it appear on the machine, too
			return fmt.Errorf("mount %s of the agent's machine with the mount propagation BIDIRECTIONAL, which only root may use", v.HostPath)
		}
		if v.InParent && s.Parent == "" {
			return fmt.Errorf("mount %s of the parent's sandbox: the container has no parent", v.SandboxPath)
		}
		from := m.inSandbox(s.Sandbox, v)
		v.ReadOnly = v.ReadOnly || from.ReadOnly
		if v.HostPath != "" {
			from = sharedPath{Source: v.HostPath}
			look(v.HostPath)
			if err := c.checkHostPath(ctx, v); err != nil {
				return fmt.Errorf("mount %s of the agent's machine at %s: %w", v.HostPath, v.Path, err)
			}
		}
		if from.ReadOnly = v.ReadOnly; from.In != "" {
			m.inVolumes = append(m.inVolumes, from)
		}
		mount := isolator.Mount{Type: "bind", Source: from.Source, Destination: v.Path, Options: []string{"rbind", "nosuid", "nodev"}}
		if v.Propagation != "" {
			mount.Options = append(mount.Options, "r"+v.Propagation)
		}
		if v.ReadOnly {
			mount.Options = append(mount.Options, "ro")
		}
		m.volumes = append(m.volumes, mount)
	}
	return m.addSecretFiles(s)
}

// inSandbox returns the machine's path for a volume that is in the container's sandbox or in its parent's.
func (m *merged) inSandbox(sandbox string, v containerizer.LocalVolume) sharedPath {
	from := sharedPath{Source: filepath.Join(sandbox, v.SandboxPath)} // mezzo-init makes it if it's missing
	if v.InParent {
		from = m.parent.path(v.SandboxPath)
	}
	if in, ok := m.inPersistent(v); ok {
		in.ReadOnly = in.ReadOnly || from.ReadOnly
		return in
	}
	return from
}

const separator = string(filepath.Separator)

// within reports whether a path is a folder or below it.
func within(path, folder string) bool {
	rest, err := filepath.Rel(folder, path)
	return err == nil && !strings.HasPrefix(rest+separator, ".."+separator)
}

// checkHostPath returns an error if a container can't see a path of the machine.
func (c *Config) checkHostPath(ctx context.Context, v containerizer.LocalVolume) error {
	for _, own := range c.ownFolders() {
		switch {
		case within(v.HostPath, own): // not even to find out what exists there, or to make it
			return errors.New("the path belongs to the agent")
		case v.Propagation == "shared" && within(own, v.HostPath):
			return fmt.Errorf("the agent's folder %s is below the path, so its mount propagation can't be BIDIRECTIONAL", own)
		}
	}
	err := refuseLinks(v.HostPath) // policies decide by path
	if errors.Is(err, os.ErrNotExist) && c.createPath(v.HostPath) {
		err = refuseLinks(v.HostPath)
	}
	if err != nil {
		return err
	}
	if v.Propagation == "shared" {
		return checkShared(v.HostPath)
	}
	return holdPath(ctx, v.HostPath)
}

// createPath makes a missing folder of the machine if the site wants that. It reports whether it could.
func (c *Config) createPath(path string) bool {
	for _, folder := range c.CreatePaths {
		below, ok := strings.CutPrefix(path, strings.TrimSuffix(folder, separator)+separator)
		if !ok {
			continue
		}
		real, err := filepath.EvalSymlinks(folder)
		return err == nil && real == folder && makeFolders(folder, below) == nil
	}
	return false
}

// makeFolders makes the folders of a path below another one. Tasks may be able to write there, and it follows no link of theirs, not even to
// a folder of the agent that is also there.
func makeFolders(top, path string) error {
	in, err := os.OpenRoot(top)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // nothing is written through it
	for name := range strings.SplitSeq(path, separator) {
		if err := in.Mkdir(name, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		next, err := in.OpenRoot(name + separator + ".") // with the name alone, it would open a pipe, and wait forever
		if err != nil {
			return err
		}
		entry, err := in.Lstat(name)
		_ = in.Close()
		in = next
		if err != nil {
			return err
		}
		if opened, err := in.Stat("."); err != nil || !os.SameFile(entry, opened) {
			return errors.Join(err, fmt.Errorf("%s is a link", name))
		}
	}
	return nil
}

// ownFolders returns the agent's folders, which have the files of other tasks. The paths have no links.
func (c *Config) ownFolders() []string {
	var all []string
	for _, path := range []string{cmp.Or(c.WorkDir, c.Sandboxes), c.RuntimeDir} {
		if real, err := realPath(path); err == nil && path != "" {
			all = append(all, real)
		}
	}
	return all
}

// placeVolumes replaces the paths that the task asked for by those in the container. Folders in the sandbox and in the container's own
// root filesystem are made when the volume is mounted.
func (m *merged) placeVolumes(sandbox string) error {
	for i := range m.volumes {
		v := &m.volumes[i]
		switch {
		case !filepath.IsAbs(v.Destination):
			v.Destination = filepath.Join(m.sandbox(sandbox), v.Destination)
		case within(m.sandbox(sandbox), v.Destination): // mezzo-init checks where links lead
			return fmt.Errorf("container_path %s would hide the sandbox %s: use another one", v.Destination, m.sandbox(sandbox))
		case len(m.RootFS) == 0:
			// One in the sandbox may not exist yet. Then it's going to be a folder.
			wanted := "folder"
			if info, err := plainfile.Lstat(v.Source); v.Type == isolator.SecretMount || err == nil && info.Mode().IsRegular() {
				wanted = "file"
			}
			info, err := plainfile.Stat(v.Destination)
			if errors.Is(err, syscall.ELOOP) {
				return fmt.Errorf("container_path %s leads through too many links, or through one in /proc: use the path that they lead to", v.Destination)
			}
			if err != nil || info.IsDir() != (wanted == "folder") {
				return fmt.Errorf("container_path %s is not a %s on the agent, which a task without an image needs: "+
					"use a relative path, which is made in the sandbox", v.Destination, wanted)
			}
		}
	}
	// A volume below another one is mounted after it. So is a driver's volume at the same path, or the task's data wouldn't go there.
	named := map[bool]int{true: 1}
	slices.SortStableFunc(m.volumes, func(a, b isolator.Mount) int {
		return cmp.Or(strings.Compare(a.Destination, b.Destination), named[m.named[a.Source]]-named[m.named[b.Source]])
	})
	return nil
}
