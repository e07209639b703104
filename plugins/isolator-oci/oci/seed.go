//go:build linux

package oci

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/plugins/internal/fill"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// seed is a folder in the sandbox that provides a volume's initial content.
type seed struct {
	Folder isolator.Mount
	IsFile bool // the folder has one file, and only that file is mounted in the container
	Syncs  bool // see fill.User
}

// noteSeed records where a volume's initial content (its seed) comes from, if it has any, and returns the mount to use for the volume.
// The mount listed just before the volume is the seed if its source is in the sandbox and it has the same destination as the volume.
func (r *root) noteSeed(earlier []isolator.Mount, volume isolator.Mount, fills, syncs bool) isolator.Mount {
	last := len(earlier) - 1
	if last < 0 || earlier[last].Destination != volume.Destination || !strings.HasPrefix(earlier[last].Source, r.Sandbox+"/") {
		return volume
	}
	from := earlier[last]
	if !isFile(from.Source) {
		r.Seeds[volume.Destination] = seed{Folder: from, Syncs: syncs}
		return volume
	}
	volume.Source = filepath.Join(volume.Source, filepath.Base(from.Source))
	if !fills && !isFile(volume.Source) { // another container has yet to fill the volume, so mount the seed file instead
		return from
	}
	from.Source = filepath.Dir(from.Source)
	r.Seeds[volume.Destination] = seed{Folder: from, IsFile: true, Syncs: syncs}
	return volume
}

func isFile(path string) bool {
	info, err := plainfile.Lstat(path)
	return err == nil && info.Mode().IsRegular()
}

func (r *root) fillFromSeed(volume int, s seed, user fill.User) error {
	folder, err := r.open(s.Folder)
	if err != nil {
		return err
	}
	defer unix.Close(folder) //nolint:errcheck // the descriptor is only a handle, so a Close error is harmless
	user.Syncs, user.Order = s.Syncs, r.Order
	if user.IsRoot {
		user.UID, user.GID = r.ownerAt(s.Folder.Destination)
	}
	fillFrom := fill.Seed
	if s.IsFile {
		fillFrom = fill.SeedFile
	}
	err = fillFrom(volume, folder, user)
	notice, isNotice := errors.AsType[fill.Notice](err)
	if !isNotice {
		return err
	}
	stderr, err := plainfile.OpenOwn(filepath.Join(r.Sandbox, "stderr"), os.O_WRONLY|os.O_APPEND)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stderr, "%s: %v\n", s.Folder.Destination, notice) // the task can run without the notice
	return stderr.Close()
}
