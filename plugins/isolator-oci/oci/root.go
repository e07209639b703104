//go:build linux

package oci

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cyphar/filepath-securejoin/pathrs-lite"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/private"
	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
	"github.com/mezzo-cluster/mezzo/plugins/internal/overlay"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// root describes a container's files. The holder mounts them in its own mount namespace, so they vanish with it. Whoever made the image,
// or shares a volume with the container, can put links anywhere: mount points are opened as the container's root would open them, and no
// link leads to the source of a mount.
type root struct {
	Mounts  []isolator.Mount // make the root filesystem; empty for the machine's files
	Others  []isolator.Mount
	Pinned  []isolator.Mount // the runtime mounts these; Destination is where it finds them
	Hidden  []string         // folders of the machine
	Private private.Files    // without a Folder, the container has the machine's temporary folders
	Sandbox string
	UID     uint32 // the sandbox's user
	GID     uint32
	Parent  heritage // empty unless the container is nested

	Secrets    []isolator.TaskMount // the files to make at their sources
	Empty      []isolator.Mount     // the volumes to fill from the image, if they're empty
	Seeds      map[string]seed      // what to fill them from instead, by destination
	Owners     map[string][]uint32  // the UID and GID that the task has chosen for a secret or a seed, by destination
	Home       string               // the destination of the volume that becomes the account's home
	KeepOwners bool
	Order      syncproto.Order

	Folders  []string // those that the image declares with VOLUME
	ReadOnly bool     // the runtime makes the root filesystem read-only

	// sandbox is the sandbox among the machine's files. It's opened before any volume can cover its path.
	sandbox *os.File
}

// firstPath is where the container has the program that is its first process.
const firstPath = "/.mezzo-first"

// mount puts the root filesystem together at a path.
func (r *root) mount(at string) error {
	program, err := copyProgram()
	if err != nil {
		return fmt.Errorf("open the first process's program: %w%s", err, upgradeHint())
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	// New mounts on the machine appear here, but ours don't appear there.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("make the mounts our own: %w", err)
	}
	if err := os.MkdirAll(at, 0o755); err != nil { //nolint:gosec // the container's root, which every user may enter
		return err
	}
	mountFirst := r.mountMachine
	if len(r.Mounts) > 0 {
		mountFirst = r.mountImage
	}
	if err := mountFirst(at); err != nil {
		return fmt.Errorf("mount the root filesystem: %w", err)
	}
	if err := r.prepareVolumes(at); err != nil {
		return err
	}
	first, err := mountID(program, "")
	if err == nil {
		err = attach(program, at, firstPath, openTarget)
	}
	if err != nil {
		return fmt.Errorf("mount the first process's program: %w%s", err, upgradeHint())
	}
	if len(r.Mounts) == 0 {
		if r.sandbox, err = pathrs.OpenInRoot(at, r.Sandbox); err != nil {
			return err
		}
		defer r.sandbox.Close() //nolint:errcheck // it only names the folder
	}
	lists := newListChecker(at)
	if err := r.addOthers(at); err != nil {
		return err
	}
	for _, m := range r.Pinned {
		if err := r.pin(m); err != nil {
			return fmt.Errorf("mount %s: %w", m.Source, err)
		}
	}
	if err := checkRoot(at, first); err != nil {
		return err
	}
	return lists.checkAll()
}

// addOthers makes the mounts in the root filesystem.
func (r *root) addOthers(at string) error {
	for i, m := range r.Others {
		if err := r.add(at, m, r.Others[:i]); err != nil {
			return fmt.Errorf("mount %s at %s: %w", m.Source, m.Destination, err)
		}
	}
	return nil
}

// checkRoot returns an error if an image or a volume has replaced something that the runtime relies on. Some runtimes follow a link at
// /dev to the machine's files, as root. first is the ID of the mount that holds the first process's program.
func checkRoot(at string, first uint64) error {
	if found, err := mountID(unix.AT_FDCWD, at+firstPath); err != nil || found != first {
		return fmt.Errorf("with other runtimes, %s can't be a link, and no volume can cover it", firstPath)
	}
	for _, folder := range systemFolders {
		if info, err := os.Lstat(at + folder); err == nil && !info.IsDir() {
			return fmt.Errorf("mount %s: it must be a folder", folder)
		}
	}
	return nil
}

