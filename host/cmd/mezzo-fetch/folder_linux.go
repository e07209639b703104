package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/encoding/archive"
)

const (
	// rootFD is the container's root folder, which the agent passes.
	rootFD = 3
	// tick is the unit in which Linux reports when a process began.
	tick = 10 * time.Millisecond
)

// serveFolder runs `folder look|pack PATH START`, and then exits. It only returns if args is something else.
// "look" says whether a container has written a file below PATH since START, in ticks since the boot. "pack" writes a tar archive.
func serveFolder(args []string) {
	if len(args) != 4 || args[0] != "folder" {
		return
	}
	folder, err := openOwnFolder(args[2])
	switch {
	case err != nil:
	case args[1] == "look":
		err = look(folder, args[3])
	case folder == nil:
		err = fs.ErrNotExist
	default:
		err = archive.WriteOwn(context.Background(), os.Stdout, folder)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// openOwnFolder returns nil unless a path leads to a folder among the container's own files, rather than those of a mount.
func openOwnFolder(path string) (*os.File, error) {
	how := unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	fd, err := unix.Openat2(rootFD, path, &how)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil //nolint:nilnil // see above
	}
	if err != nil {
		return nil, err
	}
	var root, found unix.Statx_t
	var system unix.Statfs_t
	err = errors.Join(statOf(rootFD, &root), statOf(fd, &found), unix.Fstatfs(fd, &system))
	// In a read-only root, an image's VOLUME is a second mount of the container's overlay.
	sameOverlay := system.Type == unix.OVERLAYFS_SUPER_MAGIC && found.Dev_major == root.Dev_major && found.Dev_minor == root.Dev_minor
	if err != nil || found.Mnt_id != root.Mnt_id && !sameOverlay {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil //nolint:gosec // a descriptor
}

func statOf(fd int, s *unix.Statx_t) error {
	return unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, s)
}

func look(folder *os.File, start string) error {
	var uptime unix.Timespec
	ticks, err := strconv.ParseInt(start, 10, 64)
	if err = errors.Join(err, unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime)); err != nil {
		return err
	}
	state, began := jobproto.CaptureUnchanged, time.Now().Add(time.Duration(ticks)*tick-time.Duration(uptime.Nano()))
	if folder != nil {
		written, err := hasNewer(folder, began)
		if err != nil {
			return err
		}
		if written {
			state = jobproto.CaptureChanged
		}
	}
	_, err = fmt.Print(state)
	return err
}

// hasNewer reports whether a file or link below a folder has changed since a time. It leaves out mounts. A task can't fake that time.
func hasNewer(folder *os.File, since time.Time) (bool, error) {
	names, err := folder.Readdirnames(0)
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_NOFOLLOW, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_XDEV}
	for _, name := range names {
		fd, err := unix.Openat2(int(folder.Fd()), name, &how) //nolint:gosec // a descriptor
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EXDEV) {
			continue
		}
		if err != nil {
			return false, err
		}
		newer, err := isNewer(fd, since)
		if _ = unix.Close(fd); newer || err != nil {
			return newer, err
		}
	}
	if errors.Is(err, unix.ENOENT) { // the task has just deleted the folder
		return false, nil
	}
	return false, err
}

func isNewer(fd int, since time.Time) (bool, error) {
	var s unix.Statx_t
	if err := statOf(fd, &s); err != nil {
		return false, err
	}
	if kind := s.Mode & unix.S_IFMT; kind != unix.S_IFDIR {
		return (kind == unix.S_IFREG || kind == unix.S_IFLNK) && time.Unix(s.Ctime.Sec, int64(s.Ctime.Nsec)).After(since), nil
	}
	folder, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return false, err
	}
	defer folder.Close()
	return hasNewer(folder, since)
}
