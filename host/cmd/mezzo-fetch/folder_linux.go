package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/encoding/archive"
)

// rootFD is the container's root folder, which the agent passes.
const rootFD = 3

// cutoffs has the times, in Unix nanoseconds, after which a change is the task's own. The one for folders is later,
// because the runtime makes mount points in them.
type cutoffs struct{ files, folders int64 }

// serveFolder runs `folder look|pack PATH FILES FOLDERS`, and then exits. It only returns if args is something else.
// "look" says whether a container has changed anything at PATH after the two cutoffs. "pack" writes a tar archive.
func serveFolder(args []string) {
	if len(args) != 5 || args[0] != "folder" {
		return
	}
	var since cutoffs
	_, badTimes := fmt.Sscan(args[3]+" "+args[4], &since.files, &since.folders)
	fd, err := openOwn(rootFD, args[2])
	switch err = errors.Join(err, badTimes); {
	case err != nil:
	case args[1] == "look":
		var state jobproto.CaptureState
		state, err = look(fd, since)
		fmt.Print(state)
	default:
		err = pack(fd)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// openOwn returns an O_PATH descriptor, or -1 unless the path leads to one of the container's own files, rather than those of a mount.
func openOwn(top int, path string) (int, error) {
	how := unix.OpenHow{Flags: unix.O_PATH, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	fd, err := unix.Openat2(top, path, &how)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return -1, nil
	}
	if err != nil {
		return -1, err
	}
	var root, found unix.Statx_t
	var system unix.Statfs_t
	err = errors.Join(statOf(top, &root), statOf(fd, &found), unix.Fstatfs(fd, &system))
	// In a read-only root, an image's VOLUME is a second mount of the container's overlay.
	sameOverlay := system.Type == unix.OVERLAYFS_SUPER_MAGIC && found.Dev_major == root.Dev_major && found.Dev_minor == root.Dev_minor
	if err != nil || found.Mnt_id != root.Mnt_id && !sameOverlay {
		return -1, err
	}
	return fd, nil
}

func statOf(fd int, s *unix.Statx_t) error {
	return unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, s)
}

func openFolder(fd int) (*os.File, error) {
	return os.OpenFile("/proc/self/fd/"+strconv.Itoa(fd), os.O_RDONLY|unix.O_DIRECTORY, 0)
}

func pack(fd int) error {
	if fd < 0 {
		return fs.ErrNotExist
	}
	folder, err := openFolder(fd)
	if errors.Is(err, unix.ENOTDIR) {
		return errors.New("it's a file, and a volume is a folder")
	} else if err != nil {
		return err
	}
	defer folder.Close()
	return archive.WriteOwn(context.Background(), os.Stdout, folder)
}

func look(fd int, since cutoffs) (jobproto.CaptureState, error) {
	if fd < 0 {
		return jobproto.CaptureUnchanged, nil
	}
	var s unix.Statx_t
	if err := statOf(fd, &s); err != nil {
		return "", err
	}
	changed := jobproto.CaptureChanged
	if s.Mode&unix.S_IFMT != unix.S_IFDIR {
		if changed = jobproto.CaptureFile; s.Size == 0 { // it may be a mount point, which shows once the container has ended
			since.files = since.folders
		}
	}
	if newer, err := isNewer(fd, since); !newer {
		return jobproto.CaptureUnchanged, err
	}
	return changed, nil
}

// hasNewer reports whether a file, link or folder below a folder has changed. It leaves out mounts.
func hasNewer(folder *os.File, since cutoffs) (bool, error) {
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
		return true, nil
	}
	return false, err
}

// isNewer goes by ctimes, which a task can't fake. That of a folder also tells of deleted files.
func isNewer(fd int, since cutoffs) (bool, error) {
	var s unix.Statx_t
	if err := statOf(fd, &s); err != nil {
		return false, err
	}
	changed := s.Ctime.Sec*1e9 + int64(s.Ctime.Nsec)
	if kind := s.Mode & unix.S_IFMT; kind != unix.S_IFDIR {
		return (kind == unix.S_IFREG || kind == unix.S_IFLNK) && changed > since.files, nil
	}
	if changed > since.folders {
		return true, nil
	}
	folder, err := openFolder(fd)
	if err != nil {
		return false, err
	}
	defer folder.Close()
	return hasNewer(folder, since)
}
