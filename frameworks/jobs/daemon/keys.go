package daemon

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// EncryptionKeys reads encryption_key_file, if it's set, and checks that the keys can decrypt the store in data_dir.
func (c *Config) EncryptionKeys() (keys store.Keys, _ error) {
	if path := c.EncryptionKeyFile; path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read encryption_key_file: %w", err)
		}
		if isInside(path, c.DataDir) {
			return nil, fmt.Errorf("encryption_key_file is inside data_dir, so every copy of the data would have its key: move %s elsewhere", path)
		}
		if err := ownfolder.CheckSecret("encryption_key_file", path); err != nil {
			return nil, err
		}
		if keys, err = store.ParseKeys(string(text)); err != nil {
			return nil, fmt.Errorf("read encryption_key_file %s: %w", path, err)
		}
	}
	return keys, keys.Check(c.DataDir)
}

// isInside reports whether an existing file is in dir or below it, after resolving symlinks.
func isInside(path, dir string) bool {
	folder, err := os.Stat(dir)
	if err != nil {
		return false
	}
	path, _ = filepath.Abs(path) // errors are unlikely here, because the caller has just read the file
	path, _ = filepath.EvalSymlinks(path)
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(filepath.Dir(path)); err == nil && os.SameFile(info, folder) {
			return true
		}
	}
	return false
}
