// Package bundles reads signed OPA bundles from a server, a file or a folder, and verifies them.
//
// It may import OPA and the SDK.
package bundles

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/open-policy-agent/opa/v1/bundle"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Config is the bundle {} block.
type Config struct {
	remote.Config

	Path          string        `config:"path" doc:"A .tar.gz file, or a folder with its content. Set this or url."`
	PublicKeyFile string        `config:"public_key_file,required" doc:"PEM file with the public key that bundles must be signed for."`
	Algorithm     string        `config:"algorithm" default:"RS256" enum:"RS256,RS384,RS512,PS256,PS384,PS512,ES256,ES384,ES512" doc:"The algorithm of the signature."`
	Scope         string        `config:"scope" doc:"The scope that the signature must name, as in OPA's signing.scope. By default, it must name none."`
	Interval      time.Duration `config:"interval" default:"30s" min:"100ms" doc:"How often to look for a new bundle. A server can answer If-None-Match with status 304."`
}

// Source is where bundles come from.
type Source struct {
	path   string
	server *remote.Server
	keys   *bundle.VerificationConfig
	kept   string // the file with the last good bundle
}

// Bundle is a bundle whose signature is valid.
type Bundle struct {
	bundle.Bundle
	// ETag is the server's name for this version. It may be empty.
	ETag    string
	archive []byte
}

// ErrUnchanged means that the server still has the same bundle.
var ErrUnchanged = errors.New("the bundle is unchanged")

// New returns a source that keeps a copy in dataDir. Its errors refer to the block bundle.
func New(c Config, dataDir string) (*Source, error) {
	if (c.URL == "") == (c.Path == "") {
		return nil, sdk.ConfigError(errors.New("set either url or path"), "bundle")
	}
	key, err := os.ReadFile(c.PublicKeyFile)
	if err != nil {
		return nil, sdk.ConfigError(err, "bundle", "public_key_file")
	}
	const id = "default" // with an ID, OPA refuses bundles without a signature
	s := &Source{
		path: c.Path, kept: filepath.Join(dataDir, fmt.Sprintf("bundle-%.8x.tar.gz", sha256.Sum256([]byte(c.URL+c.Path)))),
		keys: bundle.NewVerificationConfig(map[string]*bundle.KeyConfig{id: {Key: string(key), Algorithm: c.Algorithm}}, id, c.Scope, nil),
	}
	if c.URL != "" {
		s.server, err = remote.New(c.Config, "bundle")
	}
	return s, err
}

// Read returns the newest bundle, or ErrUnchanged if a server still has the one with etag.
func (s *Source) Read(ctx context.Context, etag string) (*Bundle, error) {
	if s.server == nil {
		return s.readPath(s.path)
	}
	header := http.Header{}
	if etag != "" {
		header.Set("If-None-Match", etag)
	}
	resp, err := s.server.Do(ctx, http.MethodGet, header, nil)
	if err != nil {
		return nil, fmt.Errorf("download bundle: %w", err)
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotModified && etag != "":
		return nil, ErrUnchanged
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("download bundle: status %d", resp.StatusCode)
	}
	b, err := s.unpack(resp.Body)
	if err == nil {
		b.ETag = resp.Header.Get("ETag")
	}
	return b, err
}

func (s *Source) readPath(path string) (*Bundle, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read bundle: %w", err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.IsDir() {
		return s.unpack(f)
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return nil, fmt.Errorf("read bundle: %w", err)
	}
	return s.verify(bundle.NewCustomReader(bundle.NewDirectoryLoader(path)), nil)
}

// unpack checks the size first, because OPA holds all files in memory before it looks at the signature.
func (s *Source) unpack(r io.Reader) (*Bundle, error) {
	var archive bytes.Buffer
	plain, err := gzip.NewReader(io.TeeReader(io.LimitReader(r, maxSize), &archive))
	if err != nil {
		return nil, fmt.Errorf("unpack bundle: %w", err)
	}
	if _, err := io.CopyN(io.Discard, plain, maxSize); err == nil {
		return nil, fmt.Errorf("unpack bundle: %w", errTooLarge)
	} else if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("unpack bundle: %w", err)
	}
	if err := checkFiles(archive.Bytes()); err != nil {
		return nil, fmt.Errorf("unpack bundle: %w", err)
	}
	return s.verify(bundle.NewReader(bytes.NewReader(archive.Bytes())), archive.Bytes())
}

func (s *Source) verify(r *bundle.Reader, archive []byte) (*Bundle, error) {
	r = r.WithLegacyManifestPlacement(func(string, ...any) {}) // release 0.2.0 accepts an archive whose files are all in a folder
	b, err := r.WithSizeLimitBytes(maxSize).WithBundleVerificationConfig(s.keys).Read()
	if err != nil && strings.Contains(err.Error(), "scope mismatch") { // OPA has no type for it
		return nil, fmt.Errorf("verify bundle: %w: the signature is for another scope, and the bundle block's scope is %q", err, s.keys.Scope)
	}
	if err != nil {
		return nil, fmt.Errorf("verify bundle: %w", err)
	}
	if b.Type() != bundle.SnapshotBundleType { // OPA doesn't verify the others
		return nil, fmt.Errorf("verify bundle: %w", errDelta)
	}
	return &Bundle{Bundle: b, archive: archive}, nil
}

// Keep saves a bundle for Kept, unless it's from a folder.
func (s *Source) Keep(b *Bundle) error {
	if b.archive == nil {
		return nil
	}
	return atomicfile.Write(s.kept, b.archive, 0o600)
}

// Kept returns the bundle that was saved last, after verifying it again.
func (s *Source) Kept() (*Bundle, error) { return s.readPath(s.kept) }
