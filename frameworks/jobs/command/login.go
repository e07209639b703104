package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func (i imageCommands) newLogin() *cobra.Command {
	var user string
	c := command("login REGISTRY", "Store the team's credentials for a registry",
		"mezzo image login ghcr.io --username alice <token.txt\nmezzo image login docker.io    # copies your login from Docker or Podman",
		func(ctx context.Context, args []string) error { return i.login(ctx, args[0], user) })
	c.Long = c.Short + `. Agents then pull all of the team's images
from that registry with them. Nobody can read them back, and no job restarts.`
	c.Flags().StringVarP(&user, "username", "u", "", "log in as this `user`, with the password or token from stdin")
	return c
}

func (i imageCommands) login(ctx context.Context, host, user string) error {
	registry, err := parseRegistry(host)
	if err != nil {
		return err
	}
	login := job.Login{Username: user}
	if user == "" {
		login, err = localLogin(ctx, registry)
	} else {
		login.Password, err = passwordFromStdin()
	}
	if err != nil {
		return err
	}
	value, _ := json.Marshal(login) // can't fail: a login has only strings
	secret := job.LoginSecret(endpoint.Canonical(host))
	if err := i.submit(ctx, job.Submission{Secrets: map[string][]byte{secret: value}}); err != nil {
		return err
	}
	warn("stored the team's login; to remove it, run `mezzo job secret delete %s`", secret)
	return nil
}

// parseRegistry parses a registry's host. It accepts only hosts that are valid at the start of an image name.
func parseRegistry(text string) (name.Registry, error) {
	host := endpoint.Canonical(text)
	image, err := name.NewRepository(host + "/app")
	switch {
	case err != nil || endpoint.Canonical(image.RegistryStr()) != host:
		return name.Registry{}, fmt.Errorf("%q isn't the host of a registry, such as ghcr.io or registry.example.com:5000", text)
	case host == job.ImageHost:
		return name.Registry{}, fmt.Errorf("the team's jobs need no login for %s", host)
	}
	return image.Registry, nil
}

// localLogin returns the user's own credentials, from the files and the credential helpers of Docker and Podman.
func localLogin(ctx context.Context, registry name.Registry) (job.Login, error) {
	var own *authn.AuthConfig
	found, err := authn.Resolve(ctx, authn.DefaultKeychain, registry)
	if err == nil {
		own, err = authn.Authorization(ctx, found)
	}
	if err != nil {
		return job.Login{}, fmt.Errorf("read your login for %s: %w", registry, err)
	}
	if own.Password+own.IdentityToken == "" {
		return job.Login{}, fmt.Errorf("you have no login for %s in Docker or Podman; use --username, with the password on stdin", registry)
	}
	return job.Login{Username: own.Username, Password: own.Password, IdentityToken: own.IdentityToken}, nil
}

func passwordFromStdin() (string, error) {
	if term.IsTerminal(os.Stdin.Fd()) {
		return "", errors.New("the password comes from a pipe or a file, as in: mezzo image login REGISTRY --username USER <FILE")
	}
	text, err := jobfile.ReadAtMost(textfile.NewReader(os.Stdin), job.MaxSize)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	password := strings.TrimRight(string(text), "\r\n")
	if password == "" {
		return "", errors.New("read the password: it's empty")
	}
	return password, nil
}
