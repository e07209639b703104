package vault

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/vault/api"

	"github.com/mezzo-cluster/mezzo/plugins/internal/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

// Config is the plugin's config block.
type Config struct {
	Address   string `config:"address,required" doc:"The URL of Vault or OpenBao, such as https://vault.example.com:8200."`
	CAFile    string `config:"ca_file" doc:"A PEM file with the authorities that may sign Vault's certificate. The default is those of the machine."`
	Insecure  bool   `config:"insecure" doc:"Allows an http:// address that isn't on loopback. Tokens and secrets then cross the network unencrypted."`
	Namespace string `config:"namespace" doc:"Vault's namespace, in which auth_path and mount are."`

	Audience string `config:"audience" default:"vault" doc:"The audience of the tasks' tokens. The role's bound_audiences must have it."`
	AuthPath string `config:"auth_path" default:"jwt" doc:"The path at which Vault's JWT auth method is enabled."`
	Role     string `config:"role" default:"mezzo" doc:"The role of the JWT auth method with which tasks sign in."`

	Mount     string `config:"mount" default:"secret" doc:"The path of the KV secrets engine. The name of a secret is its path below this one."`
	KVVersion int    `config:"kv_version" default:"2" doc:"The version of the KV secrets engine: 1 or 2."`

	RequestTimeout time.Duration `config:"request_timeout" default:"3s" doc:"How long to wait for each answer. A secret takes three requests, which must fit into the plugin's timeout. The agent tries again until its launch_timeout."`
}

func (c Config) validate() error {
	var problems []error
	require := func(ok bool, setting, text string) {
		if !ok {
			problems = append(problems, sdk.ConfigError(errors.New(text), setting))
		}
	}
	if err := c.validateAddress(); err != nil {
		problems = append(problems, sdk.ConfigError(err, "address"))
	}
	require(c.Audience != "", "audience", "must not be empty")
	require(c.Role != "", "role", "must not be empty")
	require(isPlainPath(c.AuthPath), "auth_path", `must be a path such as "jwt"`)
	require(isPlainPath(c.Mount), "mount", `must be a path such as "secret"`)
	require(c.Namespace == "" || isPlainPath(c.Namespace), "namespace", `must be a path such as "eng/web"`)
	require(c.KVVersion == 1 || c.KVVersion == 2, "kv_version", "must be 1 or 2")
	require(c.RequestTimeout > 0, "request_timeout", "must be positive")
	return errors.Join(problems...)
}

func (c Config) validateAddress() error {
	u, err := url.Parse(c.Address)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return errors.New("must be a URL such as https://vault.example.com:8200")
	case u.User != nil || u.RawQuery != "":
		return errors.New("must not have a user or a query: tasks see the address in errors")
	case remote.InClearText(u) && !c.Insecure:
		return errors.New("tokens and secrets would cross the network unencrypted; use https://, or set insecure = true")
	}
	return nil
}

// maxPath limits a path's length in bytes. Real paths are far shorter.
const maxPath = 1024

// isPlainPath reports whether a relative path stays below its prefix, even if a proxy decodes or cleans the URL.
func isPlainPath(path string) bool {
	return fs.ValidPath(path) && path != "." && len(path) <= maxPath &&
		!strings.ContainsAny(path, `\%?#;`) && !strings.ContainsFunc(path, unicode.IsControl)
}

// newClient returns a client without a token. The client doesn't retry, because the agent does.
func (c Config) newClient() (*api.Client, error) {
	trust, err := pemfile.Trust(c.CAFile)
	if err != nil {
		return nil, sdk.ConfigError(err, "ca_file")
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = trust
	if err := clearEnvironment(); err != nil {
		return nil, err
	}
	// Leave redirects to Vault's client, which follows a standby server's redirect but refuses to go from https to http.
	keepRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return api.NewClient(&api.Config{
		Address: c.Address, Timeout: c.RequestTimeout, HttpClient: &http.Client{Transport: transport, CheckRedirect: keepRedirect},
	})
}

// clearEnvironment unsets the VAULT_ variables, because no option stops Vault's client from reading them. If
// VAULT_TOKEN stayed set, every task could act with the rights of whoever started the agent.
func clearEnvironment() error {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(strings.ToUpper(name), "VAULT_") {
			if err := os.Unsetenv(name); err != nil {
				return fmt.Errorf("unset %s: %w", name, err)
			}
		}
	}
	return nil
}
