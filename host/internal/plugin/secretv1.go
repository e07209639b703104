package plugin

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/secretconv"
	secretv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/secret/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/secret"
)

// SecretResolver calls a secret plugin. While the plugin is down, calls wait until their context ends. It is safe for concurrent use.
type SecretResolver struct {
	plugin *Plugin
	client secretv1.SecretServiceClient
}

// NewSecretResolver returns the SecretResolver of a plugin of kind secret.
func NewSecretResolver(p *Plugin) *SecretResolver {
	return &SecretResolver{p, secretv1.NewSecretServiceClient(p.WaitingConn())}
}

// Audience returns the audience of the identity tokens that the plugin wants, or "" if it wants none.
func (s *SecretResolver) Audience(ctx context.Context) (string, error) {
	_, release := s.plugin.Pin(ctx) // wait for the plugin to start; if it stays down, Resolve reports that
	release()
	if d := s.plugin.Description(); d == nil || !slices.Contains(d.Services, secretv1.AudienceService_ServiceDesc.ServiceName) {
		return "", nil
	}
	response, err := secretv1.NewAudienceServiceClient(s.plugin.WaitingConn()).GetAudience(ctx, &secretv1.GetAudienceRequest{})
	return response.GetAudience(), s.plugin.Wrap(err)
}

// Resolve returns a secret's value.
func (s *SecretResolver) Resolve(ctx context.Context, r contract.ResolveRequest) ([]byte, error) {
	response, err := s.client.Resolve(ctx, secretconv.ResolveRequestToProto(r))
	if n := len(response.GetValue()); n > contract.MaxValue {
		return nil, s.plugin.Bug("the secret has %d bytes; the limit is %d", n, contract.MaxValue)
	}
	return response.GetValue(), s.plugin.Wrap(err)
}
