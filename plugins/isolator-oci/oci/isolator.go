//go:build linux

// Package oci is an isolator that starts containers with OCI runtimes such as runc, crun and gVisor's runsc.
//
// Package keeper keeps the containers running. Each holder has its own mount namespace, in which it puts the container's root
// filesystem together, so mounts vanish with it. It then lets the runtime create the container from a bundle.
//
// The container's processes are moved to the cgroups that other isolators have made. Limits, statistics and reports about memory
// then work as in other containers, whatever the runtime does with cgroups.
package oci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/container/sshmount"
	"github.com/mezzo-cluster/mezzo/plugins/internal/resolver"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
)

// Isolator starts containers with OCI runtimes.
type Isolator struct {
	*keeper.Keeper
	config Config
	data   string
	log    *slog.Logger

	sessions sessions
	names    *resolver.Service
}

// New returns an isolator. It warns about runtimes that don't work.
func New(ctx context.Context, host sdk.Host, c Config) (*Isolator, error) {
	if os.Geteuid() != 0 {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "can't start containers as user %d; run the agent as root, or remove this plugin", os.Geteuid())
	}
	if err := c.check(ctx, host); err != nil {
		return nil, err
	}
	data, err := filepath.EvalSymlinks(host.DataDir) // holders follow no links to the sources of mounts
	if err != nil {
		return nil, err
	}
	return &Isolator{
		Keeper: keeper.New(host.DataDir), config: c, data: host.DataDir, log: host.Logger,
		sessions: sessions{all: map[sessionID]session{}}, names: &resolver.Service{Folder: filepath.Join(data, "dns"), Log: host.Logger},
	}, nil
}

// runtimeFile has the container's runtime. The configuration may change while the container runs.
const runtimeFile = "runtime.json"

// Prepare claims the containers that use one of the runtimes, and those that are nested in them.
func (i *Isolator) Prepare(_ context.Context, s isolator.Spec) (isolator.Plan, error) {
	name, err := i.config.choose(s)
	settings := i.config.Runtimes[name]
	r := runtime{Path: settings.Path, Options: settings.Options, Root: filepath.Join(cmp.Or(settings.Root, filepath.Join(i.data, "state")), s.Container.Instance, name)}
	if err == nil && s.Container.Parent != "" {
		r, err = i.nestedRuntime(s.Container, name)
	}
	if err != nil || r.Path == "" {
		return isolator.Plan{}, err
	}
	if err := i.Claim(s.Container); err != nil {
		return isolator.Plan{}, err
	}
	folder, err := i.Folder(s.Container)
	if err != nil {
		return isolator.Plan{}, err
	}
	r.ID, r.Cgroup, r.Log, r.OwnRoot = s.Container.ID, "mezzo-"+s.Container.Instance+"-"+s.Container.ID, filepath.Join(folder, "log"), true
	text, err := json.Marshal(r)
	if err != nil {
		return isolator.Plan{}, err
	}
	return isolator.Plan{Claim: true}, os.WriteFile(filepath.Join(folder, runtimeFile), text, 0o600)
}

// runtimeOf returns the container's runtime and folder.
func (i *Isolator) runtimeOf(c isolator.Container) (r runtime, folder string, err error) {
	if folder, err = i.Folder(c); err != nil {
		return r, "", err
	}
	text, err := os.ReadFile(filepath.Join(folder, runtimeFile))
	if err != nil {
		return r, folder, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, folder, sdk.Errorf(sdk.NotFound, "container %s wasn't prepared completely: %w", c.ID, err) // the plugin died meanwhile
	}
	return r, folder, nil
}

// Launch lets the runtime create the container.
func (i *Isolator) Launch(ctx context.Context, r isolator.LaunchRequest) (int, error) {
	runtime, folder, err := i.runtimeOf(r.Spec.Container)
	if err != nil {
		return 0, err
	}
	self, _ := os.Executable() // without it, the task has no SSH server
	sshmount.Add(&r, filepath.Dir(self))
	record, err := i.names.Prepare(&r)
	if err != nil {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "write the container's resolv.conf: %w", err)
	}
	c, err := newContainer(runtime, folder, r)
	if err != nil {
		return 0, err
	}
	if _, c.Parent, err = i.parentOf(r.Spec.Container); err != nil {
		return 0, err
	}
	if r.Spec.Container.Parent != "" && c.Parent == "" {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "the container's parent has ended")
	}
	network, err := c.noteNetwork(r.Plan)
	if err != nil {
		return 0, err
	}
	pid, err := i.Hold(ctx, r.Spec.Container, c)
	if err == nil && record != nil {
		i.serveNames(ctx, r.Spec.Container.ID, pid, network, record)
	}
	return pid, err
}

// Cleanup removes everything that the container has left, also in the runtime.
func (i *Isolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	i.sessions.forget(func(id sessionID) bool { return id.container == r.Container.ID })
	if err := i.names.Remove(r.Container.ID); err != nil {
		return err
	}
	runtime, folder, err := i.runtimeOf(r.Container)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) || sdk.CodeOf(err) == sdk.NotFound { // it was never launched
			return i.Keeper.Cleanup(ctx, r)
		}
		return err
	}
	if err := i.Kill(ctx, r.Container); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(folder, configFile)); err == nil {
		if err := runtime.remove(ctx); err != nil {
			i.log.Warn("runtime didn't remove a container; removed its files instead", "container", r.Container.ID, "error", err)
		}
	}
	return i.Keeper.Cleanup(ctx, r)
}
