// Package vault reads secrets from the KV engine of Vault or OpenBao. It has no credentials of its own, and keeps nothing between
// requests: for each secret, it signs in with the task's identity token, reads the secret, and revokes the Vault token that it got.
//
// Of this repository, it imports only the SDK.
package vault

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/vault/api"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// Resolver reads each secret with the identity of the task that asks for it. It is safe for concurrent use.
type Resolver struct {
	config Config
	client *api.Client
	logger *slog.Logger
}

// New checks the settings. It doesn't contact Vault, so that an agent can start even if Vault is down.
func New(_ context.Context, h sdk.Host, c Config) (*Resolver, error) {
	// Accept trailing slashes, because Vault's own commands print these paths that way.
	c.AuthPath, c.Mount, c.Namespace = strings.Trim(c.AuthPath, "/"), strings.Trim(c.Mount, "/"), strings.Trim(c.Namespace, "/")
	if err := c.validate(); err != nil {
		return nil, err
	}
	client, err := c.newClient()
	if err != nil {
		return nil, err
	}
	return &Resolver{config: c, client: client, logger: h.Logger}, nil
}

// Audience implements secret.TokenConsumer.
func (r *Resolver) Audience() string { return r.config.Audience }

// Resolve reads a secret, and returns the field named by request.Key. The key is optional if the secret has only one field.
func (r *Resolver) Resolve(ctx context.Context, request secret.ResolveRequest) ([]byte, error) {
	if !isPlainPath(request.Name) {
		return nil, sdk.Errorf(sdk.InvalidArgument, `the name must be a path below %s/, such as "web/db", without "..", "//" or any of \ %% ? # ;`, r.config.Mount)
	}
	if request.Token == "" {
		return nil, sdk.Errorf(sdk.NotFound, "only tasks can read from Vault, because other containers have no identity")
	}
	s := &session{Resolver: r, client: r.client.WithNamespace(r.config.Namespace), identity: request.Token}
	if err := s.signIn(ctx); err != nil {
		return nil, err
	}
	defer s.signOut(context.WithoutCancel(ctx))
	fields, err := s.read(ctx, request.Name)
	if err != nil {
		return nil, err
	}
	return valueOf(fields, request.Key)
}

// session is one task's login to Vault.
type session struct {
	*Resolver

	// client is a copy that only this session uses, because it holds the task's token for Vault.
	client *api.Client
	// identity is the task's JWT.
	identity string
}

func (s *session) signIn(ctx context.Context) error {
	login := path.Join("auth", s.config.AuthPath, "login")
	answer, err := s.client.Logical().WriteWithContext(ctx, login, map[string]any{"role": s.config.Role, "jwt": s.identity})
	if err != nil {
		return s.explain("sign in at "+login+" with the role "+s.config.Role, err)
	}
	if answer == nil || answer.Auth == nil || answer.Auth.ClientToken == "" {
		return sdk.Errorf(sdk.FailedPrecondition, "Vault at %s answers %s without a token; check address and auth_path", s.config.Address, login)
	}
	s.client.SetToken(answer.Auth.ClientToken)
	return nil
}

// signOut revokes the session's token, so that Vault can stop storing it. It skips batch tokens, because Vault never stores them.
func (s *session) signOut(ctx context.Context) {
	if token := s.client.Token(); strings.HasPrefix(token, "hvb.") || strings.HasPrefix(token, "b.") {
		return
	}
	if err := s.client.Auth().Token().RevokeSelfWithContext(ctx, ""); err != nil {
		s.logger.Warn("token not revoked; it stays in Vault until it expires", "error", s.explain("revoke the token", err))
	}
}

// read returns the fields of a secret's latest version.
func (s *session) read(ctx context.Context, name string) (map[string]any, error) {
	location := path.Join(s.config.Mount, name)
	if s.config.KVVersion == 2 {
		location = path.Join(s.config.Mount, "data", name)
	}
	answer, err := s.client.Logical().ReadWithContext(ctx, location)
	if err != nil && !isForbidden(err) {
		return nil, s.explain("read "+location, err)
	}
	var fields map[string]any
	if answer != nil {
		fields = answer.Data
	}
	if s.config.KVVersion == 2 {
		fields, _ = fields["data"].(map[string]any) // a deleted version has only metadata
	}
	if len(fields) == 0 {
		return nil, sdk.Errorf(sdk.NotFound, "Vault has no secret at %s, or its policy doesn't let this task read it", location)
	}
	return fields, nil
}

// valueOf returns a field of a secret. A field that isn't a string is returned as JSON.
func valueOf(fields map[string]any, key string) ([]byte, error) {
	keys := slices.Sorted(maps.Keys(fields))
	if key == "" && len(keys) == 1 {
		key = keys[0]
	}
	field, found := fields[key]
	if !found {
		// Don't list the keys in the error. It's shown to the framework, and to people who may see the task but not its secrets.
		if key == "" {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the secret has %d fields; choose one with a key", len(keys))
		}
		return nil, sdk.Errorf(sdk.NotFound, "the secret has no field %.100q", key)
	}
	text, isText := field.(string)
	value := []byte(text)
	if !isText {
		value, _ = json.Marshal(field) // this can't fail, because the field was decoded from JSON
	}
	if len(value) > secret.MaxValue {
		return nil, sdk.Errorf(sdk.ResourceExhausted, "the field has %d bytes; the limit is %d", len(value), secret.MaxValue)
	}
	return value, nil
}

var (
	_ secret.Resolver      = (*Resolver)(nil)
	_ secret.TokenConsumer = (*Resolver)(nil)
)
