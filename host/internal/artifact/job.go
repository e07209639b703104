package artifact

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Registry holds the settings for connecting to OCI registries. Its fields match those of an agent's images block.
type Registry struct {
	Mirrors      map[string]string
	Insecure     []string
	CertsDir     string
	Redirects    map[string][]string
	Attempts     int
	DockerConfig string
}

// Job is a request to `mezzo-fetch plugin`, which reads the request as JSON from standard input. mezzo-fetch exits when
// standard input closes, and writes errors to standard error.
type Job struct {
	Repository, Version string
	Registry            Registry
	// Read is the name of the file to download. mezzo-fetch writes the file to standard output.
	Read string
	// Push is the folder whose files are uploaded as the version. It's ignored if Read is set.
	Push string
}

// The exit statuses of mezzo-fetch for ErrNotFound and ErrExists.
const (
	ExitNotFound = 3
	ExitExists   = 4
)

func (j Job) run(ctx context.Context, receive func(io.Reader) error) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find mezzo-fetch: %w", err)
	}
	running, kill := context.WithCancel(ctx)
	defer kill()
	var complaint bytes.Buffer
	cmd := exec.CommandContext(running, filepath.Join(filepath.Dir(self), "mezzo-fetch"), "plugin") //nolint:gosec // our own program
	cmd.Stderr, cmd.WaitDelay = &complaint, time.Second
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err = errors.Join(inErr, outErr); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start mezzo-fetch: %w", err)
	}
	if err = json.NewEncoder(in).Encode(j); err == nil {
		err = receive(out)
	}
	if err != nil {
		kill()
	}
	switch exit := cmd.Wait(); {
	case err != nil || exit == nil:
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case cmd.ProcessState.ExitCode() == ExitNotFound:
		return ErrNotFound
	case cmd.ProcessState.ExitCode() == ExitExists:
		return ErrExists
	case complaint.Len() == 0:
		return fmt.Errorf("run mezzo-fetch: %w", exit)
	}
	return errors.New(strings.TrimSpace(complaint.String()))
}
