package job

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/tokenfile"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// Identity gives the task a token that proves its team and job to another service. The token is a JWT in a file, which the agent renews
// before it expires, so read the file again each time you need it.
type Identity struct {
	// Audience names the service that the token is for, such as "vault" or "sts.amazonaws.com". Policies decide a team's allowed audiences.
	Audience string `json:"audience" hcl:"audience"`
	// Path is the file's path in the sandbox or the image. By default, it's identity/AUDIENCE.jwt in the sandbox, with dashes in place of
	// characters such as slashes.
	Path string `json:"path,omitempty" hcl:"path,optional"`
	// Env names an environment variable to set to the file's absolute path, such as "AWS_WEB_IDENTITY_TOKEN_FILE".
	Env string `json:"env,omitempty" hcl:"env,optional"`
	// Mode is the file's permissions. By default, only the task's user can read it.
	Mode Mode `json:"mode,omitempty" hcl:"mode,optional"`
}

func (t *Task) normalizeIdentities(p *problems) {
	for _, s := range t.Secrets {
		p.require(s.Plugin || s.Key == "", "secret %.40q: key needs plugin = true", s.Name)
		p.require(!s.Plugin || s.Name != secret.IdentityName, `secret %q: for a token, use a block like: identity { audience = "vault" }`, s.Name)
	}
	if len(t.Identities) == 0 {
		return
	}
	if len(t.Identities) > maxBlocks {
		p.require(false, "there can be at most %d identity blocks", maxBlocks)
		return
	}
	paths, variables := t.mountPaths(), map[string]bool{}
	for n := range t.Identities {
		id := &t.Identities[n]
		err := tokenfile.CheckAudience(id.Audience)
		p.require(err == nil, "identity %.40q: %v", id.Audience, err)

		id.Path = path.Clean(cmp.Or(id.Path, tokenfile.DefaultPath(id.Audience)))
		outside := id.Path == "." || id.Path == "/" || strings.HasPrefix(id.Path+"/", "../")
		p.require(!outside, "identity %.40q: path must name a file in the sandbox or the image", id.Audience)
		p.require(!paths[id.Path], "identity %.40q: another file or volume is at %.80q; set path", id.Audience, id.Path)
		paths[id.Path] = true
		id.Mode.check(p, id.Path)

		if id.Env != "" {
			p.variable(id.Env)
			p.require(!variables[id.Env] && !t.setsVariable(id.Env), "identity %.40q: the task has another variable %.40q", id.Audience, id.Env)
			variables[id.Env] = true
		}
	}
}

func (t *Task) mountPaths() map[string]bool {
	paths := map[string]bool{}
	for _, v := range t.Volumes {
		paths[path.Clean(v.Path)] = true
	}
	for _, f := range t.AllFiles() {
		paths[path.Clean(f.Path)] = true
	}
	for _, s := range t.Secrets {
		paths[path.Clean(s.File)] = true
	}
	return paths
}

func (t *Task) setsVariable(name string) bool {
	_, inEnv := t.Env[name]
	return inEnv || slices.ContainsFunc(t.Secrets, func(s Secret) bool { return s.Env == name })
}
