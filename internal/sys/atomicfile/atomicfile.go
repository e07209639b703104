// Package atomicfile writes files so that a crash leaves either the old or the new content. It imports only the standard library.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Write replaces a file, and returns once the data and the rename are on disk. The file gets exactly the given mode, regardless
// of the umask. The temporary file has a predictable name, PATH.new, so use a folder that other users can't write to.
func Write(path string, data []byte, mode fs.FileMode) error {
	if err := replace(path, path+".new", mode, data); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteUnsynced is like Write with mode 0600, but doesn't wait for the disk. The file survives a process crash, but may
// be empty after a power loss. It's for hot paths whose files don't matter after a reboot.
func WriteUnsynced(path string, data []byte) error {
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// Replace is like Write with mode 0600, but the caller names the temporary file. The rename is on disk only after SyncDir.
func Replace(path, temp string, data []byte) error { return replace(path, temp, 0o600, data) }

func replace(path, temp string, mode fs.FileMode, data []byte) error {
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return finish(f, path, mode, writerOf(data))
}

// SaveBackup is like Stream with mode 0600, for data that is already in memory.
func SaveBackup(path string, data []byte) error { return Stream(path, 0o600, writerOf(data)) }

// Stream replaces a file with the write function's output. If that function fails, the file is unchanged. The temporary
// file has a unique name, so the folder can be shared. The rename is on disk only after SyncDir.
func Stream(path string, mode fs.FileMode, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".partial-")
	if err != nil {
		return err
	}
	return finish(f, path, mode, write)
}

// StreamThrough is like Stream with mode 0600, but the caller creates the temporary file, next to path. StreamThrough closes that file.
func StreamThrough(temp *os.File, path string, write func(io.Writer) error) error {
	return finish(temp, path, 0o600, write)
}

func writerOf(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

// finish writes the temporary file f, which must have mode 0600, and renames it to path. After an error, it removes f.
func finish(f *os.File, path string, mode fs.FileMode, write func(io.Writer) error) error {
	err := write(f)
	if err == nil && mode != 0o600 { // skip a needless chmod, because a backup may go to a file system that has no modes
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // best effort; err is the error to report
	}
	return err
}

// SyncDir flushes a folder's entries to disk. It does nothing on Windows, or on file systems that can't sync a folder.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, dir.Close())
}
