package image

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker-credential-helpers/client"
	"github.com/docker/docker-credential-helpers/credentials"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Store runs the credential helpers, but only those that the agent's docker_config names. mezzo-fetch doesn't run them,
// because it handles credentials from tasks, and because it lacks the environment and memory that helpers need.

// Login is a credential helper's answer for one registry.
type Login struct {
	Username, Password, IdentityToken string
	// Error says why the helper gave no answer. The pull continues without a login, because the image may be public.
	Error string
	// Skipped means that credsStore wasn't asked, because the configuration doesn't name the registry.
	Skipped bool
}

// ReadDockerConfig returns the content of the agent's docker_config.
func (s Sources) ReadDockerConfig() ([]byte, error) {
	if s.DockerConfig == "" || strings.HasPrefix(strings.TrimSpace(s.DockerConfig), "{") {
		return []byte(s.DockerConfig), nil
	}
	return textfile.Read(s.DockerConfig)
}

// NamesHost reports whether an image's name begins with a registry's host, as in example.com/team/app.
func NamesHost(image string) bool {
	host, _, ok := strings.Cut(image, "/")
	return ok && (strings.ContainsAny(host, ".:") || host == "localhost")
}

// Mirror returns the mirror of a registry, or "".
func (s Sources) Mirror(registry string) string {
	for of, mirror := range s.Mirrors {
		if endpoint.Canonical(of) == endpoint.Canonical(registry) {
			return mirror
		}
	}
	return ""
}

var validHost = regexp.MustCompile(`^[A-Za-z0-9\[][A-Za-z0-9_.:\]-]*$`)

// registries returns the canonical names of the registries that a job may pull from.
func (j Job) registries() []string {
	registry := cmp.Or(j.Sources.Registry, endpoint.DockerHub)
	if NamesHost(j.Name) {
		registry, _, _ = strings.Cut(j.Name, "/")
	}
	if j.Appc != nil || filepath.IsAbs(registry) || !validHost.MatchString(registry) { // a bad name could exploit a shell-script helper
		return nil
	}
	if mirror := j.Sources.Mirror(registry); mirror != "" {
		return []string{endpoint.Canonical(mirror), endpoint.Canonical(registry)}
	}
	return []string{endpoint.Canonical(registry)}
}

// At returns the job to use for a pull from registry. It drops the task's credentials if they're meant only for another registry.
func (j Job) At(registry string) Job {
	var file map[string]json.RawMessage
	var only string
	if json.Unmarshal([]byte(j.DockerConfig), &file) != nil || json.Unmarshal(file[endpoint.TeamLoginKey], &only) != nil {
		return j
	}
	if only != endpoint.Canonical(registry) {
		j.DockerConfig = ""
	}
	return j
}

// helperConfig is what a config.json says about helpers.
type helperConfig struct {
	Store   string            `json:"credsStore"`
	Helpers map[string]string `json:"credHelpers"`
	Auths   map[string]any    `json:"auths"`
}

// ecrHost matches Amazon's registries. The region pattern is strict, because anybody can get an amazonaws.com name for an S3 bucket.
var ecrHost = regexp.MustCompile(`^(public\.ecr\.aws|\d{12}\.dkr[.-]ecr(-fips)?\.[a-z]+(-[a-z]+)+-\d+\.(amazonaws\.com(\.cn)?|on\.aws))$`)

// helperFor returns the name of a registry's credential helper, or "". It uses credsStore only for registries that the
// configuration names, because a task can choose any registry, and some helpers would return the machine's token for any host.
func (c helperConfig) helperFor(registry string, s Sources) (name string, skipped bool) {
	for of, own := range c.Helpers {
		if endpoint.Canonical(of) == registry {
			return own, false
		}
	}
	named := slices.Collect(maps.Keys(c.Auths))
	if registry != endpoint.DockerHub { // s.Registry defaults to Docker Hub, so Docker Hub counts only if it's in c.Auths
		named = append(named, s.Registry)
		for of, mirror := range s.Mirrors {
			named = append(named, of, mirror)
		}
	}
	listed := slices.ContainsFunc(named, func(entry string) bool {
		host, _, _ := strings.Cut(endpoint.Canonical(entry), "/")
		return host == registry
	})
	if listed || c.Store == "ecr-login" && ecrHost.MatchString(registry) {
		return c.Store, false
	}
	return "", c.Store != ""
}

// Logins asks the credential helpers in job.Sources for the job's logins. It's for callers that have no Store.
func Logins(ctx context.Context, job Job, log *slog.Logger) map[string]Login {
	return (&Store{config: Config{Log: log}}).logins(ctx, job)
}

