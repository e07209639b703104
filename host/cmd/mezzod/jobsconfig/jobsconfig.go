// Package jobsconfig lets `mezzo config` and `mezzo doctor` accept the job scheduler's configuration file. The host doesn't
// import the scheduler, so this package runs mezzo-jobs to check the file. Only the command line imports this package.
package jobsconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Is reports whether a file configures the job scheduler, judging by a .json name, team blocks or a top-level data_dir.
func Is(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // reading a pipe here would leave nothing for the caller
		return false
	}
	if strings.EqualFold(filepath.Ext(path), ".json") {
		return true
	}
	source, _ := os.ReadFile(path) // a read error is reported later, when the file is loaded
	body, problems := hclfile.Parse(path, source)
	if problems.HasErrors() {
		return false
	}
	has := func(kind string) bool {
		return slices.ContainsFunc(body.Blocks, func(b *hclsyntax.Block) bool { return b.Type == kind })
	}
	return !has("master") && !has("agent") && (has("team") || body.Attributes["data_dir"] != nil)
}

// Report is what the scheduler says about its configuration.
type Report struct {
	Invalid  string             `json:"invalid"`
	Settings []config.Effective `json:"settings"`
	Warnings []string           `json:"warnings"`
	Unusable []string           `json:"unusable"`
	Version  string             `json:"version"`
	Format   int                `json:"format"`
}

// Err returns an error if the configuration names files that are unusable on this machine. The error lists them.
func (r Report) Err() error {
	if len(r.Unusable) == 0 {
		return nil
	}
	return errors.New(strings.Join(r.Unusable, "\n"))
}

// Inspect runs mezzo-jobs to check a configuration file, and fails if the file is invalid. The scheduler inherits the
// --var values through the environment.
func Inspect(ctx context.Context, path string) (r Report, _ error) {
	self, err := os.Executable()
	if err != nil {
		return r, fmt.Errorf("find mezzo-jobs: %w", err)
	}
	cmd := exec.CommandContext(ctx, config.Program(filepath.Dir(self), "mezzo-jobs"), "job", "scheduler", "inspect", "--", path)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil {
		return r, fmt.Errorf("ask mezzo-jobs about %s, which is for the job scheduler: %w", path, err)
	}
	if r.Invalid != "" {
		return r, errors.New(r.Invalid)
	}
	for i, setting := range r.Settings {
		r.Settings[i] = setting.Masked()
	}
	return r, nil
}
