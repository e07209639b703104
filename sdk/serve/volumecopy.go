package serve

import (
	"bufio"
	"cmp"
	"context"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/volumeconv"
	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// exportPart is the maximum number of archive bytes in one message. gRPC zeroes a 1 MiB buffer for every message over 32 KiB,
// so a message should fill it.
const exportPart = 1<<20 - 16

// copyServer serves a driver that is a volume.Copier. Copies can take hours, so its calls bypass the per-volume queues.
type copyServer struct {
	volumev1.UnimplementedCopyServiceServer
	volumev1.UnimplementedDigestServiceServer
	volumev1.UnimplementedRepackServiceServer
	s *volumeServer
}

func checkVolumeName(name string) error {
	if err := volume.CheckName(name); err != nil {
		return sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	return nil
}

// SnapshotVolume implements volumev1.CopyServiceServer.
func (c copyServer) SnapshotVolume(r *volumev1.SnapshotVolumeRequest, stream volumev1.CopyService_SnapshotVolumeServer) error {
	if err := cmp.Or(checkVolumeName(r.GetVolume()), checkVolumeName(r.GetTo())); err != nil {
		return err
	}
	made, err := c.s.copier.SnapshotVolume(stream.Context(), volumeconv.SnapshotVolumeRequestFromProto(r))
	if err != nil {
		return err
	}
	return stream.Send(&volumev1.SnapshotVolumeResponse{Snapshot: volumeconv.SnapshotToProto(made)})
}

// RenameVolume implements volumev1.CopyServiceServer.
func (c copyServer) RenameVolume(ctx context.Context, r *volumev1.RenameVolumeRequest) (*volumev1.RenameVolumeResponse, error) {
	if err := cmp.Or(checkVolumeName(r.GetVolume()), checkVolumeName(r.GetTo())); err != nil {
		return nil, err
	}
	return once(ctx, c.s.operations, "RenameVolume", r.GetOperationId(), func(op *operation) (*volumev1.RenameVolumeResponse, error) {
		return &volumev1.RenameVolumeResponse{}, c.s.copier.RenameVolume(op.ctx, volumeconv.RenameVolumeRequestFromProto(r))
	})
}

// ExportVolume implements volumev1.CopyServiceServer.
func (c copyServer) ExportVolume(r *volumev1.ExportVolumeRequest, stream volumev1.CopyService_ExportVolumeServer) error {
	if err := checkVolumeName(r.GetVolume()); err != nil {
		return err
	}
	archive := bufio.NewWriterSize(exportWriter{stream}, exportPart)
	if err := c.s.copier.ExportVolume(stream.Context(), volumeconv.ExportVolumeRequestFromProto(r), archive); err != nil {
		return err
	}
	return archive.Flush()
}

type exportWriter struct {
	stream volumev1.CopyService_ExportVolumeServer
}

// Write implements io.Writer.
func (w exportWriter) Write(p []byte) (sent int, _ error) {
	for sent < len(p) {
		part := p[sent:min(sent+exportPart, len(p))]
		if err := w.stream.Send(&volumev1.ExportVolumeResponse{Data: part}); err != nil {
			return sent, err
		}
		sent += len(part)
	}
	return sent, nil
}

// ImportVolume implements volumev1.CopyServiceServer.
func (c copyServer) ImportVolume(stream volumev1.CopyService_ImportVolumeServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	target := volumeconv.TargetFromProto(first.GetTarget())
	if err := checkVolumeName(target.Volume); err != nil {
		return err
	}
	made, err := c.s.copier.ImportVolume(stream.Context(), target, &importReader{stream: stream})
	if err != nil {
		return err
	}
	return stream.SendAndClose(&volumev1.ImportVolumeResponse{Imported: volumeconv.ImportedToProto(made)})
}

// DigestVolume implements volumev1.DigestServiceServer.
func (c copyServer) DigestVolume(r *volumev1.DigestVolumeRequest, stream volumev1.DigestService_DigestVolumeServer) error {
	digester, ok := c.s.copier.(volume.Digester)
	if !ok {
		return sdk.Errorf(sdk.Unimplemented, "this plugin has no digests of volumes")
	}
	if err := checkVolumeName(r.GetVolume()); err != nil {
		return err
	}
	digest, err := digester.DigestVolume(stream.Context(), volumeconv.DigestVolumeRequestFromProto(r))
	if err != nil {
		return err
	}
	return stream.Send(&volumev1.DigestVolumeResponse{Digest: digest})
}

// RepackVolume implements volumev1.RepackServiceServer.
func (c copyServer) RepackVolume(r *volumev1.RepackVolumeRequest, stream volumev1.RepackService_RepackVolumeServer) error {
	repacker, ok := c.s.copier.(volume.Repacker)
	if !ok {
		return sdk.Errorf(sdk.Unimplemented, "this plugin can't repack volumes")
	}
	if err := checkVolumeName(r.GetTarget().GetVolume()); err != nil {
		return err
	}
	id, err := repacker.RepackVolume(stream.Context(), volumeconv.RepackVolumeRequestFromProto(r))
	if err != nil {
		return err
	}
	return stream.Send(&volumev1.RepackVolumeResponse{Id: id})
}

type importReader struct {
	stream volumev1.CopyService_ImportVolumeServer
	unread []byte
}

// Read implements io.Reader.
func (r *importReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		next, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		r.unread = next.GetData()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
