// Package authenticator calls authenticator plugins. It checks and caches their answers.
package authenticator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	lru "github.com/hashicorp/golang-lru/v2"
	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/password"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	contract "github.com/mezzo-cluster/mezzo/sdk/authenticator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authenticatorconv"
	authenticatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authenticator/v1"
)

const (
	// maxCalls is how many credentials the plugin checks at a time. Anybody can send some.
	maxCalls = 64
	// maxSourceCalls is how many of them can be from one machine.
	maxSourceCalls = 8
	// maxCached and maxValid limit how many accepted credentials are remembered, and for how long.
	maxCached = 1024
	maxValid  = 5 * time.Minute
	// maxRejection is how much of a rejection is kept, in bytes. A rejection may quote the client's input. If it got too long, it would become an
	// error, and errors don't count as wrong guesses.
	maxRejection = 1000
)

// Client calls an authenticator plugin. It is safe for concurrent use.
type Client struct {
	plugin    *plugin.Plugin
	scheme    *plugin.Fact[contract.Scheme]
	sources   turn.Lines
	calls     turn.Lines
	accepted  *lru.Cache[question, accepted]
	passwords *password.Guard
}

// question identifies credentials. Answers of earlier processes don't count, so reloading the plugin revokes credentials.
type question struct {
	process     *plugin.Description
	credentials [sha256.Size]byte
	address     string
}

type accepted struct {
	result contract.Result
	until  time.Time
}

// New returns the Client of a plugin of kind authenticator.
func New(p *plugin.Plugin) *Client {
	c := &Client{plugin: p, passwords: password.NewGuard(maxCached)}
	c.accepted, _ = lru.New[question, accepted](maxCached) // the size is valid
	c.scheme = plugin.NewFact(p, c.askScheme)
	return c
}

func (c *Client) askScheme(ctx context.Context, conn grpc.ClientConnInterface) (contract.Scheme, error) {
	response, err := authenticatorv1.NewAuthenticatorServiceClient(conn).Scheme(ctx, &authenticatorv1.SchemeRequest{})
	scheme := authenticatorconv.SchemeFromProto(response.GetScheme())
	return scheme, c.plugin.Check(err, scheme.Validate())
}

// Challenge returns a value for the header WWW-Authenticate. It is empty if the plugin has never been up.
func (c *Client) Challenge(realm string) string {
	if name := c.scheme.Last().Name; name != "" {
		return fmt.Sprintf("%s realm=%q", name, realm)
	}
	return ""
}

// Authenticate returns what the plugin says about a request's credentials. The result is empty if the request has none in the
// plugin's scheme, and must not be changed. An error means that the plugin can't tell.
func (c *Client) Authenticate(r *http.Request) (contract.Result, error) {
	return c.authenticate(r, time.Second)
}

// Recheck is like Authenticate, but waits for its turn as long as necessary. Sessions and streams stay open if the plugin doesn't answer,
// so giving up would let anybody avoid revocation by keeping the plugin busy.
func (c *Client) Recheck(r *http.Request) (contract.Result, error) { return c.authenticate(r, 0) }

// authenticate gives up waiting for its turn after patience. If that is 0, it keeps waiting.
func (c *Client) authenticate(r *http.Request, patience time.Duration) (contract.Result, error) {
	scheme, err := c.scheme.Get(r.Context(), c.plugin.Conn())
	credentials := credentialsIn(r.Header, scheme)
	if err != nil || credentials == "" || !utf8.ValidString(credentials) {
		return contract.Result{}, err
	}
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	q := question{c.plugin.Description(), sha256.Sum256([]byte(credentials)), address}
	authorization := r.Header.Get("Authorization")
	if known, ok := c.accepted.Get(q); c.passwords.Allows(address, authorization) && ok && time.Now().Before(known.until) {
		return known.result, nil
	}
	ctx := r.Context()
	if patience > 0 {
		admit.From(ctx).Pause() // everybody needs these seats to sign in, so a slow plugin must not keep them
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, patience, fmt.Errorf("%s is busy", c.plugin))
		defer cancel()
	}
	result, err := c.ask(ctx, r.RemoteAddr, &authenticatorv1.AuthenticateRequest{Credentials: credentials, Address: address})
	if err != nil {
		return contract.Result{}, err
	}
	if result.Principal != "" && result.ValidFor > 0 {
		c.accepted.Add(q, accepted{result, time.Now().Add(min(result.ValidFor, maxValid))})
		c.passwords.Accepted(address, authorization)
	} else {
		c.accepted.Remove(q) // a wrong guess makes requests bypass the cache, so it may still have an older answer
	}
	return result, nil
}

func credentialsIn(h http.Header, s contract.Scheme) string {
	if name, rest, _ := strings.Cut(h.Get("Authorization"), " "); strings.EqualFold(name, s.Name) {
		return strings.TrimSpace(rest)
	}
	return h.Get(s.Header)
}

// ask waits for the client's turn, or until ctx ends, and then calls the plugin. remote is the client's address. A client that hangs up
// keeps its turn, because the plugin is still working for it.
func (c *Client) ask(ctx context.Context, remote string, r *authenticatorv1.AuthenticateRequest) (result contract.Result, err error) {
	err = c.sources.Do(ctx, turn.Source(remote), maxSourceCalls, func() error {
		return c.calls.Do(ctx, "", maxCalls, func() error {
			// The plugin's timeout limits the call.
			response, err := authenticatorv1.NewAuthenticatorServiceClient(c.plugin.Conn()).Authenticate(context.WithoutCancel(ctx), r)
			result = authenticatorconv.ResultFromProto(response.GetResult())
			result.Rejected = display.Excerpt(result.Rejected, maxRejection)
			return c.plugin.Check(err, result.Validate())
		})
	})
	return result, err
}