// mountID returns the ID of the mount that a file is on. It doesn't follow a link at the end of the path.
func mountID(folder int, path string) (uint64, error) {
	var s unix.Statx_t
	err := unix.Statx(folder, path, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_MNT_ID, &s)
	return s.Mnt_id, err
}

// copyProgram returns a copy of the mount of this program, for the container's first process. It must be called before the mount
// namespace changes, because the kernel only copies mounts of the current one.
func copyProgram() (int, error) {
	options := []string{"ro", "nosuid", "nodev"}
	tree, err := copyTree(unix.AT_FDCWD, "/proc/self/exe", options)
	if !errors.Is(err, unix.EINVAL) {
		return tree, err
	}
	// The plugin was started in another namespace than it runs in.
	path, err := os.Executable()
	if err != nil {
		return -1, err
	}
	return copyTree(unix.AT_FDCWD, path, options)
}

// upgradeHint says what to do if this program's file is gone, because the kernel doesn't mount deleted files.
func upgradeHint() string {
	if path, _ := os.Readlink("/proc/self/exe"); strings.HasSuffix(path, " (deleted)") {
		return " (the file of isolator-oci was replaced or deleted while the plugin was running; restart the plugin or the agent)"
	}
	return ""
}

// mountImage makes the mounts that an image's root filesystem consists of.
func (r *root) mountImage(at string) error {
	for i, m := range r.Mounts {
		if i > 0 {
			if err := r.add(at, m, nil); err != nil {
				return err
			}
			continue
		}
		if m.Type != "bind" {
			flags, data := mountOptions(m.Options)
			if err := overlay.Mount(m.Source, at, m.Type, flags, data); err != nil {
				return err
			}
			continue
		}
		source, err := copyTree(unix.AT_FDCWD, m.Source, m.Options)
		if err != nil {
			return err
		}
		if err := attachTo(source, at); err != nil {
			return err
		}
	}
	return nil
}

// mountMachine mounts the machine's files, except for what must be hidden. The folder at the top is new, so the container changes nothing
// there.
func (r *root) mountMachine(at string) error {
	entries, err := os.ReadDir("/")
	if err != nil {
		return err
	}
	trees := make([]int, len(entries)) // copied first, so that they don't contain what is mounted here
	for i, e := range entries {
		if !e.Type().IsDir() || e.Name() == "proc" {
			continue
		}
		if trees[i], err = copyTree(unix.AT_FDCWD, "/"+e.Name(), []string{"rbind", "rslave"}); err != nil {
			return fmt.Errorf("/%s: %w", e.Name(), err)
		}
	}
	sandbox, err := copyTree(unix.AT_FDCWD, r.Sandbox, []string{"rbind", "rslave"})
	if err != nil {
		return err
	}
	if err := unix.Mount("root", at, "tmpfs", 0, "mode=755,size=1m"); err != nil {
		return err
	}
	for i, e := range entries {
		path := filepath.Join(at, e.Name())
		switch {
		case e.Type().IsDir():
			err = os.Mkdir(path, 0o755) //nolint:gosec // as on the machine
			if err == nil && trees[i] > 0 {
				err = attachTo(trees[i], path)
			}
		case e.Type()&os.ModeSymlink != 0:
			var to string
			if to, err = os.Readlink("/" + e.Name()); err == nil {
				err = os.Symlink(to, path)
			}
		}
		if err != nil {
			return err
		}
	}
	if r.UID != 0 { // root may need `ip netns`
		detach(at, uncounted.Networks)
	}
	if err := r.hide(at, sandbox); err != nil || r.Private.Folder == "" {
		return err
	}
	return r.keepFilesPrivate(at)
}

