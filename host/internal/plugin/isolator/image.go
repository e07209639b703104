package isolator

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

var _ contract.ImageStore = (*Isolator)(nil)

// OpenImages keeps the image store open until ctx or the plugin's process ends. It doesn't wait for a plugin that is down.
func (i *Isolator) OpenImages(ctx context.Context, r contract.OpenImagesRequest, opened func(), pulled func(time.Duration)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.atOnce().OpenImages(ctx, isolatorconv.OpenImagesRequestToProto(r))
	if err == nil {
		if _, err = stream.Recv(); err == nil {
			opened()
		}
	}
	for err == nil {
		var response *isolatorv1.OpenImagesResponse
		if response, err = stream.Recv(); err == nil {
			pulled(response.GetPulled().AsDuration())
		}
	}
	return i.wrapImages("OpenImages", err)
}

// PrepareImage prepares a container's private mount of an image. It has no timeout, and fails at once if the plugin is down.
func (i *Isolator) PrepareImage(ctx context.Context, r contract.PrepareImageRequest, progress func(string)) (contract.PreparedImage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.atOnce().PrepareImage(ctx, isolatorconv.PrepareImageRequestToProto(r))
	for err == nil {
		var response *isolatorv1.PrepareImageResponse
		if response, err = stream.Recv(); err != nil {
			break
		}
		if response.GetImage() == nil {
			progress(response.GetProgress())
			continue
		}
		found := isolatorconv.PreparedImageFromProto(response.GetImage())
		if found.Mount.Destination != r.Destination || found.HealthCheck != nil && len(found.HealthCheck.Command) == 0 {
			return found, i.plugin.Bug("image %.200q has a mount for another destination, or a health check without a command", r.Name)
		}
		return found, nil
	}
	return contract.PreparedImage{}, i.wrapImages("PrepareImage", err)
}

// ReleaseImages removes the files that PrepareImage set up for a container.
func (i *Isolator) ReleaseImages(ctx context.Context, r contract.ReleaseImagesRequest) error {
	_, err := i.runtime.ReleaseImages(ctx, isolatorconv.ReleaseImagesRequestToProto(operation(), r))
	return i.wrap(err)
}

// PruneImages removes unused images. It has no timeout, and fails at once if the plugin is down.
func (i *Isolator) PruneImages(ctx context.Context, r contract.PruneImagesRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.atOnce().PruneImages(ctx, isolatorconv.PruneImagesRequestToProto(r))
	if err == nil {
		_, err = stream.Recv()
	}
	return i.wrapImages("PruneImages", err)
}

// wrapImages is like wrapStream, but leaves the plugin's name out of errors that are about an image or its registry.
func (i *Isolator) wrapImages(method string, err error) error {
	if s, ok := status.FromError(err); ok && s.Code() == codes.FailedPrecondition {
		return &sdk.Error{Code: sdk.FailedPrecondition, Err: errors.New(s.Message())}
	}
	return i.wrapStream(method, err)
}