// logins asks the agent's credential helpers about the registries for which the task has no credentials of its own.
func (s *Store) logins(ctx context.Context, job Job) map[string]Login {
	var config helperConfig
	registries := slices.DeleteFunc(job.registries(), func(registry string) bool { return job.At(registry).DockerConfig != "" })
	if len(registries) == 0 {
		return nil
	}
	if text, err := job.Sources.ReadDockerConfig(); err != nil || json.Unmarshal(text, &config) != nil {
		return nil // the pull reads the file too, and reports the error
	}
	logins := map[string]Login{}
	for _, registry := range registries {
		name, skipped := config.helperFor(registry, job.Sources)
		if name == "" {
			logins[registry] = Login{Skipped: skipped}
			continue
		}
		h := &helper{program: "docker-credential-" + name, timeout: job.Sources.StallTimeout, env: s.config.Env}
		login, err := h.get(ctx, registry)
		if err != nil && ctx.Err() == nil {
			// The helper's output can contain secrets, so it goes to the log and not into the task's error.
			login.Error = fmt.Sprintf("the credential helper %s in the agent's docker_config %v", h.program, err)
			s.helperLog.Do(func() {
				s.config.Log.Warn("credential helper failed", "helper", h.program, "registry", registry, "error", err, "output", h.complaint())
			})
		}
		logins[registry] = login
	}
	return logins
}

// helper is one run of a credential helper. It implements client.Program, because the library's implementation has no timeout.
type helper struct {
	program        string
	timeout        time.Duration
	env            []string
	cmd            *exec.Cmd
	stdout, stderr capped
	failure        error // the error from running the helper's process
}

// get asks the helper for a registry's credentials, which are empty if it has none. The caller prefixes errors with the helper's name.
func (h *helper) get(ctx context.Context, registry string) (Login, error) {
	if registry == endpoint.DockerHub {
		registry = "https://index.docker.io/v1/" // docker login stores Docker Hub's credentials under this name
	}
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	if h.env == nil {
		h.env = os.Environ()
	}
	path, ok := lookPath(h.env, h.program)
	if !ok {
		return Login{}, errors.New("isn't in the agent's PATH")
	}
	found, err := client.Get(func(args ...string) client.Program {
		h.cmd = exec.CommandContext(ctx, path, args...) //nolint:gosec // the operator chooses the helper in the agent's docker_config
		return h
	}, registry)
	switch {
	case err == nil && found.Username == "<token>":
		return Login{IdentityToken: found.Secret}, nil
	case err == nil:
		return Login{Username: found.Username, Password: found.Secret}, nil
	case credentials.IsErrCredentialsNotFound(err):
		return Login{}, nil
	case ctx.Err() != nil:
		return Login{}, fmt.Errorf("didn't answer within %v (fetcher_stall_timeout)", h.timeout)
	case h.failure == nil || h.stdout.full:
		return Login{}, errors.New("printed something other than credentials in JSON")
	}
	return Login{}, fmt.Errorf("failed: %w (the agent's log has its output)", h.failure)
}

// lookUpEnv is like os.LookupEnv, but searches env.
func lookUpEnv(env []string, name string) (value string, set bool) {
	for _, v := range env {
		if key, value, _ := strings.Cut(v, "="); key == name || runtime.GOOS == "windows" && strings.EqualFold(key, name) {
			return value, true
		}
	}
	return "", false
}

// lookPath is like exec.LookPath, but uses the PATH from env.
func lookPath(env []string, program string) (path string, found bool) {
	folders, _ := lookUpEnv(env, "PATH")
	for _, folder := range filepath.SplitList(folders) {
		if path, err := exec.LookPath(filepath.Join(folder, program)); err == nil && filepath.IsAbs(folder) {
			return path, true
		}
	}
	return "", false
}

// Input implements client.Program.
func (h *helper) Input(in io.Reader) { h.cmd.Stdin = in }

// Output implements client.Program.
func (h *helper) Output() ([]byte, error) {
	h.cmd.Stdout, h.cmd.Stderr = &h.stdout, &h.stderr
	h.cmd.WaitDelay = time.Second // the helper may leave a daemon behind that holds the pipes open
	h.cmd.Env = h.env
	if _, set := lookUpEnv(h.env, "HOME"); !set { // HOME may be unset, for example under systemd
		if u, err := nss.Current(); err == nil {
			h.cmd.Env = append(slices.Clone(h.env), "HOME="+u.HomeDir)
		}
	}
	killAsGroup(h.cmd)
	if err := h.cmd.Run(); !errors.Is(err, exec.ErrWaitDelay) {
		h.failure = err
	}
	return h.stdout.text.Bytes(), h.failure
}

// complaint returns a failed helper's output for the log. It omits stdout if the helper exited with 0, because stdout may hold a secret.
func (h *helper) complaint() string {
	text := h.stderr.text.String()
	if h.failure != nil && !h.stdout.full {
		text += h.stdout.text.String()
	}
	return display.Ends(strings.TrimSpace(text), 1024)
}

// capped is a buffer with a size limit. The limit is far above what any real helper prints.
type capped struct {
	text bytes.Buffer
	full bool
}

// Write implements io.Writer.
func (c *capped) Write(p []byte) (int, error) {
	if c.full = c.text.Len()+len(p) > 256<<10; c.full {
		return 0, bytes.ErrTooLarge
	}
	return c.text.Write(p)
}
