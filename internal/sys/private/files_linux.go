package private

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ownFolders lists the folders that are private to each container. Those that don't exist on the machine are skipped.
var ownFolders = [...]string{
	// Programs expect to write here.
	"/tmp", "/var/tmp", "/run/lock", "/var/lib/php/sessions",
	// These hold core dumps. If they were shared, a task could read the dumps of other tasks that run as the same user.
	"/var/crash", "/var/lib/apport/coredump", "/var/lib/systemd/coredump", "/var/spool/abrt",
}

// OwnFolders returns the folders of the machine that Files hides.
func OwnFolders() []string { return slices.Clone(ownFolders[:]) }

// Files keeps a container's writes private when containers share the machine's file system. Folder is a path on the
// machine. All other paths are paths in the container.
type Files struct {
	// Folder is an empty folder on the machine that only root can reach. The container's private /tmp and similar folders go there.
	Folder string
	// Kept lists paths that stay visible, along with the mounts below them, even if they're in /tmp.
	Kept []string
	// MountPoints are paths that will be mounted over later. If one is in /tmp, an empty file or folder is created for it.
	MountPoints []string
	// ReadOnly makes every mount read-only, except for the private folders and those in Writable. It has no effect before Linux 5.12.
	ReadOnly bool
	Writable []string
}

// Opener opens a path of the container with O_PATH.
type Opener func(path string) (int, error)

// Mount changes the mounts in this thread's mount namespace. The thread must not share that namespace.
func (f Files) Mount(open Opener) error {
	v := &view{opener: open}
	defer v.close()
	if err := v.replaceFolders(f); err != nil {
		return errors.New("give the container its own /tmp: " + err.Error())
	}
	if !f.ReadOnly {
		return nil
	}
	if err := v.makeReadOnly(slices.Concat(f.Writable, ownFolders[:])); err != nil {
		return errors.New("make the machine's files read-only: " + err.Error())
	}
	return nil
}

type view struct {
	opener Opener
	opened []int
	top    string // the container's / as this process sees it, without a trailing slash
	covers []bind // the mounts of the container's private folders
}

// bind is a mount to make. The source is a path as this process sees it, and the target is a path in the container.
type bind struct{ source, target string }

// open opens a file in the container, and returns its /proc path. That path works until v.close, even if a mount hides the file.
func (v *view) open(path string) (string, error) { return v.hold(v.opener(path)) }

func (v *view) hold(fd int, err error) (string, error) {
	if err != nil {
		return "", err
	}
	v.opened = append(v.opened, fd)
	return "/proc/thread-self/fd/" + strconv.Itoa(fd), nil
}

func (v *view) close() {
	for _, fd := range v.opened {
		_ = unix.Close(fd) // nothing is written through an O_PATH descriptor, so a Close error is harmless
	}
}

// resolve converts a path returned by v.open to the file's path in the container, with symlinks resolved.
func (v *view) resolve(opened string) string {
	path, _ := os.Readlink(opened) // can't fail, because the file is open
	return strings.TrimPrefix(path, v.top)
}

