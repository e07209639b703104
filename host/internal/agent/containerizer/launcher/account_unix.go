//go:build unix

package launcher

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

// giveSandbox chowns everything in a sandbox to another user. Call it before any process runs there, while the sandbox
// holds only what the former owner fetched. If open is set, all users may add files.
func giveSandbox(sandbox string, from, to fetcher.Owner, open bool) error {
	if open {
		if err := os.Chmod(sandbox, os.ModeSticky|os.ModePerm); err != nil {
			return err
		}
	}
	if from.UID == to.UID && from.GID == to.GID {
		return nil
	}
	return inFolder(sandbox, func(in *os.Root) error { return chownAll(in, int(to.UID), int(to.GID)) })
}

// chownAll chowns a tree without following symlinks. Unlike fs.WalkDir, it accepts names that aren't UTF-8.
func chownAll(in *os.Root, uid, gid int) error {
	entries, err := fs.ReadDir(in.FS(), ".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			var below *os.Root
			if below, err = in.OpenRoot(e.Name()); err == nil {
				err = chownAll(below, uid, gid)
				_ = below.Close()
			}
		} else {
			err = in.Lchown(e.Name(), uid, gid)
		}
		if err != nil {
			return err
		}
	}
	return in.Lchown(".", uid, gid)
}

// onlyRootReaches reports whether a path lies below a folder that only root can enter.
func onlyRootReaches(path string) bool {
	real, err := filepath.EvalSymlinks(path)
	return err == nil && anyAbove(real, func(s *unix.Stat_t) bool { return s.Uid == 0 && s.Mode&0o011 == 0 })
}

func anyAbove(path string, matches func(*unix.Stat_t) bool) bool {
	for path != filepath.Dir(path) {
		var s unix.Stat_t
		if path = filepath.Dir(path); unix.Stat(path, &s) == nil && matches(&s) {
			return true
		}
	}
	return false
}

// homePatience is how long a launch waits for the file system that holds a user's home.
const homePatience = 5 * time.Second

// machineHome returns a user's home folder on the machine, or "" if the user can't write to it. A nil owner means the agent's user.
func (l *Launcher) machineHome(ctx context.Context, c *container, owner *fetcher.Owner) string {
	uid := os.Geteuid()
	if owner != nil {
		uid = int(owner.UID)
	}
	u, err := nss.LookupID(ctx, strconv.Itoa(uid))
	if err != nil || !filepath.IsAbs(u.HomeDir) {
		return ""
	}
	ctx, stop := context.WithTimeout(ctx, homePatience)
	defer stop()
	closed := func(s *unix.Stat_t) bool { return uid != 0 && int(s.Uid) != uid && s.Mode&0o001 == 0 }
	err = l.look(ctx, c, func() error {
		var s unix.Stat_t
		if unix.Stat(u.HomeDir+"/.", &s) != nil || int(s.Uid) != uid || s.Mode&0o700 != 0o700 || anyAbove(u.HomeDir, closed) ||
			unix.Access(u.HomeDir, unix.W_OK) == unix.EROFS { //nolint:errorlint // it isn't wrapped
			return fs.ErrPermission
		}
		return nil
	})
	if err != nil {
		return ""
	}
	return u.HomeDir
}
