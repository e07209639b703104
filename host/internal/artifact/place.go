package artifact

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// These constants limit how much a registry can make a daemon keep in memory or write to disk.
const (
	maxStatement = 4 << 20
	maxProgram   = 2 << 30
)

// ErrNotFound means that a Place doesn't have the requested version.
var ErrNotFound = errors.New("there is no such version")

// Place stores the versions of one plugin. It's a folder, or a repository in a registry.
type Place struct {
	Address  string
	Registry Registry
	folder   bool
}

// ParsePlace parses a repository such as registry.example.com/acme/hook-site, or the path of a folder. A relative path must begin with a dot.
func ParsePlace(address string) (Place, error) {
	if filepath.IsAbs(address) || strings.HasPrefix(address, ".") {
		absolute, err := filepath.Abs(address)
		return Place{Address: absolute, folder: true}, err
	}
	host, repository, _ := strings.Cut(address, "/")
	valid := strings.ContainsAny(host, ".:") || host == "localhost"
	for part := range strings.SplitSeq(repository, "/") {
		valid = valid && part != "" && part[0] != '.' && strings.Trim(part, "abcdefghijklmnopqrstuvwxyz0123456789._-") == ""
	}
	if !valid {
		return Place{}, fmt.Errorf(`%q is neither a repository such as "registry.example.com/acme/hook-site", without a scheme or a tag, `+
			`nor a folder such as "/srv/plugins/hook-site" or "./hook-site"`, address)
	}
	return Place{Address: address}, nil
}

func (p Place) about(version string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s:%.140s: %w", p.Address, version, err)
}

func (p Place) read(ctx context.Context, version, name string, w io.Writer, limit int64) error {
	if err := CheckVersion(version); err != nil {
		return err
	}
	receive := func(r io.Reader) error {
		n, err := io.Copy(w, io.LimitReader(r, limit+1))
		if n > limit {
			return fmt.Errorf("%s has more than %d MiB", name, limit>>20)
		}
		return err
	}
	if !p.folder {
		return Job{Repository: p.Address, Version: version, Read: name, Registry: p.Registry}.run(ctx, receive)
	}
	f, err := os.Open(filepath.Join(p.Address, version, name)) //nolint:gosec // the version is checked above
	if errors.Is(err, fs.ErrNotExist) && name == StatementFile {
		return ErrNotFound
	}
	if err != nil {
		return err
	}
	return errors.Join(receive(f), f.Close())
}

func (p Place) statement(ctx context.Context, version string) (signed, error) {
	var text, signature bytes.Buffer
	err := p.read(ctx, version, StatementFile, &text, maxStatement)
	if err == nil {
		err = p.read(ctx, version, SignatureFile, &signature, maxStatement)
	}
	return signed{text.Bytes(), signature.Bytes()}, err
}

// readProgram writes a platform's program to w. It checks the checksum only after writing, so discard the output on error.
func (p Place) readProgram(ctx context.Context, st *Statement, platform string, w io.Writer) error {
	hash := sha256.New()
	if err := p.read(ctx, st.Version, ProgramFile(platform), io.MultiWriter(w, hash), maxProgram); err != nil {
		return err
	}
	if sum := hex.EncodeToString(hash.Sum(nil)); sum != st.Platforms[platform] {
		return fmt.Errorf("the program for %s has the checksum %s, but the vendor has signed %s", platform, sum, st.Platforms[platform])
	}
	return nil
}

func (p Place) program(st *Statement, platform string) Program {
	return Program{Path: filepath.Join(p.Address, st.Version, ProgramFile(platform)), SHA256: st.Platforms[platform]}
}

// store writes a version into a folder. It writes the statement last, because a version exists only once its statement does.
func (p Place) store(files signed, st *Statement, platforms []string, program func(platform string, w io.Writer) error) error {
	dir := filepath.Join(p.Address, st.Version)
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // plugins run as other users
		return err
	}
	for _, platform := range platforms {
		if err := atomicfile.Stream(p.program(st, platform).Path, 0o755, func(w io.Writer) error { return program(platform, w) }); err != nil {
			_ = os.Remove(dir) // clean up; this does nothing unless the folder is empty
			return err
		}
	}
	save := func(name string, content []byte) error {
		return atomicfile.Stream(filepath.Join(dir, name), 0o644, func(w io.Writer) error {
			_, err := w.Write(content)
			return err
		})
	}
	if err := save(SignatureFile, files.signature); err != nil {
		return err
	}
	return save(StatementFile, files.text)
}
