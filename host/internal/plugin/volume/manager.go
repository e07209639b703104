package volume

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Manages reports whether the plugin can list, grow and delete volumes. It's false for a plugin that has never been up.
func (d *Driver) Manages() bool { return d.serves(volumev1.ManagerService_ServiceDesc.ServiceName) }

func (d *Driver) serves(service string) bool {
	description := d.plugin.Description()
	return description != nil && slices.Contains(description.Services, service)
}

func (d *Driver) manager() (client volumev1.ManagerServiceClient, instance string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return volumev1.NewManagerServiceClient(d.plugin.WaitingConn()), d.instance
}

// List returns all volumes of the plugin.
func (d *Driver) List(ctx context.Context) (all []contract.Info, _ error) {
	client, instance := d.manager()
	response, err := client.ListVolumes(ctx, &volumev1.ListVolumesRequest{Instance: instance})
	for _, info := range response.GetVolumes() {
		if err := contract.CheckName(info.GetVolume()); err != nil {
			return nil, d.plugin.Bug("a listed volume: %w", err)
		}
		all = append(all, volumeconv.InfoFromProto(info))
	}
	return all, d.plugin.Wrap(err)
}

// Grow gives a volume a new size in bytes.
func (d *Driver) Grow(ctx context.Context, name string, size uint64) error {
	client, instance := d.manager()
	_, err := client.GrowVolume(ctx, &volumev1.GrowVolumeRequest{OperationId: rand.Text(), Instance: instance, Volume: name, SizeBytes: size})
	return d.plugin.Wrap(err)
}

// Delete deletes a volume, if it exists. If id isn't empty, the volume must have that ID.
func (d *Driver) Delete(ctx context.Context, name, id string) error {
	client, instance := d.manager()
	_, err := client.DeleteVolume(ctx, &volumev1.DeleteVolumeRequest{OperationId: rand.Text(), Instance: instance, Volume: name, Id: id})
	return d.plugin.Wrap(err)
}
