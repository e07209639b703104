//go:build linux

// Package csi mounts volumes with drivers of the Container Storage Interface. With their controller service, it also
// supplies the disks of resource providers.
package csi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/mezzo-cluster/mezzo/plugins/internal/mount"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/checkpoint"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Volumes mounts volumes. Its callers make sure that calls about the same volume don't overlap.
type Volumes struct {
	drivers map[string]*driver
	records checkpoint.Store[record]
	created checkpoint.Store[string] // the IDs of the disks that CreateDisk has created, by driver and fileName
	folder  string
	logger  *slog.Logger
	mounts  mount.Prober
}

// record is what is known about a volume that is or was being mounted.
type record struct {
	Driver string `json:"driver"`
	ID     string `json:"id"`
	// Options are those of the task that it was mounted for.
	Options map[string]string `json:"options,omitempty"`
	// Secrets is what hashSecrets has made of those of the task. It's empty if there were none.
	Secrets string `json:"secrets,omitempty"`
	// Disk says that the volume is a resource provider's, so it may be attached to the machine.
	Disk bool `json:"disk,omitempty"`
	// Published says that the driver has mounted the volume.
	Published bool `json:"published,omitempty"`
	// ReadOnly says that the first task only reads the volume, so the driver has published it that way.
	ReadOnly bool `json:"read_only,omitempty"`
	// Writable says that the driver has been asked to publish it again, at writablePath.
	Writable bool `json:"writable,omitempty"`
}

// New returns the volumes of a configuration.
func New(_ context.Context, h sdk.Host, c Config) (*Volumes, error) {
	v := &Volumes{
		drivers: map[string]*driver{}, logger: h.Logger, folder: filepath.Join(h.DataDir, "mounts"),
		records: checkpoint.Store[record]{Dir: filepath.Join(h.DataDir, "volumes")},
		created: checkpoint.Store[string]{Dir: filepath.Join(h.DataDir, "disks")},
	}
	var errs []error
	for name, settings := range c.Drivers {
		d, err := newDriver(name, settings, h)
		if err != nil {
			errs = append(errs, err)
		}
		v.drivers[name] = d
	}
	return v, errors.Join(errs...)
}

// places returns the paths where the driver stages a volume, and where it mounts it then.
func (v *Volumes) places(instance, key string) (staging, target string) {
	folder := filepath.Join(v.folder, instance, key)
	return filepath.Join(folder, "staging"), filepath.Join(folder, "volume")
}

// writablePath returns where a volume that is read-only at target is published for writing.
func writablePath(target string) string { return filepath.Join(filepath.Dir(target), "writable") }

func (v *Volumes) driver(name string) (*driver, error) {
	d := v.drivers[name]
	if d == nil {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "the configuration has no block for the CSI driver %q", name)
	}
	return d, nil
}

// Mount implements volume.Driver.
func (v *Volumes) Mount(ctx context.Context, r volume.MountRequest) (volume.Mounted, error) {
	d, err := v.driver(r.Driver)
	if err == nil && !r.Disk {
		err = v.checkNotDisk(d, r.Name)
	}
	if err != nil {
		return volume.Mounted{}, err
	}
	_, target := v.places(r.Instance, r.Volume)
	old, found, err := v.records.Load(r.Instance, r.Volume)
	if err != nil {
		return volume.Mounted{}, err
	}
	if found {
		ok, err := v.works(ctx, old, target)
		if ok && !maps.Equal(old.Options, r.Options) { // they may decide whose data it has, and policies have allowed only these
			return volume.Mounted{}, sdk.Errorf(sdk.FailedPrecondition, "the volume is in use with other options")
		}
		if ok {
			err = checkSecrets(old.Secrets, r)
		}
		if ok && err == nil && old.ReadOnly && !r.ReadOnly {
			return volume.Mounted{Path: writablePath(target)}, v.publishWritable(ctx, d, old, r)
		}
		if ok || err != nil {
			return volume.Mounted{Path: target}, err
		}
		if err := v.undo(ctx, old, r.Instance, r.Volume); err != nil {
			return volume.Mounted{}, err
		}
	}
	return volume.Mounted{Path: target}, v.publish(ctx, d, r)
}

func (v *Volumes) works(ctx context.Context, r record, target string) (bool, error) {
	if !r.Published {
		return false, nil
	}
	if there, err := v.mounts.At(ctx, target); !there || err != nil {
		return false, err
	}
	return v.mounts.Works(ctx, target)
}

