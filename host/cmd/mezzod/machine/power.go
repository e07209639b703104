package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// syncFolders fsyncs a new machine's folders. The files are already synced, but a power loss could still drop a new
// folder. Running setup again wouldn't repair that, because setup writes the files only in the "preparing" state.
func (m *Machine) syncFolders() error {
	err := errors.Join(atomicfile.SyncDir(m.config), atomicfile.SyncDir(m.data))
	for _, dir := range m.dataDirs() {
		if exists(dir) {
			err = errors.Join(err, syncTree(dir))
		}
	}
	if err != nil {
		return fmt.Errorf("sync the machine's folders: %w", err)
	}
	for _, dir := range []string{m.config, m.data} {
		_ = atomicfile.SyncDir(filepath.Dir(dir)) // with --dir, the user may not be allowed to read the parent folder
	}
	return nil
}

// syncTree syncs a folder and its subfolders. It skips lost+found, and the folders of old data that setAside created.
func syncTree(dir string) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !e.IsDir():
			return err
		case name == "lost+found" || strings.HasPrefix(name, asideMark):
			return fs.SkipDir
		}
		return atomicfile.SyncDir(filepath.Join(dir, name))
	})
}

// replaceEmptyLocks rewrites plugin lock files that a power loss has emptied, which can happen because release 0.2.0 didn't
// sync them. It keeps any lock file that has content, because that file holds the checksums that the operator trusts.
func (m *Machine) replaceEmptyLocks(ctx context.Context, r *record) error {
	if r.State == preparing { // all files are about to be written
		return nil
	}
	for _, d := range r.Kind.daemons() {
		file := config.LockPath(m.configFile(d))
		text, err := os.ReadFile(file)
		if err != nil || len(bytes.Trim(text, "\x00")) > 0 { // some file systems keep the size, and fill the file with zeros
			continue
		}
		m.say("%s is empty, probably after a power loss. Writing it again.", file)
		if err := lockPlugins(ctx, m.configFile(d)); err != nil {
			return fmt.Errorf("lock the plugins of %s: %w", m.configFile(d), err)
		}
	}
	return nil
}
