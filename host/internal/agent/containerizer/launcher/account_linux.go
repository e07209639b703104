package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/kernel"
	"github.com/mezzo-cluster/mezzo/internal/workdir"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// currentUserLists reads the lists that a running container has by now, which may have added users.
func (l *Launcher) currentUserLists(ctx context.Context, c *container) userLists {
	var lists userLists
	err := l.look(ctx, c, func() error {
		top, err := openContainerRoot(c)
		if err != nil {
			return err
		}
		defer unix.Close(top) //nolint:errcheck // it only names the folder
		lists = readUserLists(func(path string) ([]byte, error) { return readInRoot(top, path) })
		return nil
	})
	if err != nil {
		return userLists{err: fmt.Errorf("read the container's users: %w", err)}
	}
	return lists
}

// openContainerRoot opens the root folder of a running container.
func openContainerRoot(c *container) (top int, err error) {
	m := newMerged()
	defer m.closeNamespaces()
	if _, err := m.openNamespaces(c, isolator.MountNamespace); err != nil {
		return -1, err
	}
	err = kernel.OnOwnThread(func() (err error) {
		if err = errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(m.namespaces[0].Fd()), unix.CLONE_NEWNS)); err == nil {
			top, err = unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		}
		return err
	})
	return top, err
}

// readInRoot reads a list that a container controls. Opening a pipe or a device can hang or have effects. So the file is examined first,
// and then opened by its descriptor. Files of the kernel have no size, so nothing is read from them.
func readInRoot(top int, path string) ([]byte, error) {
	found, err := workdir.Open(top, path, unix.RESOLVE_IN_ROOT)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(found) //nolint:errcheck // it only names the file
	var s unix.Stat_t
	if err := unix.Fstat(found, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFREG || s.Size > maxUserList {
		return nil, fmt.Errorf("%s is not a file of at most %d KiB", path, maxUserList>>10)
	}
	f, err := openUnpolled(fmt.Sprint("/proc/self/fd/", found), os.O_RDONLY|unix.O_NONBLOCK, 0) // don't wait for a lease
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	return io.ReadAll(io.LimitReader(f, s.Size))
}
