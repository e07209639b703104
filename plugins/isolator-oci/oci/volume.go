//go:build linux

package oci

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cyphar/filepath-securejoin/pathrs-lite"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/fill"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// addVolumes returns the mounts for the task's volumes. It also records in c.Root the setup that prepareVolumes must do later.
func (c *Container) addVolumes(r isolator.LaunchRequest) (mounts []isolator.Mount, err error) {
	c.Root.KeepOwners, c.Root.Order = r.Confinement.KeepOwners, fill.OrderIn(c.Command.Program.Env)
	c.Root.Seeds, c.Root.Owners = map[string]seed{}, map[string][]uint32{}
	for i, v := range r.Volumes {
		m := v.Mount
		var owner []uint32
		if owner, m.Options = jobproto.CutOwner(m.Options); owner != nil && c.Root.KeepOwners {
			c.Root.Owners[m.Destination] = owner
		}
		var syncs bool
		syncs, m.Options = jobproto.CutSync(m.Options)
		// Refuse a volume if a folder in it must be hidden. Only a mount that the kernel locks in place could hide the folder reliably.
		if m.Type == "bind" && slices.ContainsFunc(r.Confinement.HiddenInVolumes, func(hidden string) bool {
			return strings.HasPrefix(hidden, strings.TrimSuffix(m.Source, "/")+"/")
		}) {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "mount %s: with other runtimes, no volume can have the agent's own folders in it", m.Source)
		}
		if m.Type == isolator.SecretMount {
			folder, err := filepath.EvalSymlinks(c.Folder)
			if err != nil {
				return nil, err
			}
			m.Type, m.Source, m.Options = "bind", filepath.Join(folder, fmt.Sprint("secret", i), "file"), []string{"ro", "nosuid", "nodev"}
			c.Root.Secrets = append(c.Root.Secrets, isolator.TaskMount{Mount: m, Content: v.Content, Mode: cmp.Or(v.Mode, 0o400)})
		} else if m.Type == "bind" && len(r.Plan.RootFS) > 0 {
			if v.Fill {
				c.Root.Empty = append(c.Root.Empty, m)
			}
			if fill.IsHome(c.Command.Program.Env, m.Destination) {
				c.Root.Home = m.Destination
			}
			m = c.Root.noteSeed(mounts, m, v.Fill, syncs)
		}
		mounts = append(mounts, m)
	}
	return mounts, nil
}

// ownerAt returns the owner that the task chose for the volume at the given destination. The default is the command's user.
func (r *root) ownerAt(destination string) (uid, gid int) {
	if owner := r.Owners[destination]; owner != nil {
		return int(owner[0]), int(owner[1])
	}
	return int(r.UID), int(r.GID)
}

// prepareVolumes writes secrets, fills volumes and creates VOLUME folders. Call it after mounting the image, but before any other mounts.
func (r *root) prepareVolumes(at string) error {
	for _, s := range r.Secrets {
		if err := r.makeSecret(s); err != nil {
			return fmt.Errorf("make the secret at %s: %w", s.Mount.Destination, err)
		}
	}
	r.Secrets = nil
	for _, m := range r.Empty {
		if err := r.fill(at, m); err != nil {
			return fmt.Errorf("fill the empty volume at %s: %w", m.Destination, err)
		}
	}
	return r.addFolders(at)
}

// makeSecret writes a secret to a ramfs, which is never swapped out. The ramfs is mounted only in the holder process's mount namespace.
func (r *root) makeSecret(s isolator.TaskMount) error {
	path := s.Mount.Source
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := unix.Mount("secrets", filepath.Dir(path), "ramfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=700"); err != nil {
		return err
	}
	uid, gid := r.ownerAt(s.Mount.Destination)
	return errors.Join(os.WriteFile(path, s.Content, 0o400), os.Chown(path, uid, gid), unix.Chmod(path, s.Mode&0o777))
}

