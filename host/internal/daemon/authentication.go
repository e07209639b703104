package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/signin"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginauthenticator "github.com/mezzo-cluster/mezzo/host/internal/plugin/authenticator"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/server/reread"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

const minSchedulerKey = 32

// signInTypes maps each authentication scheme to the login methods that the sign-in page offers.
var signInTypes = map[string][]string{
	"basic": {"basic"}, "jwt": {"token"}, "certificate": {"certificate"}, "plugin": {"basic", "token"}, "shared": {"basic"},
}

// authSources are the parts of a running daemon that some authentication schemes need. They're nil when only validating a configuration.
type authSources struct {
	plugins   *plugin.Host
	documents *replica.Replica
	askMaster func() (auth.Authenticator, error)
}

// authentication builds the sign-in configuration from the authentication blocks. It reads their files, but opens no
// connections. It skips "plugin" blocks if from.plugins is nil, and "master" blocks if from.askMaster is nil.
func authentication(blocks []*config.Authentication, from authSources, log *slog.Logger) (signin.Config, error) {
	ways := signin.Config{Authenticator: auth.NoAuthentication{}}
	var chain auth.Chain
	for _, c := range blocks {
		if c.Scheme == "plugin" && from.plugins == nil || c.Scheme == "master" && from.askMaster == nil {
			continue
		}
		a, err := authenticator(c, from, log)
		if err != nil {
			return ways, err
		}
		if p, ok := a.(*bearer.Provider); ok {
			ways.Providers = append(ways.Providers, signin.Provider{Provider: p, Name: cmp.Or(c.Name, c.Issuer), Prefix: c.Prefix})
		}
		if shared, ok := a.(*auth.Shared); ok {
			ways.Shared = shared
		}
		chain = append(chain, auth.Prefixed{Authenticator: a, Prefix: c.Prefix})
		ways.Types = append(ways.Types, signInTypes[c.Scheme]...)
	}
	if len(blocks) > 0 {
		slices.Sort(ways.Types)
		ways.Authenticator, ways.Types = chain, slices.Compact(ways.Types)
	}
	return ways, nil
}

func authenticator(c *config.Authentication, from authSources, log *slog.Logger) (auth.Authenticator, error) {
	switch c.Scheme {
	case "jwt", "oidc":
		return tokenAuthenticator(c, log)
	case "shared":
		keys, err := schedulerKeys(c.SchedulerKeyFile, log)
		return auth.NewShared(from.documents, keys, log), c.At("scheduler_key_file", err)
	case "master":
		return from.askMaster()
	case "plugin":
		p, err := from.plugins.Plugin("authenticator", c.Name)
		if err != nil {
			return nil, c.At("name", err)
		}
		return auth.FromPlugin(pluginauthenticator.New(p), log), nil
	case "certificate":
		cas, err := reread.New(log, func() ([]*x509.Certificate, error) { return tlsconfig.ReadCAs(c.CAFile) }, c.CAFile)
		return auth.Certificates{CAs: cas.Get, Revoked: c.RevokedSerials}, c.At("ca_file", err)
	}
	basic, err := auth.LoadBasic(c.CredentialsFile, log)
	return basic, c.At("credentials_file", err)
}

// schedulerKeys returns a getter for the current keys in the given file. Job schedulers derive their secrets from these
// keys. If path is empty, there are no keys.
func schedulerKeys(path string, log *slog.Logger) (func() []string, error) {
	if path == "" {
		return func() []string { return nil }, nil
	}
	keys, err := reread.New(log, func() ([]string, error) {
		text, err := os.ReadFile(path)
		keys := strings.Fields(string(text))
		if err == nil && (len(keys) == 0 || slices.ContainsFunc(keys, func(key string) bool { return len(key) < minSchedulerKey })) {
			err = fmt.Errorf("a key needs at least %d random characters; create one with `openssl rand -hex 32`", minSchedulerKey)
		}
		return keys, err
	}, path)
	return keys.Get, err
}

func tokenAuthenticator(c *config.Authentication, log *slog.Logger) (_ auth.Authenticator, err error) {
	trust, err := pemfile.Trust(c.CAFile)
	if err != nil {
		return nil, c.At("ca_file", err)
	}
	tokens := &bearer.JWT{Issuer: c.Issuer, Audience: c.Audience, PrincipalClaim: c.PrincipalClaim, GroupsClaim: c.GroupsClaim}
	client := bearer.Client{Scopes: c.Scopes, Roots: trust.RootCAs}
	switch {
	case c.KeyFile != "":
		tokens.Keys, err = bearer.SharedKey(c.KeyFile, log)
		return tokens, c.At("key_file", err)
	case c.JWKSFile != "":
		tokens.Keys, err = bearer.KeyFile(c.JWKSFile, log)
		return tokens, c.At("jwks_file", err)
	case c.JWKSURL != "":
		tokens.Keys, err = bearer.KeyURL(c.JWKSURL, trust.RootCAs, log)
		return tokens, c.At("jwks_url", err)
	case c.ClientSecretFile != "":
		secret, err := reread.Secret(log, c.ClientSecretFile)
		if err != nil {
			return nil, c.At("client_secret_file", err)
		}
		client.Secret = func() string { return strings.TrimSpace(secret.Get()) }
	}
	p, err := bearer.NewProvider(*tokens, client, log)
	return p, c.At("issuer", err)
}

// checkAuthentication returns an error if the blocks' files can't be read. It discards warnings, because the daemon logs them later.
func checkAuthentication(blocks []*config.Authentication) error {
	_, err := authentication(blocks, authSources{}, slog.New(slog.DiscardHandler))
	return err
}

// secure checks a daemon's TLS and authentication files at startup, and then watches its certificate until ctx ends.
func secure(ctx context.Context, d tlsconfig.Daemon, log *slog.Logger) error {
	err := errors.Join(d.Load(), checkAuthentication(d.Auth))
	if err == nil {
		d.Watch(ctx, log)
	}
	return err
}
