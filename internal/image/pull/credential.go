package pull

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
)

// keychain maps a registry, or a prefix of a repository's name, to credentials.
type keychain map[string]authn.AuthConfig

// newKeychain returns the credentials for a job. It uses the task's Docker config if there is one, and the agent's
// otherwise. Credentials from a helper override the config's entry for the same registry.
func newKeychain(job image.Job) (keychain, error) {
	text, whose := []byte(job.DockerConfig), "the task's"
	if len(text) == 0 {
		var err error
		if text, err = job.Sources.ReadDockerConfig(); err != nil {
			return nil, fmt.Errorf("read the agent's docker_config: %w", err)
		}
		whose = "the agent's"
	}
	if job.DockerConfig == "" && job.Sources.DockerConfig == "" {
		return nil, nil
	}
	auths, err := parseAuths(text)
	if err != nil {
		// Don't wrap the error: it could quote the credentials.
		return nil, fmt.Errorf("read %s credentials: they are not in the format of Docker's config.json", whose)
	}
	keys := keychain{}
	for registry, c := range auths {
		if err := decodeAuth(&c); err != nil {
			return nil, fmt.Errorf("read %s credentials for %q: %w", whose, registry, err)
		}
		keys[endpoint.Canonical(registry)] = c
	}
	for registry, l := range job.Logins {
		if l.Password != "" || l.IdentityToken != "" {
			keys[registry] = authn.AuthConfig{Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken}
		}
	}
	return keys, nil
}

// parseAuths returns the credentials in a config.json. It also accepts the older .dockercfg format, which has no "auths" key.
func parseAuths(text []byte) (map[string]authn.AuthConfig, error) {
	var file struct {
		Auths map[string]authn.AuthConfig `json:"auths"`
	}
	if err := json.Unmarshal(text, &file); err != nil || file.Auths != nil {
		return file.Auths, err
	}
	var top map[string]json.RawMessage
	if err := json.Unmarshal(text, &top); err != nil {
		return nil, err
	}
	auths := map[string]authn.AuthConfig{}
	for key, value := range top {
		var entry struct{ Auth, Username string }
		if json.Unmarshal(value, &entry) != nil || entry.Auth+entry.Username == "" {
			continue // this key is some other config.json setting, not a login
		}
		var c authn.AuthConfig
		if err := json.Unmarshal(value, &c); err != nil {
			return nil, err
		}
		auths[key] = c
	}
	return auths, nil
}

func loginAdvice(job image.Job, registry string) string {
	if job.Logins[endpoint.Canonical(registry)].Skipped {
		return "credsStore wasn't asked for this registry, so add it to credHelpers in the agent's docker_config, or give the task its own credentials"
	}
	if strings.Contains(job.DockerConfig, `"credsStore"`) || strings.Contains(job.DockerConfig, `"credHelpers"`) {
		return "a task's credentials can't use credsStore or credHelpers, so put them under auths, or set docker_config on the agent"
	}
	if job.DockerConfig != "" {
		return "check the task's credentials, which replace the agent's docker_config"
	}
	if job.Sources.DockerConfig != "" {
		return "check that the agent's docker_config has credentials for it, or give the task its own"
	}
	return "give the task credentials for it, or set docker_config on the agent"
}

// decodeAuth decodes the auth field, which is user:password in Base64, into Username and Password.
func decodeAuth(c *authn.AuthConfig) error {
	if c.Auth == "" {
		return nil
	}
	b, err := base64.StdEncoding.DecodeString(c.Auth)
	user, password, ok := strings.Cut(string(b), ":")
	if err != nil || !ok {
		return errors.New("auth is not user:password in Base64")
	}
	c.Username, c.Password, c.Auth = user, strings.TrimRight(password, "\x00"), ""
	return nil
}

// Resolve implements authn.Keychain. The longest match wins.
func (k keychain) Resolve(r authn.Resource) (authn.Authenticator, error) {
	best, found := "", authn.AuthConfig{}
	target := endpoint.Canonical(r.String())
	for of, c := range k {
		if len(of) > len(best) && (target == of || strings.HasPrefix(target, of+"/")) {
			best, found = of, c
		}
	}
	if best == "" {
		return authn.Anonymous, nil
	}
	return authn.FromConfig(found), nil
}
