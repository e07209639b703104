package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/pull"
)

// unprivileged is the user ID that root switches to before it talks to a registry. Distributions don't assign this ID.
// It isn't the user "nobody", because a task that runs as that user could kill the download.
const unprivileged = 65533

// servePlugin runs one artifact.Job, and returns the exit status.
func servePlugin() int {
	err := workOnPlugin(context.Background())
	switch {
	case err == nil:
		return 0
	case errors.Is(err, artifact.ErrNotFound):
		return artifact.ExitNotFound
	case errors.Is(err, artifact.ErrExists):
		return artifact.ExitExists
	}
	// The error messages are written for agents. Masters and CLI commands also run this code, so remove the agent-specific words.
	general := strings.NewReplacer("on the agent, ", "", " on the agent", "", "the agent's ", "", "(images.", "(", " images.", " ")
	fmt.Fprintln(os.Stderr, shortened(general.Replace(err.Error())))
	return 1
}

func workOnPlugin(ctx context.Context) error {
	var j artifact.Job
	if err := json.NewDecoder(os.Stdin).Decode(&j); err != nil {
		return fmt.Errorf("read the job: %w", err)
	}
	go endWithAgent()
	r := j.Registry
	job := image.Job{Name: j.Repository + ":" + strings.ReplaceAll(j.Version, "+", "_"), Sources: image.Sources{ // tags can't contain "+"
		Mirrors: r.Mirrors, Insecure: r.Insecure, CertsDir: r.CertsDir, Redirects: r.Redirects, Attempts: r.Attempts,
		DockerConfig: r.DockerConfig, StallTimeout: time.Minute,
	}}
	job.Logins = image.Logins(ctx, job, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	files, err := readFiles(j.Push)
	if err != nil {
		return err
	}
	if j.Push != "" {
		job.Sources.StallTimeout = time.Hour // a registry sends nothing during a push, which would look like a stall
	}
	tag, err := pull.OpenArtifact(ctx, job)
	if err == nil && os.Geteuid() == 0 {
		err = become(&fetcher.Owner{UID: unprivileged, GID: unprivileged})
	}
	if err != nil {
		return err
	}
	if j.Push != "" {
		if err = tag.Push(ctx, "application/vnd.mezzo.plugin.config.v1+json", files); errors.Is(err, fs.ErrExist) {
			return artifact.ErrExists
		}
	} else if err = tag.Read(ctx, j.Read, os.Stdout); errors.Is(err, fs.ErrNotExist) {
		return artifact.ErrNotFound
	}
	return err
}

func readFiles(dir string) (map[string][]byte, error) {
	files := map[string][]byte{}
	if dir == "" {
		return files, nil
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if files[e.Name()], err = os.ReadFile(filepath.Join(dir, e.Name())); err != nil {
			break
		}
	}
	return files, err
}
