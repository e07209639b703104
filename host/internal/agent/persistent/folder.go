// Package persistent keeps the folders of persistent volumes on an agent's disks. On Linux, their paths are the same as in Mesos,
// except on MOUNT disks.
//
// It imports internal/sys/trash and the SDK's plain types.
package persistent

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Folder is where a persistent volume's data is.
type Folder struct {
	// Disk is the root of the volume's disk. Path is below it, or the same for a MOUNT disk, where Store.Open chooses the folder.
	Disk string
	Path string
}

// FolderOf returns the folder of a valid persistent volume, or of a MOUNT disk.
func FolderOf(workDir string, r resource.Resource) Folder {
	disk := rootOf(workDir, r.Disk.Source)
	if r.DiskType() == resource.DiskMount {
		return Folder{Disk: disk, Path: disk}
	}
	role := strings.ReplaceAll(r.ReservationRole(), "/", " ") // no role has a space
	return Folder{Disk: disk, Path: filepath.Join(disk, "volumes", "roles", folderName(role), folderName(r.Disk.Persistence.ID))}
}

// folderName returns the folder for a role or an ID. Windows takes "data", "DATA" and "data." for the same file and "con" for a
// device, so there it escapes all that could make two volumes share a folder.
func folderName(name string) string {
	if runtime.GOOS != "windows" {
		return name
	}
	var out []byte
	for i, c := range []byte(name) {
		if strings.IndexByte("abcdefghijklmnopqrstuvwxyz0123456789-_", c) >= 0 && (i > 0 || filepath.IsLocal(name)) {
			out = append(out, c)
		} else {
			out = fmt.Appendf(out, "%%%02x", c)
		}
	}
	return string(out)
}

func rootOf(workDir string, s *resource.DiskSource) string {
	if s == nil {
		return filepath.Clean(workDir)
	}
	root := filepath.Clean(s.Root)
	if !filepath.IsAbs(root) {
		root = filepath.Join(workDir, root)
	}
	if s.ID == "" {
		return root
	}
	id := url.PathEscape(s.ID)
	if strings.Trim(id, ".") == "" {
		id = strings.ReplaceAll(id, ".", "%2E")
	}
	return filepath.Join(root, id, "target")
}

// CheckDisks returns an error if volumes can't be kept on the disks in an agent's configuration. It makes missing PATH disks.
func CheckDisks(workDir string, configured resource.Resources) error {
	roots := []Folder{{Disk: filepath.Clean(workDir)}}
	for r := range configured.All() {
		switch t := r.DiskType(); {
		case r.IsPersistentVolume() || r.Provider != "" || t == resource.DiskRaw || t == resource.DiskBlock:
			return fmt.Errorf("%s can't be configured: volumes are made by operations, and RAW and BLOCK disks by resource providers", r)
		case t == 0:
			continue
		}
		f := Folder{Disk: rootOf(workDir, r.Disk.Source)}
		_, err := os.Stat(f.Disk)
		if r.DiskType() == resource.DiskMount {
			f.Path = f.Disk
		} else {
			err = os.MkdirAll(f.Disk, 0o755)
		}
		if err != nil {
			return fmt.Errorf("find the root of %s: %w", r, err)
		}
		if i := slices.IndexFunc(roots, func(o Folder) bool { return f.holds(o) || o.holds(f) }); i >= 0 {
			return fmt.Errorf("%s overlaps with %s: a MOUNT disk needs a root of its own, because destroying its volume empties it", f.Disk, roots[i].Disk)
		}
		roots = append(roots, f)
	}
	return nil
}

// holds reports whether f is a whole disk that contains another disk.
func (f Folder) holds(o Folder) bool {
	below, err := filepath.Rel(f.Disk, o.Disk)
	return f.Whole() && err == nil && filepath.IsLocal(below)
}

// Whole reports whether the volume takes a whole disk.
func (f Folder) Whole() bool { return f.Path == f.Disk }

// create makes the folder if it's missing, but never its disk.
func (f Folder) create() error {
	if f.Whole() {
		return nil
	}
	if err := os.Mkdir(filepath.Join(f.Disk, "volumes"), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	err := os.Mkdir(f.Path, 0o755)
	for try := 0; errors.Is(err, fs.ErrNotExist) && try < 100; try++ { // a role's folder is deleted with its last volume
		_ = os.MkdirAll(filepath.Dir(f.Path), 0o755) // if it's still missing, Mkdir says so
		err = os.Mkdir(f.Path, 0o755)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// protect keeps the tasks of others out. If volumes are mounted, no task has to reach one by its path.
func (f Folder) protect(mounted bool) error {
	all := filepath.Join(f.Disk, "volumes")
	if mounted {
		return os.Chmod(all, 0o700) //nolint:gosec // a folder
	}
	info, err := os.Stat(f.Path)
	if err != nil {
		return err
	}
	return errors.Join(os.Chmod(f.Path, info.Mode()&^0o007), os.Chmod(all, 0o711)) //nolint:gosec // as above
}

// Delete deletes the volume's data. It follows no link that a task has left there.
func (f Folder) Delete() error {
	disk, err := filepath.EvalSymlinks(f.Disk)
	if err != nil {
		return err
	}
	if !f.Whole() {
		return trash.Remove(filepath.Join(f.Disk, "volumes", "roles"), f.Path)
	}
	// The root stays closed to others: a task of the earlier owner may still have it open.
	return trash.Empty(disk)
}