// replaceFolders mounts the container's own folders. It opens all sources first, because any of them may be in the machine's /tmp.
func (v *view) replaceFolders(f Files) error {
	top, err := v.open("/")
	if err != nil {
		return err
	}
	v.top = strings.TrimSuffix(v.resolve(top), "/")
	if err := v.makeCovers(f.Folder); err != nil {
		return err
	}
	kept, err := v.findKept(f.Kept)
	if err != nil {
		return err
	}
	for _, path := range f.MountPoints {
		if source, err := v.open(path); err == nil { // if this fails, the path is created later, or the mount reports the error
			if _, err := v.makeMountPoint(bind{source, path}); err != nil {
				return err
			}
		}
	}
	for _, b := range v.covers {
		if err := v.mount(b, 0, unix.MS_NOSUID|unix.MS_NODEV); err != nil {
			return err
		}
	}
	for _, b := range kept {
		if err := v.mount(b, unix.MS_REC, 0); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) makeCovers(folder string) error {
	in, err := v.hold(unix.Open(folder, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0))
	if err != nil {
		return errors.New("open " + folder + ": " + err.Error())
	}
	for i, path := range ownFolders {
		machine, err := v.open(path + "/.")
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
			continue
		}
		if err != nil {
			return errors.New("open " + path + ": " + err.Error())
		}
		cover := bind{in + "/" + strconv.Itoa(i), v.resolve(machine)}
		if slices.ContainsFunc(v.covers, func(b bind) bool { return strings.HasPrefix(cover.target+"/", b.target+"/") }) {
			continue // this folder is a symlink into a folder that's already covered
		}
		if err := unix.Mkdir(cover.source, 0o700); err != nil && err != unix.EEXIST {
			return errors.New("make a folder in " + folder + ": " + err.Error())
		}
		if err := unix.Chmod(cover.source, 0o1777); err != nil {
			return err
		}
		v.covers = append(v.covers, cover)
	}
	return nil
}

// findKept returns the bind mounts that keep the given paths visible even though a private folder covers them. It also creates their
// mount points. A symlink can lead into or out of /tmp, so findKept handles each path both as written and with symlinks resolved.
func (v *view) findKept(paths []string) (kept []bind, _ error) {
	for _, path := range paths {
		source, err := v.open(path)
		if err != nil {
			return nil, errors.New("open " + path + ": " + err.Error())
		}
		for _, target := range slices.Compact([]string{path, v.resolve(source)}) {
			covered, err := v.makeMountPoint(bind{source, target})
			if err != nil {
				return nil, err
			}
			if covered {
				kept = append(kept, bind{source, target})
			}
		}
	}
	return kept, nil
}

// makeMountPoint reports whether a mount's target is inside a private folder, and if so, creates the target. There's no
// need to check for symlinks, because only this process has written to those folders so far.
func (v *view) makeMountPoint(b bind) (bool, error) {
	for _, cover := range v.covers {
		below, inside := strings.CutPrefix(b.target, cover.target+"/")
		if !inside || strings.Contains("/"+below+"/", "/../") {
			continue
		}
		info, err := os.Stat(b.source)
		if err != nil {
			return true, err
		}
		if info.IsDir() {
			return true, makeFolders(cover.source, below)
		}
		if last := strings.LastIndexByte(below, '/'); last >= 0 {
			if err := makeFolders(cover.source, below[:last]); err != nil {
				return true, err
			}
		}
		return true, os.WriteFile(cover.source+"/"+below, nil, 0o600)
	}
	return false, nil
}

func (v *view) mount(b bind, flags, restrictions uintptr) error {
	target, err := v.open(b.target)
	if err == nil {
		err = unix.Mount(b.source, target, "", unix.MS_BIND|flags, "")
	}
	if err == nil && restrictions != 0 {
		if target, err = v.open(b.target); err == nil { // open the target again to get the new mount
			err = Restrict(target, restrictions)
		}
	}
	if err != nil {
		return errors.New("mount " + b.target + ": " + err.Error())
	}
	return nil
}

// makeReadOnly makes all mounts read-only, except those at the given paths.
func (v *view) makeReadOnly(except []string) error {
	var writable []string
	for _, path := range except {
		var fs unix.Statfs_t
		if mount, err := v.open(path); err == nil && unix.Statfs(mount, &fs) == nil && fs.Flags&unix.ST_RDONLY == 0 {
			writable = append(writable, mount)
		}
	}
	top, err := v.open("/")
	if err != nil {
		return err
	}
	err = unix.MountSetattr(unix.AT_FDCWD, top, unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if errors.Is(err, unix.ENOSYS) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, mount := range writable {
		err := unix.MountSetattr(unix.AT_FDCWD, mount, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
		if err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL means that nothing is mounted there
			return err
		}
	}
	return nil
}
