package launcher

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// localDriver is the driver whose volumes the labels of package jobproto are about.
const localDriver = "local"

// volumes counts the containers that use each volume. A container counts from before the plugin is first called for it,
// so the volume is given back whatever happens in between.
type volumes struct {
	plugins []*volumePlugin

	mu  sync.Mutex
	all map[volumeID]*volumeUse
}

// volumePlugin gets no other call before Recover, which closes ready.
type volumePlugin struct {
	containerizer.VolumePlugin
	ready chan struct{}
}

// volumeID names a volume on this machine.
type volumeID struct {
	Plugin string `json:"plugin"`
	Driver string `json:"driver"`
	Name   string `json:"name"`
}

func (v volumeID) String() string { return fmt.Sprintf("volume %q of driver %q", v.Name, v.Driver) }

var escapeVolume = strings.NewReplacer("%", "%25", "@", "%40", "/", "%2F", "\\", "%5C", "\x00", "%00")

// key identifies the volume in calls to its plugin, which may use the key as a file name. It's the volume's name if the plugin is
// called like the driver and the name is safe.
func (v volumeID) key() string {
	key := escapeVolume.Replace(v.Name)
	if v.Driver != v.Plugin {
		key += "@" + escapeVolume.Replace(v.Driver)
	}
	if volume.CheckName(key) != nil { // too long, or ".."
		key = fmt.Sprintf("@%x", sha256.Sum256([]byte(key)))
	}
	return key
}

// volumeUse is a volume that a container uses, or has used.
type volumeUse struct {
	principal string          // whose container asked for it first
	users     map[string]bool // the containers' ids; guarded by volumes.mu
	turn      chan struct{}   // holds an element while the driver isn't called about the volume

	snapshots  int       // that are being taken; guarded by volumes.mu
	snapshotAt time.Time // when one last began or ended; guarded by volumes.mu
}

func newVolumes(plugins []containerizer.VolumePlugin) *volumes {
	v := &volumes{all: map[volumeID]*volumeUse{}}
	for _, p := range plugins {
		v.plugins = append(v.plugins, &volumePlugin{VolumePlugin: p, ready: make(chan struct{})})
	}
	return v
}

