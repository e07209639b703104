package persistent

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// A task can hand an open folder to a task that outlives the volume, and we can't revoke that. So a MOUNT disk keeps its data
// in a subfolder, which is deleted with the volume.
const ownFolder = "mezzo-volume"

// exposedNote returns the file that exists while the root of a MOUNT disk is its volume. It's outside the disk, because a task
// that has the root could put anything there, such as a folder in place of ownFolder.
func (s *Store) exposedNote(disk string) string {
	return filepath.Join(s.WorkDir, "volumes", "exposed", fmt.Sprintf("%x", sha256.Sum256([]byte(disk))))
}

// reclaim lets the next volume of an emptied MOUNT disk have a folder of its own. The root belongs to the agent again, so tasks that
// have kept it open can't enter it or change its mode.
func (s *Store) reclaim(disk string) error {
	if err := os.Remove(s.exposedNote(disk)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// openWhole returns the folder of the volume on a MOUNT disk. A disk that comes with files is used as it is, until that volume
// is destroyed.
func (s *Store) openWhole(disk string, mounted bool) (string, error) {
	root, err := filepath.EvalSymlinks(disk)
	if err != nil {
		return "", err
	}
	note := s.exposedNote(disk)
	if _, err := os.Lstat(note); !errors.Is(err, fs.ErrNotExist) {
		return root, err
	}
	own := filepath.Join(root, ownFolder)
	if !isFolder(own) {
		switch has, err := HasFiles(root); {
		case err != nil:
			return "", err
		case has && !isFolder(own): // another launch may have made it meanwhile
			s.Log.Info("MOUNT disk already has files; its root is the volume until that is destroyed", "disk", disk)
			return root, writeNote(note, disk)
		}
	}
	return own, makeOwn(root, own, mounted)
}

// makeOwn creates a volume's folder if it's missing, and keeps others from reaching or replacing it.
func makeOwn(root, own string, mounted bool) error {
	if os.Geteuid() == 0 {
		mode := fs.FileMode(0o711) // tasks follow a link to the folder
		if mounted {
			mode = 0o700
		}
		if err := errors.Join(os.Chown(root, 0, 0), os.Chmod(root, mode)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(own, 0o755); err != nil && !isFolder(own) {
		return err
	}
	return nil
}

func isFolder(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// HasFiles reports whether a folder has more in it than a new file system.
func HasFiles(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // only read
	names, err := f.Readdirnames(2)
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	return !slices.Equal(names, []string{"lost+found"}), err
}

// writeNote returns once the file is on disk.
func writeNote(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, text)
	return errors.Join(err, f.Sync(), f.Close())
}