func (r *root) fill(at string, m isolator.Mount) error {
	volume, err := r.open(m)
	if err != nil {
		return err
	}
	defer unix.Close(volume) //nolint:errcheck // the descriptor is only a handle, so a Close error is harmless
	user := fill.User{UID: int(r.UID), GID: int(r.GID), IsRoot: r.UID == 0, Trusted: r.KeepOwners}
	if seed, found := r.Seeds[m.Destination]; found {
		return r.fillFromSeed(volume, seed, user)
	}
	if m.Destination == r.Home {
		return r.fillHome(at, volume, user)
	}
	folder := -1
	if found, err := pathrs.OpenInRoot(at, m.Destination); err == nil {
		defer found.Close() //nolint:errcheck // as above
		if path, _ := os.Readlink(descriptorPath(found)); path != at {
			folder = int(found.Fd())
		}
	}
	return fill.Volume(volume, folder, user)
}

func (r *root) fillHome(at string, volume int, user fill.User) error {
	top, err1 := openTarget(at, "/", true)
	passwd, err2 := openTarget(at, "/etc/passwd", false)
	defer func() { _, _ = top.Close(), passwd.Close() }() // they only name the files
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	return fill.Home(volume, int(top.Fd()), int(passwd.Fd()), fill.Account{UID: r.UID, GID: r.GID, Home: r.Home}, user)
}

// addFolders creates the image's VOLUME folders. In a read-only root filesystem, it bind-mounts them so that they stay writable.
func (r *root) addFolders(at string) error {
	for _, path := range r.Folders {
		folder, err := openTarget(at, path, true)
		if err == nil && r.ReadOnly && path != "/" {
			var tree int
			if tree, err = copyTree(int(folder.Fd()), "", nil); err == nil {
				err = attach(tree, at, path, openTarget)
			}
		}
		if _ = folder.Close(); err != nil { // nothing was written, so Close can't lose data
			return fmt.Errorf("make the image's VOLUME %s: %w", path, err)
		}
	}
	return nil
}

// open clones the source of a bind mount. If the source is in the container's sandbox or its parent's, open follows
// symlinks within that sandbox and creates any missing folders. Anywhere else, it refuses symlinks.
func (r *root) open(m isolator.Mount) (int, error) {
	below, inSandbox := strings.CutPrefix(m.Source, r.Sandbox+"/")
	if p := r.Parent; !inSandbox && p.Sandbox != "" && strings.HasPrefix(m.Source, p.Sandbox+"/") {
		return (&root{Sandbox: p.Sandbox, UID: p.UID, GID: p.GID}).open(m)
	}
	if !inSandbox {
		how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
		source, err := unix.Openat2(unix.AT_FDCWD, m.Source, &how)
		if err != nil {
			return -1, err
		}
		defer unix.Close(source) //nolint:errcheck // an O_PATH handle, so a Close error is harmless
		return copyTree(source, "", m.Options)
	}
	source, err := pathrs.OpenInRoot(r.Sandbox, below)
	if errors.Is(err, os.ErrNotExist) {
		source, err = r.makeInSandbox(below)
	}
	if err != nil {
		return -1, err
	}
	defer source.Close() //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	return copyTree(int(source.Fd()), "", m.Options)
}

// makeInSandbox creates any missing folders of a path in the sandbox, owned by the sandbox's user.
func (r *root) makeInSandbox(path string) (*os.File, error) {
	top, err := os.OpenFile(r.Sandbox, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	for i := 1; i <= len(path); i++ {
		if i < len(path) && path[i] != '/' {
			continue
		}
		made, err := pathrs.OpenatInRoot(top, path[:i])
		if errors.Is(err, os.ErrNotExist) {
			if made, err = pathrs.MkdirAllHandle(top, path[:i], 0o755); err == nil {
				err = unix.Fchownat(int(made.Fd()), "", int(r.UID), int(r.GID), unix.AT_EMPTY_PATH)
			}
		}
		if err != nil {
			return nil, err
		}
		if i == len(path) {
			return made, nil
		}
		_ = made.Close() // nothing was written, so Close can't lose data
	}
	return nil, os.ErrInvalid
}
