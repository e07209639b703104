package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/sys/winenv"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// linkVolumes makes a container's volumes appear in its sandbox.
func (l *Launcher) linkVolumes(c *container, volumes []isolator.Mount, parentSandbox string) error {
	for i, v := range volumes {
		var err error
		switch {
		case v.Type != "bind":
			err = errors.New("Windows has no files that are only in memory: pass secrets as variables")
		case !within(v.Destination, c.spec.Sandbox):
			err = errors.New("without an image, a task on Windows needs a relative container_path")
		case slices.Contains(v.Options, "ro"):
			err = errors.New("without an image, a task on Windows can't have read-only volumes")
		case slices.ContainsFunc(volumes[:i], func(above isolator.Mount) bool { return within(v.Destination, above.Destination) }):
			err = errors.New("it's inside another volume")
		case within(v.Source, parentSandbox):
			err = os.MkdirAll(v.Source, 0o755)
		}
		if err == nil {
			err = l.link(c, v.Destination, v.Source)
		}
		if err != nil {
			return fmt.Errorf("mount the volume at %s: %w", v.Destination, err)
		}
	}
	return nil
}

// shortSandbox returns a path to the sandbox that can be a working directory. Even with long paths, Windows starts no process in a
// folder with more than 258 characters, and many programs need room for the names of their files, too.
func (l *Launcher) shortSandbox(c *container) (string, error) {
	const longest = 220
	if len(c.spec.Sandbox) <= longest {
		return c.spec.Sandbox, nil
	}
	short := filepath.Join(l.controlFolder(), initclient.ShortName(c.id))
	return short, l.link(c, short, c.spec.Sandbox)
}

// link makes a junction that is removed when the container ends. Unlike a symbolic link, that needs no privilege.
func (l *Launcher) link(c *container, path, target string) error {
	if info, err := os.Stat(target); err != nil || !info.IsDir() {
		return cmp.Or(err, fmt.Errorf("%s is not a folder", target))
	}
	c.mu.Lock()
	if !slices.Contains(c.record.Job.Junctions, path) {
		c.record.Job.Junctions = append(c.record.Job.Junctions, path)
	}
	c.mu.Unlock()
	if err := cmp.Or(l.save(c), os.MkdirAll(path, 0o755)); err != nil {
		return err
	}
	folder, err := winio.OpenForBackup(path, windows.GENERIC_WRITE, 0, windows.OPEN_EXISTING)
	if err != nil {
		return err
	}
	defer folder.Close()
	point := winio.EncodeReparsePoint(&winio.ReparsePoint{Target: target, IsMountPoint: true})
	err = windows.DeviceIoControl(handleOf(folder), windows.FSCTL_SET_REPARSE_POINT, &point[0], uint32(len(point)), nil, 0, new(uint32), nil)
	return os.NewSyscallError("make a junction", err)
}

// adaptToSystem prepares a container for a job object, which has no mounts. It makes the junctions, and changes what the command's
// environment is made from.
func (l *Launcher) adaptToSystem(c *container, m *merged, agent *containerizer.AgentInfo, spec *containerizer.Spec) (err error) {
	if m.image != nil {
		return fmt.Errorf(`run image %q: no isolator has claimed the container: add plugin "isolator" "hcs" {} to the agent's configuration`, m.image.Name)
	}
	if err := l.linkVolumes(c, m.volumes, m.parent.Sandbox); err != nil {
		return err
	}
	var system []containerizer.Variable
	for _, v := range winenv.System() {
		name, value, _ := strings.Cut(v, "=")
		system = append(system, containerizer.Variable{Name: name, Value: value})
	}
	m.volumes, agent.Executor = nil, append(system, agent.Executor...)
	spec.Sandbox, err = l.shortSandbox(c)
	return err
}
