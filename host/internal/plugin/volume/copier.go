package volume

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/volume"
)

// Copies reports whether the plugin has CopyService. It's false for a plugin that has never been up.
func (d *Driver) Copies() bool { return d.serves(volumev1.CopyService_ServiceDesc.ServiceName) }

// copier returns a client for CopyService. That service's calls have no deadline, so they could wait forever for a
// plugin that is down. This client makes them fail at once instead.
func (d *Driver) copier() (client volumev1.CopyServiceClient, instance string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return volumev1.NewCopyServiceClient(d.plugin.Conn()), d.instance
}

// Snapshot copies a volume. Like the other CopyService methods, it fills in the Instance field, so callers don't have to.
func (d *Driver) Snapshot(ctx context.Context, r contract.SnapshotVolumeRequest) (none contract.Snapshot, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, instance := d.copier()
	r.Instance = instance
	stream, err := client.SnapshotVolume(ctx, volumeconv.SnapshotVolumeRequestToProto(r))
	if err != nil {
		return none, d.plugin.Wrap(err)
	}
	response, err := stream.Recv()
	return volumeconv.SnapshotFromProto(response.GetSnapshot()), d.plugin.Wrap(err)
}

// Rename renames a volume.
func (d *Driver) Rename(ctx context.Context, r contract.RenameVolumeRequest) error {
	client, instance := d.copier()
	r.Instance = instance
	_, err := client.RenameVolume(ctx, volumeconv.RenameVolumeRequestToProto(rand.Text(), r))
	return d.plugin.Wrap(err)
}

// Export writes a volume's files as a tar archive.
func (d *Driver) Export(ctx context.Context, r contract.ExportVolumeRequest, archive io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, instance := d.copier()
	r.Instance = instance
	stream, err := client.ExportVolume(ctx, volumeconv.ExportVolumeRequestToProto(r))
	if err != nil {
		return d.plugin.Wrap(err)
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return d.plugin.Wrap(err)
		}
		if _, err := archive.Write(part.GetData()); err != nil {
			return err
		}
	}
}

// importPart is the most data in a message. gRPC zeroes a 1 MiB buffer for every message over 32 KiB, so a message should fill it.
const importPart = 1<<20 - 16

// Import makes a volume from a tar archive.
func (d *Driver) Import(ctx context.Context, t contract.Target, archive io.Reader) (none contract.Imported, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, instance := d.copier()
	t.Instance = instance
	stream, err := client.ImportVolume(ctx)
	if err != nil {
		return none, d.plugin.Wrap(err)
	}
	var part bytes.Buffer
	// If sending fails, the plugin has ended the call, and CloseAndRecv says why.
	for next := (&volumev1.ImportVolumeRequest{Target: volumeconv.TargetToProto(t)}); stream.Send(next) == nil; {
		part.Reset()
		n, err := part.ReadFrom(io.LimitReader(archive, importPart))
		if err != nil {
			return none, sdk.Errorf(sdk.FailedPrecondition, "receive the archive: %w", err)
		} else if n == 0 {
			break
		}
		next = &volumev1.ImportVolumeRequest{Data: part.Bytes()}
	}
	response, err := stream.CloseAndRecv()
	return volumeconv.ImportedFromProto(response.GetImported()), d.plugin.Wrap(err)
}

// Digest returns the digest of a volume's files.
func (d *Driver) Digest(ctx context.Context, r contract.DigestVolumeRequest) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, r.Instance = d.copier()
	stream, err := volumev1.NewDigestServiceClient(d.plugin.Conn()).DigestVolume(ctx, volumeconv.DigestVolumeRequestToProto(r))
	if err != nil {
		return "", d.plugin.Wrap(err)
	}
	response, err := stream.Recv()
	return response.GetDigest(), d.plugin.Wrap(err)
}

// Repack replaces a volume by a copy of another size, and returns the copy's ID.
func (d *Driver) Repack(ctx context.Context, r contract.RepackVolumeRequest) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, r.Target.Instance = d.copier()
	stream, err := volumev1.NewRepackServiceClient(d.plugin.Conn()).RepackVolume(ctx, volumeconv.RepackVolumeRequestToProto(r))
	if err != nil {
		return "", d.plugin.Wrap(err)
	}
	response, err := stream.Recv()
	return response.GetId(), d.plugin.Wrap(err)
}
