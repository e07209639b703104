//go:build linux

// Package linux is the container runtime of Linux. Every container has its own pid, mount, ipc and uts namespaces and
// its own /proc, and all its processes end with its mezzo-init. Package initclient talks to mezzo-init; this package
// adds what needs namespaces and mounts. The agent decides what a container may do, and this package enforces it.
package linux

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/sshmount"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/plugins/internal/remount"
	"github.com/mezzo-cluster/mezzo/plugins/internal/resolver"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Config is the plugin's configuration. When the agent loads this plugin automatically, the agent sets the paths.
type Config struct {
	InitPath   string `config:"init_path" doc:"The path of mezzo-init. By default, it's next to the plugin."`
	RuntimeDir string `config:"runtime_dir" doc:"The folder for status files and control sockets. By default, that's the plugin's data folder."`
	Masters    string `config:"masters" doc:"Has no effect. Agents of the previous release set it."`
}

// Abilities lists what an Isolator can do.
var Abilities = append([]isolator.Ability{
	isolator.CanMount, isolator.CanOpenNetworks, isolator.CanMapUsers, isolator.CanMountVolumes, isolator.CanDenyRoot,
	isolator.CanBePrivileged, isolator.CanProtectRoot, isolator.CanShareMachinePID, isolator.CanStoreImages, isolator.CanDiscover,
	isolator.CanKeepFilesPrivate,
}, initclient.Abilities...)

// Isolator starts containers. It also stores images on behalf of all runtimes.
type Isolator struct {
	*initclient.Runtime
	*image.Service
	system   *system
	names    *resolver.Service
	programs string // the folder of mezzo-init and mezzo-sshd
}

type system struct {
	runtime *initclient.Runtime

	mu       sync.Mutex
	programs map[string]string           // compiled seccomp profiles; see compile
	mappings map[uint32]*os.File         // user namespaces for ID-mapped mounts; see mapping
	mounted  map[string]*remount.Changes // by container
}

// New returns an isolator.
func New(_ context.Context, host sdk.Host, c Config) (*Isolator, error) {
	if os.Geteuid() != 0 {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "can't make namespaces as user %d; run the agent as root", os.Geteuid())
	}
	self, err := os.Executable()
	boot, bootErr := proc.BootID()
	if err = cmp.Or(err, bootErr, proc.CloseInheritedOnExec()); err != nil {
		return nil, err
	}
	s := &system{programs: map[string]string{}, mappings: map[uint32]*os.File{}, mounted: map[string]*remount.Changes{}}
	initPath := cmp.Or(c.InitPath, filepath.Join(filepath.Dir(self), initclient.InitName))
	s.runtime, err = initclient.New(initclient.Config{
		Folder: cmp.Or(c.RuntimeDir, host.DataDir), InitPath: initPath, System: s, Log: host.Logger,
	})
	names := &resolver.Service{Folder: filepath.Join(host.DataDir, "dns"), Log: host.Logger}
	return &Isolator{
		Runtime: s.runtime, Service: image.NewService(boot, image.Run, host.Logger), system: s, names: names,
		programs: filepath.Dir(initPath),
	}, initclient.Final(err)
}

// Prepare tells the agent that this plugin will launch the container. The agent skips this call if it loaded the plugin automatically.
func (*Isolator) Prepare(context.Context, isolator.Spec) (isolator.Plan, error) {
	return isolator.Plan{Claim: true, Passive: true}, nil
}

// Launch creates a container; see isolator.Launcher.
func (i *Isolator) Launch(ctx context.Context, r isolator.LaunchRequest) (int, error) {
	if cwd := r.Confinement.Cwd; len(r.Plan.RootFS) == 0 && cwd != "" && cwd != r.Spec.Sandbox {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "a container without its own root filesystem can only work in its sandbox, not in %s", cwd)
	}
	sshmount.Add(&r, i.programs)
	return i.launchWithNames(ctx, r)
}

// Cleanup kills what is left of a container, and forgets it.
func (i *Isolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	i.system.mu.Lock()
	delete(i.system.mounted, r.Container.ID)
	i.system.mu.Unlock()
	if err := i.Runtime.Cleanup(ctx, r); err != nil {
		return err
	}
	return i.names.Remove(r.Container.ID)
}

// Charge copies the parent container's oom_score_adj to a new process that will use the parent's memory. Isolators raise the score of
// containers that can exceed their memory request, so that the kernel kills them first. A process with a lower score would escape that.
func (*system) Charge(c *initclient.Container) error {
	if c.Guest && c.Parent == c.Root() { // the process already inherited the score from the root container's mezzo-init
		return nil
	}
	const file = "/proc/%d/oom_score_adj"
	score, err := os.ReadFile(fmt.Sprintf(file, c.Parent.Pid))
	if err == nil && string(score) != "0\n" {
		err = os.WriteFile(fmt.Sprintf(file, c.Pid), score, 0)
	}
	if err != nil {
		return fmt.Errorf("copy the oom_score_adj of container %q: %w", c.Parent.ID, err)
	}
	return nil
}
