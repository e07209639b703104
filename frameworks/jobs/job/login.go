package job

import (
	"encoding/json"
	"fmt"
	"strings"
)

// loginPrefix is the name prefix of the secrets that hold a Login. Tasks can't use such secrets, so nobody can read them back.
const loginPrefix = "registry:"

// Login is a team's credentials for one registry. It has the format of an entry in Docker's config.json.
type Login struct {
	Username      string `json:"username,omitempty"`
	Password      string `json:"password,omitempty"`
	IdentityToken string `json:"identitytoken,omitempty"`
}

// LoginSecret returns the name of the secret that holds the team's Login for a registry. For Docker Hub, pass "docker.io".
func LoginSecret(registry string) string { return loginPrefix + registry }

// CheckLogin returns an error if a secret is named like a login but doesn't hold a Login. It allows an empty value, which means deletion.
func CheckLogin(name string, value []byte) error {
	if !strings.HasPrefix(name, loginPrefix) || len(value) == 0 {
		return nil
	}
	var l Login
	if json.Unmarshal(value, &l) != nil || l.Password+l.IdentityToken == "" {
		return fmt.Errorf("%w: the secret %.100q is for the login to a registry; set it with `mezzo image login`", ErrInvalid, name)
	}
	return nil
}

func (s Secret) isLogin() bool { return !s.Plugin && strings.HasPrefix(s.Name, loginPrefix) }
