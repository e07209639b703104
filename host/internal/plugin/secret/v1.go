// Package secret calls secret plugins and checks their answers.
package secret

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/secretconv"
	secretv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/secret/v1"
	contract "github.com/mezzo-cluster/mezzo/sdk/secret"
)

// Resolver calls a secret plugin. While the plugin is down, calls wait until their context ends. It is safe for concurrent use.
type Resolver struct {
	plugin *plugin.Plugin
	client secretv1.SecretServiceClient
}

// New returns the Resolver of a plugin of kind secret.
func New(p *plugin.Plugin) *Resolver {
	return &Resolver{p, secretv1.NewSecretServiceClient(p.WaitingConn())}
}

// Resolve returns a secret's value.
func (s *Resolver) Resolve(ctx context.Context, r contract.ResolveRequest) ([]byte, error) {
	response, err := s.client.Resolve(ctx, secretconv.ResolveRequestToProto(r))
	if n := len(response.GetValue()); n > contract.MaxValue {
		return nil, s.plugin.Bug("the secret has %d bytes; the limit is %d", n, contract.MaxValue)
	}
	return response.GetValue(), s.plugin.Wrap(err)
}
