//go:build unix

package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// groupWritable lets a folder's group write to it, and passes the group on to new files.
const groupWritable = os.ModeSetgid | 0o070

// handOver gives volumes, but not what's in them, to the owner of a sandbox. If only the image knows that user, mezzo-init must
// be ready. A shared volume stays with its first user.
func (l *Launcher) handOver(sandbox string, all []attachment) error {
	for _, a := range all {
		var owner, now unix.Stat_t
		err := errors.Join(unix.Lstat(sandbox, &owner), unix.Lstat(a.Source, &now))
		if err == nil && !a.ReadOnly && os.Geteuid() == 0 && (!a.Shared || now.Uid == 0 && isUnused(a.Source)) {
			if a.Whole && now.Uid == 0 && owner.Uid != 0 { // the disk's earlier users may still have its root open
				err = os.Chmod(a.Source, 0o700) //nolint:gosec // a folder
			}
			err = errors.Join(err, os.Lchown(a.Source, int(owner.Uid), int(owner.Gid)))
		}
		if err == nil && a.Shared {
			err = l.giveToGroup(a.Source, ".")
		}
		if err != nil {
			return fmt.Errorf("give persistent volume %q to the task's user: %w", a.ID, err)
		}
	}
	return nil
}

// isUnused reports whether a folder has no more in it than a new file system.
func isUnused(path string) bool {
	has, err := persistent.HasFiles(path)
	return err == nil && !has
}

// shareWithGroup lets a nested container write to the folders that it shares with its parent, whatever its user.
func (l *Launcher) shareWithGroup(c *container, plan *merged) error {
	for _, v := range c.spec.LocalVolumes {
		if !v.InParent || v.ReadOnly {
			continue
		}
		top, path := plan.parent.Sandbox, v.SandboxPath
		if i := slices.IndexFunc(plan.inherited, func(a attachment) bool { return a.Path == path && !a.ReadOnly }); i >= 0 {
			top, path = plan.inherited[i].Source, "."
		}
		if err := l.giveToGroup(top, path); err != nil && !errors.Is(err, unix.ENOTDIR) && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("share %s of the parent's sandbox: %w", v.SandboxPath, err)
		}
	}
	return nil
}

// giveToGroup lets the group for volumes, if there is one, write to a folder below top.
func (l *Launcher) giveToGroup(top, path string) error {
	if l.config.VolumeGID == 0 {
		return nil
	}
	return inFolder(top, func(in *os.Root) error {
		f, err := in.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if err == nil {
			err = errors.Join(f.Chown(-1, int(l.config.VolumeGID)), f.Chmod(info.Mode()|groupWritable))
		}
		return errors.Join(err, f.Close())
	})
}

// mountInto mounts a volume in a running container, unless it's there already.
func (l *Launcher) mountInto(c *container, a attachment) error {
	r := isolator.ChangeMountRequest{Source: a.Source, Destination: a.Path, ReadOnly: a.ReadOnly}
	if h := c.recorded().Heritage; h.Mapped {
		r.FirstID = cmp.Or(h.FirstID, l.config.Privileges.FirstID)
	}
	return l.changeMount(c, r)
}

// unmountFrom unmounts a volume in a running container. It fails while the container has files open there.
func (l *Launcher) unmountFrom(c *container, a attachment) error {
	return l.changeMount(c, isolator.ChangeMountRequest{Destination: a.Path, Remove: true})
}

// changeMount calls the container's runtime. The call can outlast the update that it's for; see inSandbox.
func (l *Launcher) changeMount(c *container, r isolator.ChangeMountRequest) error {
	ctx, stop := l.withTimeout(c.ctx)
	defer stop()
	i := c.runBy()
	r.Container = c.forIsolator(l.config.Instance, i)
	err := i.call(ctx, func(ctx context.Context) error {
		if mounter, ok := as[isolator.Mounter](i, isolator.CanMount); ok {
			return mounter.ChangeMount(ctx, r)
		}
		return errors.ErrUnsupported
	})
	if err != nil {
		return i.explain(ctx, "change a mount", err)
	}
	return nil
}
