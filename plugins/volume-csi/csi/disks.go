//go:build linux

package csi

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Profile is a profile block.
type Profile struct {
	Parameters map[string]string `config:"parameters" doc:"What the driver needs to know to create such a disk, such as a RAID level."`
	FSType     string            `config:"fs_type" doc:"The file system. The default is the driver block's."`
	MountFlags []string          `config:"mount_flags" doc:"Options for mounting, such as noatime."`
	Capacity   sdk.Bytes         `config:"capacity" doc:"How much space to offer for new disks at any time. Without it, the driver is asked."`
}

// controllerOf returns a driver that is running, and where this machine is in its topology. That's nil if it has none.
func (v *Volumes) controllerOf(ctx context.Context, name string) (*driver, *csi.Topology, error) {
	d, err := v.driver(name)
	if err == nil {
		_, err = d.greet(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	node, err := d.node.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented {
		return nil, nil, d.explain("ask about this machine", err)
	}
	return d, node.GetAccessibleTopology(), nil
}

// ListStorage implements volume.Provisioner.
func (v *Volumes) ListStorage(ctx context.Context, r volume.ListStorageRequest) (found volume.Storage, _ error) {
	d, here, err := v.controllerOf(ctx, r.Driver)
	if err != nil {
		return found, err
	}
	for name, p := range d.settings.Profiles {
		size := int64(p.Capacity)
		if size == 0 {
			left, err := d.controller.GetCapacity(ctx, &csi.GetCapacityRequest{Parameters: p.Parameters, AccessibleTopology: here})
			if err != nil {
				return found, d.explain("ask for the capacity of profile "+name+" (or set its capacity)", err)
			}
			size = left.GetAvailableCapacity()
		}
		found.Pools = append(found.Pools, volume.Pool{Profile: name, SizeBytes: uint64(max(size, 0))})
	}
	found.Disks, err = v.existing(ctx, d, r.Provider)
	return found, err
}

func (d *driver) diskOf(v *csi.Volume) volume.Disk {
	for key := range d.settings.VolumeContext { // Mount adds these
		delete(v.GetVolumeContext(), key)
	}
	return volume.Disk{ID: v.GetVolumeId(), SizeBytes: uint64(max(v.GetCapacityBytes(), 0)), Metadata: v.GetVolumeContext()}
}

// CreateDisk implements volume.Provisioner.
func (v *Volumes) CreateDisk(ctx context.Context, r volume.CreateDiskRequest) (volume.Disk, error) {
	d, here, err := v.controllerOf(ctx, r.Driver)
	if err != nil {
		return r.Disk, err
	}
	p, ok := d.settings.Profiles[r.Profile]
	if !ok {
		return r.Disk, sdk.Errorf(sdk.InvalidArgument, "the CSI driver %q has no profile %.100q", d.name, r.Profile)
	}
	r.Disk.Capability = volume.Capability{FsType: cmp.Or(p.FSType, d.settings.FSType), MountFlags: p.MountFlags}
	use, err := d.capability(r.Disk.Capability)
	if err != nil {
		return r.Disk, err
	}
	if r.Block {
		use.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	}
	if r.Disk.ID != "" {
		return r.Disk, d.suits(ctx, r.Disk, p, use)
	}
	request := &csi.CreateVolumeRequest{
		Name: r.Name, Parameters: p.Parameters, VolumeCapabilities: []*csi.VolumeCapability{use}, Secrets: d.settings.ControllerSecrets,
		CapacityRange: &csi.CapacityRange{RequiredBytes: int64(r.Disk.SizeBytes)}, //nolint:gosec // no pool has that much
	}
	if here != nil {
		request.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: []*csi.Topology{here}}
	}
	created, err := d.controller.CreateVolume(ctx, request)
	if err != nil {
		return r.Disk, d.explain("create the volume", err)
	}
	disk := d.diskOf(created.GetVolume())
	disk.Capability = r.Disk.Capability
	if err := v.created.Save(d.name, fileName(disk.ID), disk.ID); err != nil {
		return r.Disk, sdk.Errorf(sdk.Unavailable, "%w", err) // the agent must try again, or nobody would ever delete the volume
	}
	return disk, nil
}

// suits returns an error unless an existing volume can be used like those of a profile.
func (d *driver) suits(ctx context.Context, disk volume.Disk, p Profile, use *csi.VolumeCapability) error {
	answer, err := d.controller.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{
		VolumeId: disk.ID, VolumeContext: disk.Metadata, Parameters: p.Parameters, VolumeCapabilities: []*csi.VolumeCapability{use},
		Secrets: d.settings.ControllerSecrets,
	})
	if err == nil && answer.GetConfirmed() == nil {
		err = errors.New("it doesn't suit the profile: " + answer.GetMessage())
	}
	if err != nil {
		return d.explain("check the volume", err)
	}
	return nil
}

// DeleteDisk implements volume.Provisioner.
func (v *Volumes) DeleteDisk(ctx context.Context, r volume.DeleteDiskRequest) error {
	d, _, err := v.controllerOf(ctx, r.Driver)
	if err != nil {
		return err
	}
	if _, err := d.controller.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: r.ID, Secrets: d.settings.ControllerSecrets}); !gone(err) {
		return d.explain("delete the volume", err)
	}
	if err := v.created.Delete(d.name, fileName(r.ID)); err != nil {
		return sdk.Errorf(sdk.Unavailable, "%w", err)
	}
	return nil
}

// attachesTo returns the driver's name for this machine, or nothing if its volumes needn't be attached.
func (d *driver) attachesTo(ctx context.Context) (string, error) {
	all, err := d.controller.ControllerGetCapabilities(ctx, &csi.ControllerGetCapabilitiesRequest{})
	if !slices.ContainsFunc(all.GetCapabilities(), func(c *csi.ControllerServiceCapability) bool {
		return c.GetRpc().GetType() == csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME
	}) {
		return "", err
	}
	node, err := d.node.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	return node.GetNodeId(), err
}

// attach attaches a disk to this machine, and adds to the request what the driver needs to find it.
func (d *driver) attach(ctx context.Context, r *csi.NodePublishVolumeRequest) error {
	node, err := d.attachesTo(ctx)
	if node != "" {
		var attached *csi.ControllerPublishVolumeResponse
		attached, err = d.controller.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
			VolumeId: r.GetVolumeId(), NodeId: node, VolumeCapability: r.GetVolumeCapability(), VolumeContext: r.GetVolumeContext(),
			Secrets: d.settings.ControllerSecrets,
		})
		r.PublishContext = attached.GetPublishContext()
	}
	if err != nil {
		return d.explain("attach the volume", err)
	}
	return nil
}

func (d *driver) detach(ctx context.Context, id string) error {
	node, err := d.attachesTo(ctx)
	if node != "" {
		_, err = d.controller.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: id, NodeId: node, Secrets: d.settings.ControllerSecrets})
	}
	if !gone(err) {
		return d.explain("detach the volume", err)
	}
	return nil
}

var _ volume.Provisioner = (*Volumes)(nil)