// publish makes the driver mount a volume.
func (v *Volumes) publish(ctx context.Context, d *driver, r volume.MountRequest) error {
	staging, target := v.places(r.Instance, r.Volume)
	request, err := d.publishRequest(r, target)
	if err != nil {
		return err
	}
	stageSecrets, err := add(d.settings.StageSecrets, r.StageSecrets)
	if err != nil {
		return err
	}
	stages, err := d.greet(ctx)
	if err != nil {
		return err
	}
	now := record{Driver: r.Driver, ID: r.Name, Disk: r.Disk, Options: r.Options, ReadOnly: request.GetReadonly()}
	now.Secrets = hashSecrets(r, rand.Text())
	if err := v.records.Save(r.Instance, r.Volume, now); err != nil {
		return err
	}
	if err := os.MkdirAll(staging, 0o700); err != nil {
		return err
	}
	if r.Disk {
		if err := d.attach(ctx, request); err != nil {
			return err
		}
	}
	if stages {
		request.StagingTargetPath = staging
		if _, err := d.node.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{
			VolumeId: r.Name, StagingTargetPath: staging, VolumeCapability: request.GetVolumeCapability(), Secrets: stageSecrets,
			VolumeContext: request.GetVolumeContext(), PublishContext: request.GetPublishContext(),
		}); err != nil {
			return d.explain("stage the volume", err)
		}
	}
	if err := v.publishAt(ctx, d, request); err != nil {
		return err
	}
	now.Published = true
	return v.records.Save(r.Instance, r.Volume, now)
}

// publishWritable publishes a volume for writing while other tasks have it read-only. Changing their mount could break it. A driver may
// refuse, unless the access mode allows several users.
func (v *Volumes) publishWritable(ctx context.Context, d *driver, now record, r volume.MountRequest) error {
	staging, target := v.places(r.Instance, r.Volume)
	target = writablePath(target)
	if ok, err := v.works(ctx, now, target); ok || err != nil {
		return err
	}
	request, err := d.publishRequest(r, target)
	if err != nil {
		return err
	}
	stages, err := d.greet(ctx)
	if err != nil {
		return err
	}
	if stages {
		request.StagingTargetPath = staging
	}
	if now.Writable { // an earlier attempt has failed, or its mount has broken
		if err := d.unpublish(ctx, now.ID, target); err != nil {
			return err
		}
	}
	now.Writable = true
	if err := v.records.Save(r.Instance, r.Volume, now); err != nil {
		return err
	}
	if err := v.publishAt(ctx, d, request); err != nil {
		return sdk.Errorf(sdk.CodeOf(err), "%w (another task has it read-only: wait for that one, or set the driver's ignore_read_only)", err)
	}
	return nil
}

func (d *driver) publishRequest(r volume.MountRequest, target string) (*csi.NodePublishVolumeRequest, error) {
	capability, err := d.capability(r.Capability)
	if err != nil {
		return nil, err
	}
	about, err := d.context(r.Name, r.Options)
	if err != nil {
		return nil, err
	}
	secrets, err := add(d.settings.PublishSecrets, r.PublishSecrets)
	return &csi.NodePublishVolumeRequest{
		VolumeId: r.Name, TargetPath: target, VolumeCapability: capability, Secrets: secrets, VolumeContext: about,
		Readonly: r.ReadOnly && !d.settings.IgnoreReadOnly,
	}, err
}

// publishAt sends a request to the driver, and checks that the volume is at its target path.
func (v *Volumes) publishAt(ctx context.Context, d *driver, request *csi.NodePublishVolumeRequest) error {
	target := request.GetTargetPath()
	if d.settings.TargetPathExists {
		if err := os.MkdirAll(target, 0o755); err != nil {
			return err
		}
	}
	if _, err := d.node.NodePublishVolume(ctx, request); err != nil {
		return d.explain("publish the volume", err)
	}
	if there, err := v.mounts.At(ctx, target); !there || err != nil {
		return errors.Join(err, sdk.Errorf(sdk.FailedPrecondition, "CSI driver %q says that it has published the volume, but nothing is mounted at %s", d.name, target))
	}
	return nil
}

func (d *driver) unpublish(ctx context.Context, id, target string) error {
	if _, err := d.node.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: id, TargetPath: target}); !gone(err) {
		return d.explain("unpublish the volume", err)
	}
	return nil
}

// Unmount implements volume.Driver.
func (v *Volumes) Unmount(ctx context.Context, r volume.UnmountRequest) error {
	old, found, err := v.records.Load(r.Instance, r.Volume)
	if !found || err != nil {
		return err
	}
	if err := v.undo(ctx, old, r.Instance, r.Volume); err != nil {
		return err
	}
	return v.records.Delete(r.Instance, r.Volume)
}

// undo makes the driver unmount a volume, however far it came with mounting it.
func (v *Volumes) undo(ctx context.Context, old record, instance, key string) error {
	d, err := v.driver(old.Driver)
	if err != nil {
		return err
	}
	stages, err := d.greet(ctx)
	if err != nil {
		return err
	}
	staging, target := v.places(instance, key)
	if old.Writable {
		if err := d.unpublish(ctx, old.ID, writablePath(target)); err != nil {
			return err
		}
	}
	if err := d.unpublish(ctx, old.ID, target); err != nil {
		return err
	}
	if stages {
		if _, err := d.node.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: old.ID, StagingTargetPath: staging}); !gone(err) {
			return d.explain("unstage the volume", err)
		}
	}
	if old.Disk {
		if err := d.detach(ctx, old.ID); err != nil {
			return err
		}
	}
	for _, path := range []string{target, writablePath(target), staging, filepath.Dir(target)} { // only empty folders
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove what is left of a volume: %w", err)
		}
	}
	return nil
}

// Recover implements volume.Driver.
func (v *Volumes) Recover(_ context.Context, r volume.RecoverRequest) ([]string, error) {
	return v.records.Except(r.Instance, r.Volumes)
}