// keepFilesPrivate gives the container its own temporary folders. The top stays writable, because the first process is mounted there.
func (r *root) keepFilesPrivate(at string) error {
	files := r.Private
	files.Writable = []string{"/", r.Sandbox}
	for _, m := range r.Others {
		files.MountPoints = append(files.MountPoints, m.Destination)
	}
	return files.Mount(func(path string) (int, error) {
		fd, err := pathrs.OpenInRoot(at, path)
		if err != nil {
			return -1, err
		}
		defer fd.Close() //nolint:errcheck // it only names the file
		return unix.FcntlInt(fd.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	})
}

// detach removes the mount at a folder below a root, if there is one.
func detach(at, folder string) {
	if target, err := pathrs.OpenInRoot(at, folder); err == nil {
		_ = unix.Unmount(descriptorPath(target), unix.MNT_DETACH)
		_ = target.Close() // it only names the folder
	}
}

// hide covers folders of the machine with empty ones, and mounts the sandbox at its usual path. The agent's work_dir may be behind a link.
// The container follows that within its own root, so it's resolved there.
func (r *root) hide(at string, sandbox int) error {
	defer unix.Close(sandbox) //nolint:errcheck // the mount stays
	for _, folder := range r.Hidden {
		if err := cover(at, folder); errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return fmt.Errorf("hide %s: %w", folder, err)
		}
		if strings.HasPrefix(r.Sandbox, folder+"/") {
			own, err := openTarget(at, r.Sandbox, true)
			if err == nil {
				err = unix.MoveMount(sandbox, "", int(own.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
				_ = own.Close() // it only names the folder
			}
			if err != nil {
				return fmt.Errorf("mount the sandbox: %w", err)
			}
		}
		empty, err := pathrs.OpenInRoot(at, folder)
		if err != nil {
			return err
		}
		err = unix.MountSetattr(int(empty.Fd()), "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
		_ = empty.Close() // it only names the folder
		if err != nil {
			return err
		}
	}
	return nil
}

// cover mounts an empty folder on an existing one.
func cover(at, folder string) error {
	target, err := pathrs.OpenInRoot(at, folder)
	if err != nil {
		return err
	}
	defer target.Close() //nolint:errcheck // it only names the folder
	return unix.Mount("hidden", descriptorPath(target), "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=755,size=64k")
}

// descriptorPath returns a path that leads to what a descriptor names.
func descriptorPath(f *os.File) string { return fmt.Sprintf("/proc/thread-self/fd/%d", f.Fd()) }

// add makes one mount in the root filesystem, after some earlier ones.
func (r *root) add(at string, m isolator.Mount, earlier []isolator.Mount) error {
	open := func(at, path string, folder bool) (*os.File, error) { return r.nestedTarget(at, path, folder, earlier) }
	if m.Type != "bind" {
		target, err := open(at, m.Destination, true)
		if err != nil {
			return err
		}
		defer target.Close() //nolint:errcheck // it only names the folder
		flags, data := mountOptions(m.Options)
		return overlay.Mount(m.Source, descriptorPath(target), m.Type, flags, data)
	}
	source, err := r.open(m)
	if err != nil {
		return err
	}
	return attach(source, at, m.Destination, open)
}

// nestedTarget is like target, but returns an error if the path is below an earlier mount and a link leads out of that mount. It checks all of
// them, because the outermost one may be the sandbox.
func (r *root) nestedTarget(at, path string, folder bool, earlier []isolator.Mount) (*os.File, error) {
	target, err := r.target(at, path, folder)
	if err != nil {
		return nil, err
	}
	for _, m := range earlier {
		below, nested := strings.CutPrefix(path, m.Destination+"/")
		if !nested {
			continue
		}
		outer, err := r.target(at, m.Destination, true)
		if err == nil {
			if !workdir.StaysInside(int(outer.Fd()), below, int(target.Fd())) {
				err = fmt.Errorf("a symbolic link leads out of the volume at %s", m.Destination)
			}
			_ = outer.Close() // it only names the folder
		}
		if err != nil {
			_ = target.Close() // as above
			return nil, err
		}
	}
	return target, nil
}

// target opens a mount point in the root filesystem. A missing one is made in an image or in the sandbox, but never among the
// machine's files: links in earlier volumes can lead anywhere there.
func (r *root) target(at, path string, folder bool) (*os.File, error) {
	below, inSandbox := strings.CutPrefix(path, r.Sandbox+"/")
	switch {
	case len(r.Mounts) > 0:
		return openTarget(at, path, folder)
	case !inSandbox:
		return pathrs.OpenInRoot(at, path)
	}
	return openTarget(descriptorPath(r.sandbox), below, folder) // links don't lead out of the sandbox
}

// pin mounts an overlay, or the source of a bind mount, on a path outside of the root filesystem, where the runtime finds it.
func (r *root) pin(m isolator.Mount) error {
	if m.Type != "bind" {
		if err := os.Mkdir(m.Destination, 0o700); err != nil {
			return err
		}
		flags, data := mountOptions(m.Options)
		return overlay.Mount(m.Source, m.Destination, m.Type, flags, data)
	}
	source, err := r.open(m)
	if err != nil {
		return err
	}
	return attach(source, "/", m.Destination, openTarget)
}

// attributes are the options of a mount that are attributes of the mount, not of its file system.
var attributes = map[string]uint64{
	"ro": unix.MOUNT_ATTR_RDONLY, "nosuid": unix.MOUNT_ATTR_NOSUID, "nodev": unix.MOUNT_ATTR_NODEV, "noexec": unix.MOUNT_ATTR_NOEXEC,
	"noatime": unix.MOUNT_ATTR_NOATIME,
}

// copyTree returns a copy of a mount that isn't at any path yet. Without a path, it's what the descriptor names.
func copyTree(folder int, path string, options []string) (int, error) {
	flags := uint(unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_EMPTY_PATH)
	if slices.Contains(options, "rbind") {
		flags |= unix.AT_RECURSIVE
	}
	tree, err := unix.OpenTree(folder, path, flags)
	if err != nil {
		return -1, err
	}
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE}
	for _, o := range options {
		attr.Attr_set |= attributes[o]
		if o == "slave" || o == "rslave" {
			attr.Propagation = unix.MS_SLAVE
		}
	}
	if attr.Attr_set&unix.MOUNT_ATTR__ATIME != 0 {
		attr.Attr_clr = unix.MOUNT_ATTR__ATIME
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr); err != nil {
		_ = unix.Close(tree)
		return -1, err
	}
	return tree, nil
}

// attach mounts a tree at a path below a root, which open finds or makes. It closes the tree.
func attach(tree int, root, path string, open func(root, path string, folder bool) (*os.File, error)) error {
	defer unix.Close(tree) //nolint:errcheck // the mount stays
	var stat unix.Stat_t
	if err := unix.Fstat(tree, &stat); err != nil {
		return err
	}
	target, err := open(root, path, stat.Mode&unix.S_IFMT == unix.S_IFDIR)
	if err != nil {
		return err
	}
	defer target.Close() //nolint:errcheck // it only names the target
	return unix.MoveMount(tree, "", int(target.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

// attachTo mounts a tree on a folder that only the holder can change. It closes the tree.
func attachTo(tree int, path string) error {
	defer unix.Close(tree) //nolint:errcheck // the mount stays
	return unix.MoveMount(tree, "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// openTarget opens a mount point below a root. It makes a folder, or a file, if nothing is there, and the folders above it.
func openTarget(root, path string, folder bool) (*os.File, error) {
	target, err := pathrs.OpenInRoot(root, path)
	if !errors.Is(err, os.ErrNotExist) {
		return target, err
	}
	top, err := os.OpenFile(root, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // it only names the folder
	if folder {
		return pathrs.MkdirAllHandle(top, path, 0o755)
	}
	parent, err := pathrs.MkdirAllHandle(top, filepath.Dir(path), 0o755)
	if err != nil {
		return nil, err
	}
	defer parent.Close() //nolint:errcheck // as above
	if err := unix.Mknodat(int(parent.Fd()), filepath.Base(path), unix.S_IFREG|0o644, 0); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, err
	}
	return pathrs.OpenInRoot(root, path)
}

// flags are the mount options that mount(2) takes as flags. All others are for the file system.
var flags = map[string]uintptr{
	"ro": unix.MS_RDONLY, "rw": 0, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME,
	"relatime": unix.MS_RELATIME, "strictatime": unix.MS_STRICTATIME, "sync": unix.MS_SYNCHRONOUS, "defaults": 0,
}

func mountOptions(options []string) (set uintptr, data string) {
	var rest []string
	for _, o := range options {
		if flag, ok := flags[o]; ok {
			set |= flag
		} else {
			rest = append(rest, o)
		}
	}
	return set, strings.Join(rest, ",")
}
