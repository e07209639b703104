package serve

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

type replayServer struct {
	authorizerv1.UnimplementedReplayServiceServer
	s *authorizerServer
}

// Replay implements authorizerv1.ReplayServiceServer.
func (s replayServer) Replay(ctx context.Context, r *authorizerv1.ReplayRequest) (*authorizerv1.ReplayResponse, error) {
	report, err := s.s.authorizer.(authorizer.Replayer).Replay(ctx, authorizerconv.ReplayRequestFromProto(r))
	if err != nil {
		return nil, err
	}
	return &authorizerv1.ReplayResponse{Report: authorizerconv.ReplayReportToProto(report)}, nil
}

// shadowServer serves an authorizer that is a Shadower.
type shadowServer struct {
	authorizerv1.UnimplementedShadowServiceServer
	s *authorizerServer
}

// Shadow implements authorizerv1.ShadowServiceServer.
func (s shadowServer) Shadow(ctx context.Context, _ *authorizerv1.ShadowRequest) (*authorizerv1.ShadowResponse, error) {
	report, err := s.s.authorizer.(authorizer.Shadower).Shadow(ctx, authorizer.ShadowRequest{})
	if err != nil {
		return nil, err
	}
	return &authorizerv1.ShadowResponse{Report: authorizerconv.ShadowReportToProto(report)}, nil
}
