package serve

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// A question is a call to an allocator that arrives outside the Run stream. The Run loop executes it anyway, so that calls
// to the plugin never overlap. The ready argument is true once the allocator has received a snapshot of the cluster.
type question func(ready bool)

// askAllocator calls f in the Run loop. It returns a copy of f's result, because the allocator keeps running while gRPC encodes the result.
func askAllocator[M proto.Message](ctx context.Context, s *allocatorServer, f func() (M, error)) (M, error) {
	var none, answer M
	s.mu.Lock()
	run := s.current
	s.mu.Unlock()
	if run == nil {
		return none, status.Error(codes.Unavailable, "the plugin doesn't know the cluster, because no Run is open")
	}
	answered := make(chan error, 1)
	q := func(ready bool) {
		err := status.Error(codes.Unavailable, "the plugin has no snapshot yet")
		if ready {
			answer, err = f()
			answer = proto.CloneOf(answer)
		}
		answered <- err
	}
	for questions := run.questions; ; questions = nil {
		select {
		case questions <- q:
		case err := <-answered:
			return answer, err
		case <-run.done:
			return none, status.Error(codes.Unavailable, "the Run has ended")
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
}

// Explain implements allocatorv1.AllocatorServiceServer.
func (s *allocatorServer) Explain(ctx context.Context, r *allocatorv1.ExplainRequest) (*allocatorv1.ExplainResponse, error) {
	return askAllocator(ctx, s, func() (*allocatorv1.ExplainResponse, error) {
		e, err := s.allocator.Explain(allocator.ExplainRequest{Now: clock(), Framework: r.GetFrameworkId()})
		return allocatorconv.ExplanationToProto(e), err
	})
}

// Shares implements allocatorv1.ReportServiceServer.
func (s *allocatorServer) Shares(ctx context.Context, _ *allocatorv1.SharesRequest) (*allocatorv1.SharesResponse, error) {
	reporter, ok := s.allocator.(allocator.ShareReporter)
	if !ok {
		return nil, status.Error(codes.Unimplemented, "the allocator doesn't report shares")
	}
	return askAllocator(ctx, s, func() (*allocatorv1.SharesResponse, error) {
		shares, err := reporter.Shares(allocator.SharesRequest{Now: clock()})
		return allocatorconv.SharesToProto(shares), err
	})
}

// Usage implements allocatorv1.ReportServiceServer.
func (s *allocatorServer) Usage(ctx context.Context, p *allocatorv1.UsageRequest) (*allocatorv1.UsageResponse, error) {
	accountant, ok := s.allocator.(allocator.Accountant)
	if !ok {
		return nil, status.Error(codes.Unimplemented, allocator.ErrNoUsage.Error())
	}
	response, err := askAllocator(ctx, s, func() (*allocatorv1.UsageResponse, error) {
		r := allocatorconv.UsageRequestFromProto(p)
		r.Now = clock()
		usage, err := accountant.Usage(r)
		return allocatorconv.UsageToProto(usage), err
	})
	switch {
	case errors.Is(err, allocator.ErrNoUsage):
		return nil, status.Error(codes.Unimplemented, err.Error())
	case proto.Size(response) > handshake.MaxMessage:
		return nil, status.Errorf(codes.InvalidArgument,
			"%d records are too many for one answer; ask for a shorter time or a longer step", len(response.GetRecords()))
	}
	return response, err
}
