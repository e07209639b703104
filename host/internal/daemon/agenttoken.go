package daemon

import (
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// identityToken is the agent's containerizer.TokenSource.
func (a *agentDaemon) identityToken(ctx context.Context, r containerizer.TokenRequest) (containerizer.Token, error) {
	select {
	case <-a.ready: // recovered containers can ask before the link's client exists
	case <-ctx.Done():
		return containerizer.Token{}, ctx.Err()
	}
	token, err := a.client.Token(ctx, link.TokenRequest(r))
	if errors.Is(err, link.ErrTokenRefused) {
		err = &sdk.Error{Code: sdk.FailedPrecondition, Err: err}
	}
	return containerizer.Token{JWT: token.JWT, Renew: token.Renew}, err
}
