package plugin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Cache returns the folder in dataDir (Options.DataDir) that caches the programs downloaded from plugins' sources.
func Cache(dataDir string) string { return filepath.Join(dataDir, ".programs") }

// fetch returns s with Binary and SHA256 set to the verified program for s.Version. It downloads the program unless it's cached.
// If s already has a Binary, fetch returns s unchanged. Starting a plugin calls fetch, so calling it beforehand is optional.
func (o Options) fetch(ctx context.Context, s Spec) (Spec, error) {
	switch {
	case s.Source == nil || s.Binary != "":
		return s, nil
	case o.DataDir == "":
		return s, errors.New("there is no folder for its program")
	case o.RequireChecksum && s.Version == s.Source.Version && s.Source.Pins == nil && !s.Source.SignatureOnly:
		return s, s.at("version", fmt.Errorf("version %s isn't in the lock file: run `mezzo plugin lock FILE`", s.Version))
	}
	if err := os.MkdirAll(o.DataDir, 0o711); err != nil { //nolint:gosec // plugins run as other users and must be able to enter it
		return s, err
	}
	program, err := s.Source.Get(ctx, Cache(o.DataDir), s.Version)
	if err != nil {
		return s, fmt.Errorf("fetch %w", err)
	}
	s.Binary, s.SHA256 = program.Path, program.SHA256
	return s, nil
}

// Fetch downloads and verifies the programs of specs that have a source, so that starting them later needs no registry.
func (h *Host) Fetch(ctx context.Context, specs []Spec) error {
	for _, s := range specs {
		s, err := h.options.rolledOut(s)
		if err != nil {
			return err
		}
		if _, err := h.options.fetch(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// prune removes a plugin's cached programs, except the configured version and the versions in keep.
func (o Options) prune(s Spec, keep ...string) error {
	if s.Source == nil {
		return nil
	}
	return s.Source.Prune(Cache(o.DataDir), keep...)
}
