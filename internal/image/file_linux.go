package image

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
)

// ReadFile reads a regular file from an image, as a container would see it, without mounting the image. It fails if the
// file is larger than limit bytes. Call it only while a container holds the image, so that the image isn't evicted.
func (s *Store) ReadFile(i *Image, path string, limit int64) ([]byte, error) {
	view := &stack{found: map[string][]string{}}
	for _, digest := range slices.Backward(i.Layers) {
		view.layers = append(view.layers, filepath.Join(LayerFolder(s.config.Folder, digest), Content))
	}
	resolved, err := securejoin.SecureJoinVFS("/", path, view)
	if err != nil {
		return nil, err
	}
	file, err := view.find(resolved)
	if err != nil {
		return nil, err
	}
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() || info.Size() > limit {
		return nil, fmt.Errorf("%s is not a file of at most %d KiB", path, limit>>10)
	}
	return os.ReadFile(file)
}

// stack looks up symlink-free paths in layers, by the rules of overlayfs. It's a [securejoin.VFS]. It caches results,
// as layers never change.
type stack struct {
	layers []string            // the layers' folders, topmost first
	found  map[string][]string // caches the results of the sources method, by path
}

// maxLookups limits how many paths a stack looks up while it follows symlinks.
const maxLookups = 100

// find returns the machine's path for a path in the image.
func (s *stack) find(path string) (string, error) {
	all := s.sources(filepath.Clean(path))
	switch {
	case len(s.found) > maxLookups:
		return "", &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
	case len(all) == 0:
		return "", &fs.PathError{Op: "open", Path: path, Err: unix.ENOENT}
	}
	return all[0], nil
}

// sources returns the layer entries that make up a path: one file, or the folders that are merged. It follows no symlinks.
func (s *stack) sources(path string) []string {
	if strings.Trim(path, "/") == "" {
		return s.layers
	}
	all, known := s.found[path]
	if known {
		return all
	}
	for _, parent := range s.sources(filepath.Dir(path)) {
		var st unix.Stat_t
		file := filepath.Join(parent, filepath.Base(path))
		if unix.Lstat(parent, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFDIR || unix.Lstat(file, &st) != nil {
			continue
		}
		folder, whiteout := st.Mode&unix.S_IFMT == unix.S_IFDIR, st.Mode&unix.S_IFMT == unix.S_IFCHR && st.Rdev == 0
		if folder || len(all) == 0 && !whiteout {
			all = append(all, file)
		}
		if !folder || isOpaque(file) {
			break
		}
	}
	s.found[path] = all
	return all
}

func isOpaque(folder string) bool {
	var value [1]byte
	n, err := unix.Lgetxattr(folder, "trusted.overlay.opaque", value[:])
	return err == nil && n == 1 && value[0] == 'y'
}

// Lstat describes a file of the image.
func (s *stack) Lstat(path string) (os.FileInfo, error) {
	file, err := s.find(path)
	if err != nil {
		return nil, err
	}
	return os.Lstat(file)
}

// Readlink returns the target of a symlink in the image.
func (s *stack) Readlink(path string) (string, error) {
	file, err := s.find(path)
	if err != nil {
		return "", err
	}
	return os.Readlink(file)
}
