package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// AskMaster accepts the credentials that the masters accept, so that an agent needs no logins of its own.
type AskMaster struct{ checker *remoteauth.Checker }

// NewAskMaster returns an authenticator that asks the masters. The given client must have no credentials of its own.
func NewAskMaster(masters *leader.Client, gate *admit.Gate) AskMaster {
	everybody := func(remoteauth.Identity) bool { return true }
	return AskMaster{remoteauth.New(remoteauth.Config{Masters: masters, Gate: gate, Remember: everybody, Unavailable: ErrCantAuthenticate})}
}

// Authenticate implements Authenticator.
func (a AskMaster) Authenticate(r *http.Request) (Principal, error) {
	remote, credentials := r.RemoteAddr, r.Header.Get("Authorization")
	if credentials == "" {
		return Anonymous, ErrNoCredentials
	}
	admit.From(r.Context()).Pause() // release the request's concurrency slots; the checker gets its own slots if it must ask the masters
	who, err := a.identify(r.Context(), remote, credentials)
	if err != nil {
		return Anonymous, err
	}
	return Principal{Name: who.Principal, Groups: who.Groups, Claims: who.Claims, Expires: who.Expires, Revoked: func(ctx context.Context) bool {
		now, err := a.identify(ctx, remote, credentials)
		return !errors.Is(err, ErrCantAuthenticate) && (now.Principal != who.Principal || leftGroup(who.Groups, now.Groups))
	}}, nil
}

// identify asks the masters who a caller is. If they can't answer, the error wraps ErrCantAuthenticate.
func (a AskMaster) identify(ctx context.Context, remote, credentials string) (remoteauth.Identity, error) {
	who, err := a.checker.Identify(ctx, remote, credentials)
	refusal, refused := errors.AsType[server.Error](err)
	switch {
	case err == nil && who.Principal == "":
		return who, errors.New("the agent asks the masters who its callers are, but they have no authentication block")
	case err == nil, errors.Is(err, ErrCantAuthenticate), refused && refusal.Status != http.StatusServiceUnavailable:
		return who, err
	}
	return who, fmt.Errorf("%w: %w", ErrCantAuthenticate, err)
}

// Challenge implements Authenticator.
func (AskMaster) Challenge(realm string) string { return fmt.Sprintf("Basic realm=%q", realm) }
