package daemon

import (
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/provider"
	pluginvolume "github.com/mezzo-cluster/mezzo/host/internal/plugin/volume"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// volumePlugins returns the agent's volume plugins.
func (a *agentDaemon) volumePlugins() []containerizer.VolumePlugin {
	var plugins []containerizer.VolumePlugin
	for _, p := range a.plugins.Of(kind.Volume) {
		plugins = append(plugins, containerizer.VolumePlugin{
			Name: p.Spec().Name, Volumes: pluginvolume.New(p, a.Log),
			Drivers: func() []string { return p.Spec().Drivers }, // a reload can change them
		})
	}
	return plugins
}

// keepsVolumesPrivate reports whether a volume plugin is volume-local, whose volumes are mounted nowhere else.
func (a *agentDaemon) keepsVolumesPrivate(name string) bool {
	for _, p := range a.plugins.Of(kind.Volume) {
		if d := p.Description(); p.Spec().Name == name && d != nil {
			return d.Name == "local"
		}
	}
	return false
}

// openFolders checks the agent's disks.
func (a *agentDaemon) openFolders(total resource.Resources) error {
	if err := persistent.CheckDisks(a.conf.WorkDir, total); err != nil {
		return fmt.Errorf("resources: %w", err)
	}
	a.folders = &persistent.Store{WorkDir: a.conf.WorkDir, Deleted: a.durable.Deleted, Publish: a.providers.Publish, Log: a.Log}
	return nil
}

// resumeDeletions continues to delete the volumes that an earlier agent has destroyed. Recover the containers first: some may have to end.
func (a *agentDaemon) resumeDeletions(ctx context.Context) {
	for _, f := range a.durable.Agent().Destroyed {
		a.folders.Apply(ctx, persistent.Change{Folder: f, Destroyed: true})
	}
}

// changeFolders starts creating and deleting the folders of a Sync, and tells the agent when the deletions are done.
func (a *agentDaemon) changeFolders(ctx context.Context, sync uint64, changes []persistent.Change) {
	var deletions []<-chan struct{}
	for _, c := range changes {
		if done := a.folders.Apply(ctx, c); c.Destroyed {
			deletions = append(deletions, done)
		}
	}
	if len(deletions) == 0 {
		return
	}
	go func() {
		for _, done := range deletions {
			select {
			case <-done:
			case <-ctx.Done():
				return
			}
		}
		a.loop.Post(agent.VolumesDeleted{Sync: sync})
	}()
}

// disksOf returns the volume plugin that has a driver, for a storage provider.
func (a *agentDaemon) disksOf(driver string) (provider.Disks, error) {
	for _, p := range a.plugins.Of(kind.Volume) {
		if slices.Contains(p.Spec().Drivers, driver) {
			return pluginvolume.ForDisks(p, a.durable.Instance()), nil
		}
	}
	return nil, fmt.Errorf(`no volume plugin has the driver %.100q: add it to plugin "volume" "csi" in the agent's configuration`, driver)
}

var _ containerizer.VolumeManager = (*pluginvolume.Driver)(nil)

// LocalVolumes returns the volumes on this machine for the API, or nil if the agent can't have any.
func (a *agentDaemon) LocalVolumes() containerizer.ManagedVolumes {
	volumes, _ := a.containers.(containerizer.ManagedVolumes)
	return volumes
}
