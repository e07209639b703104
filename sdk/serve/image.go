package serve

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// OpenImages implements isolatorv1.RuntimeServiceServer. It ignores Send's errors, because a failed Send ends the stream's context.
func (l launcherServer) OpenImages(r *isolatorv1.OpenImagesRequest, stream grpc.ServerStreamingServer[isolatorv1.OpenImagesResponse]) error {
	store, err := able[isolator.ImageStore](l.s)
	if err != nil {
		return err
	}
	return store.OpenImages(stream.Context(), isolatorconv.OpenImagesRequestFromProto(r),
		func() { _ = stream.Send(&isolatorv1.OpenImagesResponse{}) },
		func(took time.Duration) {
			_ = stream.Send(&isolatorv1.OpenImagesResponse{Pulled: durationpb.New(took)})
		})
}

// PrepareImage implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) PrepareImage(r *isolatorv1.PrepareImageRequest, stream grpc.ServerStreamingServer[isolatorv1.PrepareImageResponse]) error {
	store, err := able[isolator.ImageStore](l.s)
	if err != nil {
		return err
	}
	if err := checkID(r.GetContainer()); err != nil {
		return sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	found, err := store.PrepareImage(stream.Context(), isolatorconv.PrepareImageRequestFromProto(r), func(line string) {
		_ = stream.Send(&isolatorv1.PrepareImageResponse{Progress: strings.ToValidUTF8(line, "?")})
	})
	if err != nil {
		return err
	}
	found.Unreadable = strings.ToValidUTF8(found.Unreadable, "?")
	return stream.Send(&isolatorv1.PrepareImageResponse{Image: isolatorconv.PreparedImageToProto(found)})
}

// ReleaseImages implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) ReleaseImages(ctx context.Context, r *isolatorv1.ReleaseImagesRequest) (*isolatorv1.ReleaseImagesResponse, error) {
	store, err := able[isolator.ImageStore](l.s)
	if err != nil {
		return nil, err
	}
	if err := checkID(r.GetContainer()); err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	return once(ctx, l.s.operations, "ReleaseImages", r.GetOperationId(), func(op *operation) (*isolatorv1.ReleaseImagesResponse, error) {
		return &isolatorv1.ReleaseImagesResponse{}, store.ReleaseImages(op.ctx, isolatorconv.ReleaseImagesRequestFromProto(r))
	})
}

// PruneImages implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) PruneImages(r *isolatorv1.PruneImagesRequest, stream grpc.ServerStreamingServer[isolatorv1.PruneImagesResponse]) error {
	store, err := able[isolator.ImageStore](l.s)
	if err != nil {
		return err
	}
	if err := store.PruneImages(stream.Context(), isolatorconv.PruneImagesRequestFromProto(r)); err != nil {
		return err
	}
	return stream.Send(&isolatorv1.PruneImagesResponse{})
}
