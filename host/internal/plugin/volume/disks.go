package volume

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/volume"
)

// ForDisks returns a driver for the disks of resource providers. Don't call its Recover. It has an instance name of its own, so the
// disks stay mounted when the agent or the plugin restarts.
func ForDisks(p *plugin.Plugin, instance string) *Driver {
	return &Driver{plugin: p, client: volumev1.NewVolumeServiceClient(p.WaitingConn()), instance: instance + "-disks", used: map[string]bool{}}
}

// ListStorage returns the space for new disks, and existing disks to offer.
func (d *Driver) ListStorage(ctx context.Context, r contract.ListStorageRequest) (contract.Storage, error) {
	response, err := d.client.ListStorage(ctx, volumeconv.ListStorageRequestToProto(r))
	found := volumeconv.StorageFromProto(response.GetStorage())
	for _, disk := range found.Disks {
		if err := disk.Validate(); err != nil {
			return found, d.plugin.Bug("%w", err)
		}
	}
	if slices.ContainsFunc(found.Pools, func(p contract.Pool) bool { return p.Profile == "" }) {
		return found, d.plugin.Bug("a pool has no profile")
	}
	return found, d.plugin.Wrap(err)
}

// CreateDisk creates a disk, or returns the one with that name.
func (d *Driver) CreateDisk(ctx context.Context, r contract.CreateDiskRequest) (contract.Disk, error) {
	response, err := d.client.CreateDisk(ctx, volumeconv.CreateDiskRequestToProto(rand.Text(), r))
	disk := volumeconv.DiskFromProto(response.GetDisk())
	if wrong := disk.Validate(); err == nil && wrong != nil {
		return disk, d.plugin.Bug("%w", wrong)
	}
	return disk, d.plugin.Wrap(err)
}

// DeleteDisk deletes a disk, if it exists.
func (d *Driver) DeleteDisk(ctx context.Context, r contract.DeleteDiskRequest) error {
	_, err := d.client.DeleteDisk(ctx, volumeconv.DeleteDiskRequestToProto(rand.Text(), r))
	return d.plugin.Wrap(err)
}
