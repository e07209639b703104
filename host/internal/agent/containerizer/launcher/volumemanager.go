package launcher

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

var _ containerizer.ManagedVolumes = (*Launcher)(nil)

// changer prefixes the ID under which an API request is listed as a volume's user. The space keeps that ID from matching a container ID.
const changer = "request "

// manager returns the plugin's VolumeManager, or nil if it can't list, grow and delete volumes.
func (p *volumePlugin) manager() containerizer.VolumeManager {
	if m, ok := p.Volumes.(containerizer.VolumeManager); ok && m.Manages() {
		return m
	}
	return nil
}

func (p *volumePlugin) list(ctx context.Context) (found []volume.Info, err error) {
	err = callReady(ctx, p.ready, func(ctx context.Context) (err error) {
		found, err = p.Volumes.(containerizer.VolumeManager).List(ctx)
		return err
	})
	return found, err
}

// idOf is the inverse of volumeID.key. A key that is a hash can't be inverted, so idOf uses the hash as the volume's name.
func idOf(plugin, key string) volumeID {
	name, driver, other := strings.Cut(key, "@")
	id := volumeID{Plugin: plugin, Driver: plugin}
	id.Name, _ = url.PathUnescape(name) // on error, Name is empty
	if other {
		id.Driver, _ = url.PathUnescape(driver)
	}
	if id.Name == "" || id.key() != key {
		return volumeID{Plugin: plugin, Driver: plugin, Name: key}
	}
	return id
}

// inUse reports whether a container uses a volume, or is about to.
func (v *volumes) inUse(id volumeID) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if use := v.all[id]; use != nil {
		for user := range use.users {
			if !strings.HasPrefix(user, changer) {
				return true
			}
		}
	}
	return false
}

// ListVolumes implements containerizer.ManagedVolumes.
func (l *Launcher) ListVolumes(ctx context.Context) (all []containerizer.ManagedVolume, _ error) {
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	for _, p := range l.volumes.plugins {
		if p.manager() == nil {
			continue
		}
		found, err := p.list(ctx)
		if err != nil {
			return nil, fmt.Errorf("list volumes: %w", err)
		}
		for _, info := range found {
			id := idOf(p.Name, info.Volume)
			all = append(all, containerizer.ManagedVolume{
				Driver: id.Driver, Name: id.Name, ID: info.ID, SizeBytes: info.SizeBytes, UsedBytes: info.UsedBytes, InUse: l.volumes.inUse(id),
				CapacityBytes: info.CapacityBytes, Grows: info.Grows,
			})
		}
	}
	return all, nil
}

// GrowVolume implements containerizer.ManagedVolumes.
func (l *Launcher) GrowVolume(ctx context.Context, ref containerizer.VolumeRef, size uint64) error {
	return l.changeVolume(ctx, ref, func(ctx context.Context, m containerizer.VolumeManager, id volumeID) error {
		return m.Grow(ctx, id.key(), size)
	})
}

// DeleteVolume implements containerizer.ManagedVolumes.
func (l *Launcher) DeleteVolume(ctx context.Context, ref containerizer.VolumeRef) error {
	return l.changeVolume(ctx, ref, func(ctx context.Context, m containerizer.VolumeManager, id volumeID) error {
		if l.volumes.inUse(id) {
			return sdk.Errorf(sdk.FailedPrecondition, "a task uses it; stop the task first")
		}
		return m.Delete(ctx, id.key(), ref.ID)
	})
}

// changeVolume calls the change function on an existing volume. The request counts as a user of the volume, so it's
// serialized with the containers' operations on that volume.
func (l *Launcher) changeVolume(ctx context.Context, ref containerizer.VolumeRef, change func(context.Context, containerizer.VolumeManager, volumeID) error) error {
	id, err := l.volumes.find(ref.Driver, ref.Name)
	if err != nil {
		return sdk.Errorf(sdk.NotFound, "this agent has no volume driver %.80q", ref.Driver)
	}
	p := l.volumes.plugin(id.Plugin)
	m := p.manager()
	if m == nil {
		return sdk.Errorf(sdk.Unimplemented, "the plugin %q can't grow or delete volumes", p.Name)
	}
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	info, err := p.describe(ctx, id)
	if err != nil {
		return err
	}
	if ref.ID != "" && info.ID != ref.ID { // check here, because a plugin without IDs would ignore ref.ID
		return errOtherID(info.ID, ref.ID)
	}
	use, release := l.holdForRequest(ref.Principal, id)
	defer release()
	return use.inTurn(ctx, func(ctx context.Context) error {
		return callReady(ctx, p.ready, func(ctx context.Context) error { return change(ctx, m, id) })
	})
}

// holdForRequest counts a request as a user of a volume, until release is called.
func (l *Launcher) holdForRequest(principal string, id volumeID) (use *volumeUse, release func()) {
	user := changer + rand.Text()
	l.volumes.mu.Lock()
	defer l.volumes.mu.Unlock()
	l.volumes.holdLocked(user, principal, []volumeID{id})
	return l.volumes.all[id], func() {
		if err := l.volumes.release(l.ctx, user, id); err != nil {
			l.config.Logger.Error("volume was not unmounted", "volume", id.Name, "error", err)
		}
	}
}

// describe looks up a volume in the plugin's list of volumes. The plugin must have a VolumeManager.
func (p *volumePlugin) describe(ctx context.Context, id volumeID) (volume.Info, error) {
	found, err := p.list(ctx)
	if err != nil {
		return volume.Info{}, err
	}
	key := id.key()
	if i := slices.IndexFunc(found, func(info volume.Info) bool { return info.Volume == key }); i >= 0 {
		return found[i], nil
	}
	return volume.Info{}, sdk.Errorf(sdk.NotFound, "this agent has no %s", id)
}

func errOtherID(has, wanted string) error {
	return sdk.Errorf(sdk.FailedPrecondition, "the volume of that name on this machine has the ID %q, not %.80q", has, wanted)
}

// checkListed enforces r.MustExist and r.ID for a plugin that may ignore those fields. If the plugin has no IDs, it checks only the name.
func (p *volumePlugin) checkListed(ctx context.Context, id volumeID, r *volume.MountRequest) error {
	if !r.MustExist || p.manager() == nil || p.copier() != nil {
		return nil
	}
	info, err := p.describe(ctx, id)
	if err == nil && r.ID != "" && info.ID != "" && info.ID != r.ID {
		return errOtherID(info.ID, r.ID)
	}
	return err
}