// plugin returns the plugin of that name, or nil.
func (v *volumes) plugin(name string) *volumePlugin {
	for _, p := range v.plugins {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// find returns a task's volume with the plugin that has its driver.
func (v *volumes) find(driver, name string) (volumeID, error) {
	var all []string
	for _, wanted := range []string{driver, "*"} {
		for _, p := range v.plugins {
			drivers := p.Drivers()
			if slices.Contains(drivers, wanted) {
				return volumeID{Plugin: p.Name, Driver: driver, Name: name}, nil
			}
			if wanted == driver {
				all = append(all, drivers...)
			}
		}
	}
	id := volumeID{Driver: driver, Name: name}
	if len(all) == 0 {
		return volumeID{}, fmt.Errorf("mount %s: this agent has no volume drivers: add a plugin such as volume-local to its configuration", id)
	}
	return volumeID{}, fmt.Errorf("mount %s: this agent has no such driver (it has: %s)", id, strings.Join(all, ", "))
}

// admit is like hold, but returns an error if the principal would have more than limit volumes. 0 means no limit.
func (v *volumes) admit(container, principal string, ids []volumeID, limit int) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	added := map[volumeID]bool{} // a task can mount a volume at several paths
	for _, id := range ids {
		if v.all[id] == nil {
			added[id] = true
		}
	}
	total := len(added)
	for _, use := range v.all {
		if use.principal == principal {
			total++
		}
	}
	if limit > 0 && len(added) > 0 && total > limit {
		return fmt.Errorf("mount volumes: the principal's tasks would have %d volumes on this agent, and at most %d are allowed "+
			"(an operator can raise max_volumes_per_principal)", total, limit)
	}
	v.holdLocked(container, principal, ids)
	return nil
}

// hold counts a container as a user of volumes.
func (v *volumes) hold(container, principal string, ids []volumeID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.holdLocked(container, principal, ids)
}

func (v *volumes) holdLocked(container, principal string, ids []volumeID) {
	for _, id := range ids {
		if v.all[id] == nil {
			v.all[id] = &volumeUse{principal: principal, users: map[string]bool{}, turn: make(chan struct{}, 1)}
			v.all[id].turn <- struct{}{}
		}
		v.all[id].users[container] = true
	}
}

// inTurn calls f while nobody else calls the driver about the volume.
func (u *volumeUse) inTurn(ctx context.Context, f func(context.Context) error) error {
	select {
	case <-u.turn:
		defer func() { u.turn <- struct{}{} }()
		return f(ctx)
	case <-ctx.Done():
		return sdk.Errorf(sdk.Unavailable, "it is busy with an earlier mount or unmount: %w", context.Cause(ctx))
	}
}

// prepareVolumes mounts a container's volumes, and adds them to the plan.
func (l *Launcher) prepareVolumes(ctx context.Context, c *container, plan *merged) error {
	if len(c.spec.Volumes) == 0 {
		return nil
	}
	if err := l.claimVolumes(c); err != nil {
		return err
	}
	if err := l.volumes.awaitSnapshots(ctx, c); err != nil {
		return err
	}
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	mounts, err := l.mountVolumes(ctx, c, plan)
	plan.volumes = append(plan.volumes, mounts...)
	return err
}

// claimVolumes counts a container as a user of its volumes, and saves them in its record.
func (l *Launcher) claimVolumes(c *container) error {
	var ids []volumeID
	for _, v := range c.spec.Volumes {
		id, err := l.volumes.find(v.Driver, v.Name)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	if !l.config.mounts() {
		return errors.New("mount volumes: that needs an agent that runs as root on Linux, with the linux launcher")
	}
	if err := checkVolumeRecord(ids); err != nil {
		return err
	}
	if err := l.volumes.admit(c.id, c.tenant, ids, l.config.MaxVolumes); err != nil {
		return err
	}
	c.mu.Lock()
	c.record.Volumes = ids
	c.mu.Unlock()
	return l.save(c)
}

// mountVolumes mounts a container's volumes on this machine, and returns the mounts that the container needs, where the task asked for
// them.
func (l *Launcher) mountVolumes(ctx context.Context, c *container, plan *merged) ([]isolator.Mount, error) {
	var mounts []isolator.Mount
	for i, v := range c.spec.Volumes {
		id := c.record.Volumes[i]
		c.wait(id.String())
		if wanted, labeled := c.spec.Labels[jobproto.VolumeLabel+v.Name]; labeled && v.Driver == localDriver {
			v.MustExist = true
			if wanted != jobproto.VolumeExists {
				v.ID = wanted
			}
		}
		path, err := l.volumes.mount(ctx, id, v, plan.volumeOwner, c.spec.Principal)
		if err != nil {
			return nil, fmt.Errorf("mount %s: %w", id, err)
		}
		first, err := l.confineNamed(ctx, c, plan, id.Plugin, path, !v.ReadOnly)
		if err != nil {
			return nil, fmt.Errorf("mount %s: %w", id, err)
		}
		m := isolator.Mount{Type: "bind", Source: path, Destination: v.Path, Options: []string{"nosuid", "nodev"}}
		if v.ReadOnly {
			m.Options = append(m.Options, "ro")
		} else if l.config.ChownVolumes && plan.owner != nil {
			if err := l.look(ctx, c, func() error { return os.Lchown(path, int(first+plan.owner.UID), int(first+plan.owner.GID)) }); err != nil {
				return nil, fmt.Errorf("give %s to the task's user: %w", id, err)
			}
		}
		mounts, plan.named[path] = append(mounts, m), true
	}
	return mounts, nil
}

func (v *volumes) mount(ctx context.Context, id volumeID, asked containerizer.Volume, owner *fetcher.Owner, principal string) (path string, err error) {
	if owner == nil {
		owner = &fetcher.Owner{} // root: other agents can't mount anything
	}
	v.mu.Lock()
	use := v.all[id]
	v.mu.Unlock()
	p := v.plugin(id.Plugin)
	r := volume.MountRequest{
		Volume: id.key(), Driver: id.Driver, Name: id.Name, Options: asked.Options, Capability: asked.Capability, ReadOnly: asked.ReadOnly,
		UID: owner.UID, GID: owner.GID, Principal: principal, StageSecrets: asked.StageSecrets, PublishSecrets: asked.PublishSecrets,
		MustExist: asked.MustExist, ID: asked.ID,
	}
	err = use.inTurn(ctx, func(ctx context.Context) error {
		return callReady(ctx, p.ready, func(ctx context.Context) (err error) {
			if err := p.checkListed(ctx, id, &r); err != nil {
				return err
			}
			path, err = p.Volumes.Mount(ctx, r)
			return err
		})
	})
	return path, err
}

// releaseVolumes unmounts the volumes that a container was the last to use.
func (l *Launcher) releaseVolumes(c *container) error {
	var errs error
	for _, id := range c.record.Volumes {
		if err := l.volumes.release(l.ctx, c.id, id); err != nil {
			errs = errors.Join(errs, fmt.Errorf("unmount %s: %w", id, err))
		}
	}
	return errs
}

// release ends a container's use of a volume, and unmounts it after the last. If that fails, release can be called again.
func (v *volumes) release(ctx context.Context, container string, id volumeID) error {
	v.mu.Lock()
	use := v.all[id]
	if use == nil || !use.users[container] && len(use.users) > 0 {
		v.mu.Unlock()
		return nil // nothing is mounted for it
	}
	delete(use.users, container)
	v.mu.Unlock()
	return use.inTurn(ctx, func(ctx context.Context) error {
		if !v.unused(id, use, false) {
			return nil // another container uses it, or another release has unmounted it
		}
		err := v.unmount(ctx, id)
		if err == nil {
			v.unused(id, use, true)
		}
		return err
	})
}

// unused reports whether no container uses a volume that is counted by use. If so, and forget is set, it's counted anew
// from now on.
func (v *volumes) unused(id volumeID, use *volumeUse, forget bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	unused := v.all[id] == use && len(use.users) == 0
	if unused && forget {
		delete(v.all, id)
	}
	return unused
}

// unmount tries several times: a process that is just being killed may keep the volume busy.
func (v *volumes) unmount(ctx context.Context, id volumeID) error {
	p := v.plugin(id.Plugin)
	return tryCleanUp(ctx, func() error {
		return callReady(ctx, p.ready, func(ctx context.Context) error { return p.Volumes.Unmount(ctx, id.key()) })
	})
}

// recoverVolumes starts to recover every volume plugin in the background.
func (l *Launcher) recoverVolumes() {
	for _, p := range l.volumes.plugins {
		l.spawn(func() { l.recoverVolumePlugin(p) })
	}
}

// recoverVolumePlugin tells a plugin which volumes are in use, again and again until it answers.
func (l *Launcher) recoverVolumePlugin(p *volumePlugin) {
	var used []string
	l.volumes.mu.Lock()
	for id := range l.volumes.all {
		if id.Plugin == p.Name {
			used = append(used, id.key())
		}
	}
	l.volumes.mu.Unlock()
	pause := backoff.Backoff{First: firstBackoff, Last: lastBackoff}
	for {
		err := p.Volumes.Recover(l.ctx, l.config.Instance, used)
		if err == nil {
			close(p.ready)
			return
		}
		if sdk.CodeOf(err).Final() {
			l.config.Logger.Error("volume plugin refuses to recover", "plugin", p.Name, "error", err)
			pause.First = lastBackoff
		}
		if pause.Wait(l.ctx) != nil {
			return
		}
	}
}
