//go:build !linux

package process

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// keep copies the file, because these systems can execute a program only by its path, not by a file descriptor.
func (b *Binary) keep(dir string) (path string, release func(), err error) {
	f, err := os.CreateTemp(dir, "*-"+filepath.Base(b.Path))
	if err != nil {
		return "", nil, err
	}
	release = func() { _ = os.Remove(f.Name()) }
	_, err = io.Copy(f, io.NewSectionReader(b.file, 0, b.size))
	if err = errors.Join(err, f.Close(), os.Chmod(f.Name(), 0o755)); err != nil {
		release()
		return "", nil, err
	}
	return f.Name(), release, nil
}
