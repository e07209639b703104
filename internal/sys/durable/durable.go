// Package durable writes private files so that a crash leaves either the old content or the new one. It imports only the standard library.
package durable

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
)

// Replace writes data to the file temp, and renames that to path. The next call overwrites what a crash has left of temp, so use it only
// in a daemon's own folder. The new name is on disk only after SyncDir.
func Replace(path, temp string, data []byte) error {
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return finish(f, path, data)
}

// SaveBackup is like Replace, but for a folder that others may use too. Its temporary file gets a new name, and is removed after an error.
func SaveBackup(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".backup-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	return finish(f, path, data)
}

func finish(f *os.File, path string, data []byte) error {
	_, err := f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// SyncDir puts the names in a folder on disk. It does nothing on Windows, which can't sync a folder.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
