package serve

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// isolatorServer serves an isolator.
type isolatorServer struct {
	isolatorv1.UnimplementedIsolatorServiceServer
	*sequencer
	isolator isolator.Isolator
	watches  *watches
	hasState bool // it has declared isolator.CanTellState
}

func newIsolatorServer() *isolatorServer {
	return &isolatorServer{sequencer: newSequencer(checkID), watches: newWatches()}
}

// able returns the isolator as a T, one of the contract's optional interfaces.
func able[T any](s *isolatorServer) (T, error) {
	t, ok := s.isolator.(T)
	if !ok {
		return t, sdk.Errorf(sdk.Unimplemented, "this isolator doesn't implement the call")
	}
	return t, nil
}

// Recover implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Recover(ctx context.Context, r *isolatorv1.RecoverRequest) (*isolatorv1.RecoverResponse, error) {
	cleaner, err := able[isolator.Cleaner](s)
	if err != nil {
		return nil, err
	}
	return once(ctx, s.operations, "Recover", r.GetOperationId(), func(op *operation) (*isolatorv1.RecoverResponse, error) {
		unknown, err := cleaner.Recover(op.ctx, isolatorconv.RecoverRequestFromProto(r))
		if err != nil {
			return nil, err
		}
		return &isolatorv1.RecoverResponse{Unknown: convert.List(unknown, isolatorconv.ContainerToProto)}, nil
	})
}

// Prepare implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Prepare(ctx context.Context, r *isolatorv1.PrepareRequest) (*isolatorv1.PrepareResponse, error) {
	spec, err := isolatorconv.SpecFromProto(r.GetSpec())
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	return inOrder(ctx, s.sequencer, spec.Container.ID, "Prepare", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.PrepareResponse, error) {
		plan, err := s.isolator.Prepare(ctx, spec)
		if err != nil {
			return nil, err
		}
		if n := len(plan.Handle.Data); n > handshake.MaxHandle {
			return nil, sdk.Errorf(sdk.Unknown, "the handle has %d bytes, more than %d", n, handshake.MaxHandle)
		}
		return &isolatorv1.PrepareResponse{Plan: isolatorconv.PlanToProto(plan)}, nil
	})
}

// Isolate implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Isolate(ctx context.Context, r *isolatorv1.IsolateRequest) (*isolatorv1.IsolateResponse, error) {
	confiner, err := able[isolator.Confiner](s)
	if err != nil {
		return nil, err
	}
	request := isolatorconv.IsolateRequestFromProto(r)
	return inOrder(ctx, s.sequencer, request.Container.ID, "Isolate", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.IsolateResponse, error) {
		return &isolatorv1.IsolateResponse{}, confiner.Isolate(ctx, request)
	})
}

// Update implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Update(ctx context.Context, r *isolatorv1.UpdateRequest) (*isolatorv1.UpdateResponse, error) {
	updater, err := able[isolator.Updater](s)
	if err != nil {
		return nil, err
	}
	request, err := isolatorconv.UpdateRequestFromProto(r)
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	return inOrder(ctx, s.sequencer, request.Container.ID, "Update", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.UpdateResponse, error) {
		return &isolatorv1.UpdateResponse{}, updater.Update(ctx, request)
	})
}

// Cleanup implements isolatorv1.IsolatorServiceServer. It ends the watches on the container.
func (s *isolatorServer) Cleanup(ctx context.Context, r *isolatorv1.CleanupRequest) (*isolatorv1.CleanupResponse, error) {
	cleaner, err := able[isolator.Cleaner](s)
	request := isolatorconv.CleanupRequestFromProto(r)
	id := request.Container.ID
	if err != nil {
		s.watches.end(id)
		return nil, err
	}
	return inOrder(ctx, s.sequencer, id, "Cleanup", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.CleanupResponse, error) {
		err := cleaner.Cleanup(ctx, request)
		if sdk.CodeOf(err) == sdk.NotFound {
			err = nil
		}
		if err == nil {
			s.watches.end(id)
		}
		return &isolatorv1.CleanupResponse{}, err
	})
}

// Watch implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Watch(r *isolatorv1.WatchRequest, stream grpc.ServerStreamingServer[isolatorv1.WatchResponse]) error {
	watcher, err := able[isolator.Watcher](s)
	if err != nil {
		return err
	}
	ctx, stop := s.watches.begin(stream.Context(), r.GetContainer().GetId())
	defer stop()
	err = watcher.Watch(ctx, isolatorconv.WatchRequestFromProto(r), func(l isolator.Limitation) error {
		return stream.Send(&isolatorv1.WatchResponse{Limitation: isolatorconv.LimitationToProto(l)})
	})
	if errors.Is(context.Cause(ctx), errCleanedUp) {
		return nil
	}
	return err
}

// Usage implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Usage(ctx context.Context, r *isolatorv1.UsageRequest) (*isolatorv1.UsageResponse, error) {
	reader, err := able[isolator.UsageReader](s)
	if err != nil {
		return nil, err
	}
	usages, err := reader.Usage(ctx, isolatorconv.UsageRequestFromProto(r))
	if err != nil {
		return nil, err
	}
	out := make(map[string]*isolatorv1.Usage, len(usages))
	for id, u := range usages {
		out[id] = isolatorconv.UsageToProto(u)
	}
	return &isolatorv1.UsageResponse{Usages: out}, nil
}

// Status implements isolatorv1.IsolatorServiceServer.
func (s *isolatorServer) Status(ctx context.Context, r *isolatorv1.StatusRequest) (*isolatorv1.StatusResponse, error) {
	reader, err := able[isolator.StatusReader](s)
	if err != nil {
		return nil, err
	}
	statuses, err := reader.Status(ctx, isolatorconv.StatusRequestFromProto(r))
	if err != nil {
		return nil, err
	}
	out := make(map[string]*isolatorv1.Status, len(statuses))
	for id, x := range statuses {
		out[id] = isolatorconv.StatusToProto(x)
	}
	return &isolatorv1.StatusResponse{Statuses: out}, nil
}

// contributorServer serves an isolator that is a Contributor.
type contributorServer struct {
	isolatorv1.UnimplementedContributorServiceServer
	s *isolatorServer
}

// Resources implements isolatorv1.ContributorServiceServer.
func (c contributorServer) Resources(_ *isolatorv1.ResourcesRequest, stream grpc.ServerStreamingServer[isolatorv1.ResourcesResponse]) error {
	contributor, err := able[isolator.Contributor](c.s)
	if err != nil {
		return err
	}
	return contributor.Resources(stream.Context(), isolator.ResourcesRequest{}, func(x isolator.Contribution) error {
		return stream.Send(&isolatorv1.ResourcesResponse{Contribution: isolatorconv.ContributionToProto(x)})
	})
}
