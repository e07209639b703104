package plugin

import (
	"context"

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

// Resolve returns a secret's value.
func (s *SecretResolver) Resolve(ctx context.Context, r contract.ResolveRequest) ([]byte, error) {
	response, err := s.client.Resolve(ctx, secretconv.ResolveRequestToProto(r))
	if n := len(response.GetValue()); n > contract.MaxValue {
		return nil, s.plugin.Bug("the secret has %d bytes; the limit is %d", n, contract.MaxValue)
	}
	return response.GetValue(), s.plugin.Wrap(err)
}
