package initclient

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// MakeStatus creates a status file and reserves space for everything that mezzo-init will write. It re-creates the
// runtime folder if that is missing, because the system may have cleaned it up along with other temporary files.
func MakeStatus(name string) (*os.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL | os.O_APPEND
	f, err := os.OpenFile(name, flags, 0o600)
	if errors.Is(err, os.ErrNotExist) {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return nil, fmt.Errorf("make the runtime folder: %w", err)
		}
		f, err = os.OpenFile(name, flags, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("make the status file: %w", err)
	}
	if err := reserve(f, initproto.StatusLen); err != nil {
		return nil, fmt.Errorf("make the status file %s: %w", name, errors.Join(err, f.Close(), os.Remove(name)))
	}
	return f, nil
}

// RemoveStatus removes a status file. It succeeds if there is none.
func RemoveStatus(name string) error {
	if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the status file: %w", err)
	}
	return nil
}

// ReadStatus reads a status file, and reports whether it exists.
func ReadStatus(name string) (s initproto.Status, exists bool) {
	b, err := os.ReadFile(name)
	if err != nil {
		return initproto.Status{}, !errors.Is(err, os.ErrNotExist)
	}
	return initproto.ParseStatus(b), true
}

// ShortName returns a name for a container's control socket or job object. It hashes the ID, because socket paths must be short.
func ShortName(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:8])
}

// AppendStatus adds a record to an existing status file.
func AppendStatus(name string, kind initproto.Kind) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(initproto.AppendRecord(nil, kind, 0))
	return errors.Join(err, f.Close())
}

// Orphans returns the containers that have a status file in a folder, but aren't in the request.
func Orphans(folder string, r isolator.RecoverRequest) (unknown []isolator.Container, _ error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("look for containers without a checkpoint: %w", err)
	}
	known := map[string]bool{}
	for _, c := range r.Containers {
		known[c.ID] = true
	}
	for _, e := range entries {
		if !known[e.Name()] {
			unknown = append(unknown, isolator.Container{ID: e.Name(), Instance: r.Instance})
		}
	}
	return unknown, nil
}
