package artifact

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
)

// Source says where to get the plugin for a plugin block, and which name, signing keys and version the operator expects.
type Source struct {
	Place
	// Kind and Name are the two labels of the plugin block in the configuration file.
	Kind, Name string
	// Keys are the trusted public keys.
	Keys []string
	// Version is the block's version. Pins has the lock file's checksums for that version, keyed by platform. Pins may be nil.
	Version string
	Pins    map[string]string
	// SignatureOnly is set if the version comes from the cluster's file. It has no pins, since a master can't write its lock file.
	SignatureOnly bool
	// Caches are additional, read-only caches to look in.
	Caches []string
}

// Program is a verified program for this machine.
type Program struct{ Path, SHA256 string }

// Statement returns the vendor's signed statement for a version, after verifying it. For a pinned version, it looks in s.Caches
// first, so that a Mezzo upgrade can rewrite the lock file even while the registry is down.
func (s *Source) Statement(ctx context.Context, version string) (*Statement, error) {
	if version == s.Version && (s.Pins != nil || s.SignatureOnly) {
		for _, dir := range s.Caches {
			if _, st, err := s.verified(ctx, s.in(dir), version); err == nil {
				return st, nil
			}
		}
	}
	_, st, err := s.verified(ctx, s.Place, version)
	return st, s.about(version, err)
}

// Get returns the program of a version. It prefers a cached copy, which must pass the same checks as a download.
func (s *Source) Get(ctx context.Context, cache, version string) (Program, error) {
	for _, dir := range append([]string{cache}, s.Caches...) {
		if program, err := s.cached(ctx, s.in(dir), version); err == nil {
			return program, nil
		}
	}
	program, err := s.download(ctx, s.in(cache), version)
	return program, s.about(version, err)
}

// Prune removes the plugin's versions from a cache, except s.Version and the versions in keep.
func (s *Source) Prune(cache string, keep ...string) error {
	dir := s.in(cache).Address
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Name() != s.Version && !slices.Contains(keep, e.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

func (s *Source) in(cache string) Place {
	return Place{Address: filepath.Join(cache, s.Kind+"-"+s.Name), folder: true}
}

func (s *Source) verified(ctx context.Context, from Place, version string) (signed, *Statement, error) {
	files, err := from.statement(ctx, version)
	if err == nil {
		err = files.verify(s.Keys)
	}
	if err != nil {
		return files, nil, err
	}
	st, err := files.parse(version)
	if err != nil {
		return files, nil, err
	}
	// The plugin's name may match either the block's name or the last element of the source, because several blocks can share a plugin.
	last := path.Base(filepath.ToSlash(s.Address))
	if !slices.Contains(st.Kinds, s.Kind) || !slices.Contains([]string{s.Kind + "-" + s.Name, s.Kind + "-" + last, last}, s.Kind+"-"+st.Name) {
		return files, nil, fmt.Errorf("it's another plugin: %q, of the kinds %q; the block's name or the last part of its source must be that name", st.Name, st.Kinds)
	}
	if version == s.Version && s.Pins != nil && !maps.Equal(s.Pins, st.Platforms) {
		return files, nil, errors.New("the tag has moved: its programs aren't those in the lock file; " +
			"if you trust the change, remove the plugin from the lock file and run `mezzo plugin lock FILE`")
	}
	return files, st, nil
}

// Machine is the platform that this process runs on.
const Machine = runtime.GOOS + "/" + runtime.GOARCH

func (s *Source) cached(ctx context.Context, cache Place, version string) (Program, error) {
	_, st, err := s.verified(ctx, cache, version)
	if err != nil {
		return Program{}, err
	}
	platform, err := st.Choose(Machine)
	if err != nil {
		return Program{}, err
	}
	return cache.program(st, platform), cache.readProgram(ctx, st, platform, io.Discard)
}

func (s *Source) download(ctx context.Context, cache Place, version string) (Program, error) {
	files, st, err := s.verified(ctx, s.Place, version)
	if err != nil {
		return Program{}, err
	}
	platform, err := st.Choose(Machine)
	if err != nil {
		return Program{}, err
	}
	return cache.program(st, platform), cache.store(files, st, []string{platform}, func(platform string, w io.Writer) error {
		return s.readProgram(ctx, st, platform, w)
	})
}
