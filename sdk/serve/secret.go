package serve

import (
	"context"
	"reflect"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/secretconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	secretv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/secret/v1"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// Secret runs a secret plugin. It doesn't return.
func Secret[C any, T secret.Resolver](name, version string, construct Constructor[C, T], opts ...Option) {
	server := &secretServer{}
	d := define(kind.Secret, name, version, construct, opts, func(v T) { server.resolver = v })
	d.services = []string{secretv1.SecretService_ServiceDesc.ServiceName}
	if reflect.TypeFor[T]().Implements(reflect.TypeFor[secret.TokenConsumer]()) {
		d.services = append(d.services, secretv1.AudienceService_ServiceDesc.ServiceName)
	}
	d.register = func(s *grpc.Server, _ *base) {
		secretv1.RegisterSecretServiceServer(s, server)
		secretv1.RegisterAudienceServiceServer(s, server)
	}
	run(d)
}

// secretServer serves a resolver of secrets.
type secretServer struct {
	secretv1.UnimplementedSecretServiceServer
	secretv1.UnimplementedAudienceServiceServer
	resolver secret.Resolver
}

// Resolve implements secretv1.SecretServiceServer.
func (s *secretServer) Resolve(ctx context.Context, r *secretv1.ResolveRequest) (*secretv1.ResolveResponse, error) {
	value, err := s.resolver.Resolve(ctx, secretconv.ResolveRequestFromProto(r))
	return &secretv1.ResolveResponse{Value: value}, err
}

// GetAudience implements secretv1.AudienceServiceServer.
func (s *secretServer) GetAudience(context.Context, *secretv1.GetAudienceRequest) (*secretv1.GetAudienceResponse, error) {
	consumer, ok := s.resolver.(secret.TokenConsumer)
	if !ok {
		return &secretv1.GetAudienceResponse{}, nil
	}
	return &secretv1.GetAudienceResponse{Audience: consumer.Audience()}, nil
}
