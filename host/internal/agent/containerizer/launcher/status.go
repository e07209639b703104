package launcher

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// killedStatus is the raw wait status of a process that SIGKILL ended.
const killedStatus = int(syscall.SIGKILL)

// statusFile returns the path of the file to which a container's mezzo-init writes the exit status.
func (l *Launcher) statusFile(id string) string { return filepath.Join(l.folder, id) }

// makeStatus makes a status file and reserves space for everything that mezzo-init will write. It makes the runtime
// folder again if somebody removed it: the folder is where systems clean up temporary files.
func makeStatus(name string) (*os.File, error) {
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

func removeStatus(name string) error {
	if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the status file: %w", err)
	}
	return nil
}

// readStatus reads a status file, and reports whether it exists.
func readStatus(name string) (s initproto.Status, exists bool) {
	b, err := os.ReadFile(name)
	if err != nil {
		return initproto.Status{}, !errors.Is(err, os.ErrNotExist)
	}
	return initproto.ParseStatus(b), true
}

// controlFolder returns the folder of all control sockets, which only the agent's user can enter.
func (l *Launcher) controlFolder() string { return l.folder + ".control" }

// controlName returns the name of a container's control socket. It's short because the paths of sockets must be.
func controlName(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:8])
}

// appendStatus adds records to a status file, if that exists.
func appendStatus(name string, records []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(records)
	return errors.Join(err, f.Close())
}
