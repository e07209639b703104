package artifact

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"aead.dev/minisign"
)

// ErrExists means that a place already has the version, with different content.
var ErrExists = errors.New("this version exists with other content or another signature; publish a new version")

// Publish adds the programs' checksums to st, signs st, and stores the version. programs is keyed by platform.
func (p Place) Publish(ctx context.Context, key minisign.PrivateKey, st *Statement, programs map[string][]byte) error {
	st.Format, st.Platforms = Format, map[string]string{}
	for platform, content := range programs {
		sum := sha256.Sum256(content)
		st.Platforms[platform] = hex.EncodeToString(sum[:])
	}
	if err := errors.Join(CheckVersion(st.Version), CheckPlatforms(st.Platforms)); err != nil {
		return err
	}
	text, err := json.MarshalIndent(st, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the statement: %w", err)
	}
	text = append(text, '\n')
	hashed := minisign.NewReader(bytes.NewReader(text)) // sign a hash, because minisign treats unhashed signatures as legacy
	if _, err := io.Copy(io.Discard, hashed); err != nil {
		return err
	}
	// The signature's comments have no timestamp, so publishing the same version again changes nothing.
	signature := hashed.SignWithComments(key, fmt.Sprintf("Mezzo plugin %q %s", st.Name, st.Version), "signature from mezzo plugin publish")
	return p.about(st.Version, p.put(ctx, signed{text, signature}, st, func(platform string, w io.Writer) error {
		_, err := w.Write(programs[platform])
		return err
	}))
}

// Copy copies a version with all its platforms, and verifies each program's checksum. It leaves verifying the signature to the daemons.
func (p Place) Copy(ctx context.Context, version string, to Place) (*Statement, error) {
	files, err := p.statement(ctx, version)
	if err != nil {
		return nil, p.about(version, err)
	}
	st, err := files.parse(version)
	if err != nil {
		return nil, p.about(version, err)
	}
	return st, to.about(version, to.put(ctx, files, st, func(platform string, w io.Writer) error {
		return p.about(version, p.readProgram(ctx, st, platform, w))
	}))
}

// put stores a version. It returns ErrExists if the place already has that version with different content.
func (p Place) put(ctx context.Context, files signed, st *Statement, program func(platform string, w io.Writer) error) error {
	platforms := slices.Sorted(maps.Keys(st.Platforms))
	if p.folder {
		switch old, err := p.statement(ctx, st.Version); {
		case errors.Is(err, ErrNotFound):
		case err != nil:
			return err
		case !bytes.Equal(old.text, files.text) || !bytes.Equal(old.signature, files.signature):
			return ErrExists
		}
		return p.store(files, st, platforms, program)
	}
	dir, err := os.MkdirTemp("", "mezzo-publish-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := (Place{Address: dir, folder: true}).store(files, st, platforms, program); err != nil {
		return err
	}
	job := Job{Repository: p.Address, Version: st.Version, Push: filepath.Join(dir, st.Version), Registry: p.Registry}
	return job.run(ctx, func(io.Reader) error { return nil })
}
