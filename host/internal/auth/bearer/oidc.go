package bearer

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Provider is an OpenID Connect provider. It accepts its ID tokens, and signs people in with the authorization code flow. It is
// safe for concurrent use.
type Provider struct {
	JWT

	client   Client
	endpoint atomic.Pointer[oauth2.Endpoint]
	// Strangers can cause exchanges, so those don't share connections with the keys.
	reading, exchanging *http.Client
}

// Client is how the daemon talks to a provider.
type Client struct {
	// Secret returns the current secret. It is nil for a public client.
	Secret func() string
	Scopes []string
	// Roots is nil for the machine's CAs.
	Roots *x509.CertPool
}

// NewProvider returns the provider at tokens.Issuer, without connecting. tokens.Audience is the client ID.
func NewProvider(tokens JWT, c Client, log *slog.Logger) (*Provider, error) {
	tokens.ownTokensOnly = true
	p := &Provider{JWT: tokens, client: c, reading: newClient(c.Roots, maxDocument), exchanging: newClient(c.Roots, maxTokenResponse)}
	p.Keys = &Keys{log: log.With("issuer", p.Issuer), read: p.discover}
	return p, checkURL(p.Issuer)
}

// discover reads the provider's addresses, and then its keys.
func (p *Provider) discover(ctx context.Context) (*jose.JSONWebKeySet, error) {
	data, err := fetch(ctx, p.reading, strings.TrimSuffix(p.Issuer, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return nil, err
	}
	var found struct {
		Issuer    string `json:"issuer"`
		Authorize string `json:"authorization_endpoint"`
		Token     string `json:"token_endpoint"`
		Keys      string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(data, &found); err != nil {
		return nil, fmt.Errorf("parse the provider's configuration: %w", err)
	}
	if found.Issuer != p.Issuer {
		return nil, fmt.Errorf("the provider calls itself %.300q; set issuer to exactly that", found.Issuer)
	}
	if err := errors.Join(checkURL(found.Authorize), checkURL(found.Token), checkURL(found.Keys)); err != nil {
		return nil, fmt.Errorf("check the provider's endpoints: %w", err)
	}
	p.endpoint.Store(&oauth2.Endpoint{AuthURL: found.Authorize, TokenURL: found.Token})
	return fetchKeys(ctx, p.reading, found.Keys)
}

// Attempt has the random values that tie the steps of one sign-in to each other.
type Attempt struct{ State, Nonce, Verifier string }

// NewAttempt returns an Attempt that nobody can guess.
func NewAttempt() Attempt {
	return Attempt{oauth2.GenerateVerifier(), oauth2.GenerateVerifier(), oauth2.GenerateVerifier()}
}

func (p *Provider) flow(ctx context.Context, callback string) (*oauth2.Config, error) {
	if _, err := p.Keys.current(ctx, refreshAfter); err != nil {
		return nil, err
	}
	flow := &oauth2.Config{ClientID: p.Audience, Scopes: p.client.Scopes, Endpoint: *p.endpoint.Load(), RedirectURL: callback}
	if p.client.Secret != nil {
		flow.ClientSecret = p.client.Secret()
	}
	return flow, nil
}

// SignInURL returns where to send a browser. The provider sends it back to callback, with a code.
func (p *Provider) SignInURL(ctx context.Context, a Attempt, callback string) (string, error) {
	flow, err := p.flow(ctx, callback)
	if err != nil {
		return "", err
	}
	return flow.AuthCodeURL(a.State, oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)), nil
}

// Tokens are what a provider has issued.
type Tokens struct {
	// ID is the ID token, and Who its holder.
	ID  string
	Who auth.Principal
	// Refresh gets the next tokens. It may be empty.
	Refresh string

	nonce string
}

// Exchange returns the principal that a code stands for. Errors are safe to show to the client.
func (p *Provider) Exchange(ctx context.Context, a Attempt, callback, code string) (auth.Principal, error) {
	tokens, err := p.Redeem(ctx, a, callback, code)
	return tokens.Who, err
}

// Redeem is like Exchange, but returns the tokens, too.
func (p *Provider) Redeem(ctx context.Context, a Attempt, callback, code string) (Tokens, error) {
	tokens, err := p.askForTokens(ctx, callback, "code", func(ctx context.Context, flow *oauth2.Config) (*oauth2.Token, error) {
		return flow.Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	})
	if err == nil && (a.Nonce == "" || tokens.nonce != a.Nonce) {
		return Tokens{}, errors.New("the provider's token is for another sign-in")
	}
	return tokens, err
}

// Refresh returns new tokens for a refresh token. Errors are safe to show to the client.
func (p *Provider) Refresh(ctx context.Context, refreshToken string) (Tokens, error) {
	return p.askForTokens(ctx, "", "refresh token", func(ctx context.Context, flow *oauth2.Config) (*oauth2.Token, error) {
		return flow.TokenSource(ctx, &oauth2.Token{RefreshToken: refreshToken}).Token()
	})
}

// askForTokens makes a request to the token endpoint, and checks the ID token. grant is what the request offers.
func (p *Provider) askForTokens(
	ctx context.Context, callback, grant string, ask func(context.Context, *oauth2.Config) (*oauth2.Token, error),
) (Tokens, error) {
	admit.From(ctx).Pause()
	flow, err := p.flow(ctx, callback)
	if err != nil {
		return Tokens{}, err
	}
	issued, err := ask(context.WithValue(ctx, oauth2.HTTPClient, p.exchanging), flow)
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its description may quote the client's secret
		return Tokens{}, fmt.Errorf("the provider refused the %s: status %d %s", grant, refusal.Response.StatusCode, refusal.ErrorCode)
	}
	if err != nil {
		return Tokens{}, fmt.Errorf("ask the provider for a token: %w", err)
	}
	text, _ := issued.Extra("id_token").(string)
	who, all, err := p.verify(ctx, text)
	if err != nil {
		return Tokens{}, err
	}
	return Tokens{ID: text, Who: who, Refresh: issued.RefreshToken, nonce: all.text("nonce")}, nil
}
