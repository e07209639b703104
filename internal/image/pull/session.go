package pull

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory/capped"
)

// redirectAdvice is appended to the errors about private addresses.
const redirectAdvice = "if that's intended, add the address to images.allowed_redirects on the agent"

// session sends the requests for one repository. It follows redirects and resumes blobs on behalf of the registry library.
// Each attempt starts over at the registry, because the registry's token and an object store's signed URL can both expire.
type session struct {
	*puller
	registry string
	signedIn http.RoundTripper // adds credentials only to requests for the registry
	scheme   string            // the registry's scheme; empty if signedIn sets it
}

func (p *puller) signIn(ctx context.Context, repository name.Repository, auth authn.Authenticator) (http.RoundTripper, error) {
	s := &session{puller: p, registry: repository.RegistryStr()}
	bare := newWire(p, s.registry)
	if _, err := bare.transport(ctx, s.registry); err != nil { // check certs_dir first, or the library would report its error once per scheme
		return nil, err
	}
	wire := transport.NewUserAgent(guarded{bare}, "mezzo")
	scopes := []string{repository.Scope(transport.PullScope)}
	err := s.usePrivateRealm(ctx, repository.Registry, &tokens{auth: auth, wire: wire, scopes: scopes})
	if err == nil && s.signedIn == nil {
		s.signedIn, err = transport.NewWithContext(ctx, repository.Registry, auth, wire, scopes)
	}
	if err != nil && strings.Contains(err.Error(), "is a private or link-local address") { // the library has no typed error for this
		return nil, fmt.Errorf("%w: %s", err, redirectAdvice)
	}
	if err != nil {
		return nil, err
	}
	return s.forLibrary(repository.Registry)
}

// forLibrary wraps the session so that the registry library doesn't add its own sign-in and retries.
func (s *session) forLibrary(registry name.Registry) (http.RoundTripper, error) {
	return transport.FromToken(registry, authn.Anonymous, s, &transport.Challenge{}, nil)
}

// usePrivateRealm signs in if the registry's token server (its realm) is listed in allowed_redirects. The library rejects any private
// address as a realm, except the registry's own. So this method gives the library a dummy realm, and fetches tokens from the real one.
func (s *session) usePrivateRealm(ctx context.Context, registry name.Registry, t *tokens) (err error) {
	if len(s.job.Sources.Redirects) == 0 {
		return nil
	}
	if t.challenge, err = transport.Ping(ctx, registry, t.wire); err != nil {
		return err
	}
	realm, err := url.Parse(t.challenge.Parameters["realm"])
	if err != nil || !strings.EqualFold(t.challenge.Scheme, "bearer") || !s.job.Sources.Endpoints().Allows(s.registry, realm) {
		return nil //nolint:nilerr // the library reports an invalid realm
	}
	if t.server, err = name.NewRegistry(realm.Host); err != nil {
		return err
	}
	first, err := t.AuthorizationContext(ctx)
	if err != nil {
		return err
	}
	if s.scheme = "https"; t.challenge.Insecure {
		s.scheme = "http"
	}
	unused := &transport.Challenge{Scheme: "bearer", Insecure: t.challenge.Insecure, Parameters: map[string]string{"realm": "https://" + s.registry}}
	s.signedIn, err = transport.FromToken(registry, t, t.wire, unused, &transport.Token{Token: first.RegistryToken})
	return err
}

// tokens is an authenticator that fetches a new token from a token server on every call.
type tokens struct {
	server    name.Registry
	challenge *transport.Challenge
	auth      authn.Authenticator
	wire      http.RoundTripper
	scopes    []string
}

// Authorization implements authn.Authenticator.
func (t *tokens) Authorization() (*authn.AuthConfig, error) {
	return t.AuthorizationContext(context.Background())
}

// AuthorizationContext implements authn.ContextAuthenticator.
func (t *tokens) AuthorizationContext(ctx context.Context) (*authn.AuthConfig, error) {
	if own, err := authn.Authorization(ctx, t.auth); err != nil || own.RegistryToken != "" {
		return own, err
	}
	token, err := transport.Exchange(ctx, t.server, t.auth, t.wire, t.scopes, t.challenge)
	if err != nil {
		return nil, err
	}
	return &authn.AuthConfig{RegistryToken: cmp.Or(token.AccessToken, token.Token)}, nil
}

// RoundTrip implements http.RoundTripper. It retries blobs only. A tag can move between attempts, so manifests are left to findAt to retry.
func (s *session) RoundTrip(r *http.Request) (response *http.Response, err error) {
	if path.Base(path.Dir(r.URL.Path)) != "blobs" {
		return s.send(r, 0)
	}
	tries := s.newAttempts()
	err = tries.do(r.Context(), func() error {
		response, err = s.send(r, 0) //nolint:bodyclose // the caller closes the body
		return err
	})
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return nil, fmt.Errorf("reach the object store of %w", s.explain(s.registry, err))
	}
	if err != nil || r.Method != http.MethodGet || response.StatusCode != http.StatusOK {
		return response, err
	}
	response.Body = &blob{session: s, request: r, tries: tries, body: response.Body}
	if s.describing.Load() { // limit the JSON's total size here, because the wire transport's limit restarts with each attempt
		response.Body = capped.JSON(s.job.Memory, response.Body)
	}
	return response, nil
}

// send makes one attempt to request the content, starting at offset.
func (s *session) send(r *http.Request, offset int64) (*http.Response, error) {
	r = r.Clone(r.Context()) // signedIn adds Authorization to the request, and the next attempt's redirects must not inherit it
	r.URL.Scheme = cmp.Or(s.scheme, r.URL.Scheme)
	if offset > 0 {
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	client := http.Client{Transport: s.signedIn}
	response, err := client.Do(r) //nolint:gosec // the guarded and wire transports restrict where the request can go
	return response, withoutURL(err)
}

// guarded is a transport that keeps a registry from redirecting the agent to a private address, such as a cloud's metadata
// service. The registry can't be trusted, because a task can choose it.
type guarded struct{ *wire }

// RoundTrip implements http.RoundTripper.
func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	elsewhere := endpoint.Host(r.URL) != endpoint.Host(&url.URL{Host: g.registry})        // a redirect or a token server may use another host
	if g.job.Sources.Isolated && endpoint.IsLoopback(r.URL) && r.URL.Host != g.registry { // the registry may be a task, so guard other ports
		elsewhere = true
	}
	if elsewhere && endpoint.IsPrivate(r.URL) && !g.job.Sources.Endpoints().Allows(g.registry, r.URL) {
		return nil, fmt.Errorf("it sends the agent to the private address %.100s: %s", r.URL.Host, redirectAdvice)
	}
	return g.wire.RoundTrip(r)
}

// withoutURL strips the URL that http.Client adds to its errors. The URL can be long, and may contain a signature or a password.
func withoutURL(err error) error {
	if outer, ok := errors.AsType[*url.Error](err); ok {
		return outer.Err
	}
	return err
}
