package main

import (
	"errors"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// Only the command enters a user namespace, not mezzo-init. So the container's mounts and its other namespaces belong to the
// machine, and no capability in the container can change them.

// realProc is /proc, opened before the container's command could put something else there.
var realProc root = -1

// ownUsers is the container's user namespace, once its first command has made it. Checks and sessions join it, so that root can
// signal all of the container's processes. Agents find this descriptor in /proc.
var ownUsers = -1

// makesUsers reports whether the next command starts in a new user namespace.
func makesUsers(plan *initproto.Plan) bool { return plan.Users != nil && ownUsers < 0 }

// mapUsers gives IDs to the user namespace of a new process, if it has made one.
func mapUsers(plan *initproto.Plan, pid int) error {
	if !makesUsers(plan) {
		return nil
	}
	process, ids := strconv.Itoa(pid), "0 "+strconv.Itoa(plan.MachineID(0))+" "+strconv.Itoa(initproto.UserIDs)
	if err := errors.Join(writeIn(int(realProc), process+"/uid_map", ids), writeIn(int(realProc), process+"/gid_map", ids)); err != nil {
		return err
	}
	return openUsers(int(realProc), process+"/ns/user")
}

// openUsers sets ownUsers.
func openUsers(folder int, path string) (err error) {
	if ownUsers, err = unix.Openat(folder, path, unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return errors.New("open the user namespace: " + err.Error())
	}
	return nil
}

// asOwnerOfUsers calls start as the user who will own the plan's user namespace, if it has one. The kernel counts a namespace's
// pending signals, inotify watches and so on for its owner, too. So it's a random one of the containers' IDs. Otherwise, a task
// could use up the limits of the agent or of other tasks, and their mezzo-init would hang.
func asOwnerOfUsers(plan *initproto.Plan, start func() error) error {
	if !makesUsers(plan) {
		return start()
	}
	var random [2]byte
	if _, err := unix.Getrandom(random[:], 0); err != nil {
		return errors.New("choose the owner of the user namespace: " + err.Error())
	}
	if err := runAs(plan.MachineID(uint32(random[0])<<8 | uint32(random[1]))); err != nil {
		return err
	}
	return errors.Join(start(), runAs(0))
}

// runAs sets the real and the effective user of this thread. The thread keeps its capabilities, and root as its saved user.
func runAs(id int) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var had [2]unix.CapUserData
	if err := unix.Capget(&header, &had[0]); err != nil {
		return err
	}
	if _, _, err := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(id), uintptr(id), 0); err != 0 { //nolint:gosec // never negative
		return errors.New("change the user: " + err.Error())
	}
	return errors.Join(unix.Capset(&header, &had[0]), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)) // new IDs reset it
}

// useMappedRoot is useOwnRoot for a container with a user namespace. Its files are reached through ID-mapped mounts, so they
// have the same owners in the container as on the disk.
func useMappedRoot(plan *initproto.Plan) error {
	if err := checkIDs(plan); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return errors.New("make the mounts our own: " + err.Error())
	}
	for _, folder := range []string{plan.Users.Images, plan.Dir} {
		if err := mapFolder(plan, folder); err != nil {
			return errors.New("mount " + folder + ": " + err.Error())
		}
	}
	if err := errors.Join(reopen(1, plan.Dir+"/stdout"), reopen(2, plan.Dir+"/stderr")); err != nil {
		return errors.New("open the command's output: " + err.Error())
	}
	if err := createAs(plan.MachineID(0)); err != nil {
		return err
	}
	if err := useOwnRoot(plan); err != nil {
		return err
	}
	proc, err := openRoot("/proc")
	realProc = proc
	return errors.Join(err, createAs(0))
}

// checkIDs returns an error if the command's user doesn't fit into its user namespace.
func checkIDs(plan *initproto.Plan) error {
	for _, id := range append([]uint32{plan.UID, plan.GID}, plan.Groups...) {
		if plan.Users != nil && id >= initproto.UserIDs {
			return errors.New("the task's user or one of its groups has the ID " + strconv.Itoa(int(id)) + ", but a user namespace has only IDs up to 65535")
		}
	}
	return nil
}

// mapFolder covers a folder with an ID-mapped mount of itself.
func mapFolder(plan *initproto.Plan, folder string) error {
	at, err := openRoot(folder)
	if err != nil {
		return err
	}
	defer at.close()
	t, err := copyFrom(int(at), "", initproto.Mount{})
	if err != nil {
		return err
	}
	defer t.close()
	if err := t.mapIDs(plan); err != nil {
		return err
	}
	return t.attach(int(at))
}

// mapIDs shifts the owners of a tree's files to the IDs of the container's user namespace.
func (t tree) mapIDs(plan *initproto.Plan) error {
	namespace, err := unix.Open(plan.Users.Mapping, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return errors.New("open the user namespace: " + err.Error())
	}
	defer unix.Close(namespace)                                                           //nolint:errcheck // it only names the namespace
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(namespace)} //nolint:gosec // a descriptor
	if err := unix.MountSetattr(int(t), "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr); err != nil {
		return errors.New("a user namespace needs a file system with ID-mapped mounts, such as ext4, XFS or Btrfs: " + err.Error())
	}
	return nil
}

// reopen opens an output file again, through the ID-mapped mount. The thread that copies the output acts as the file's owner,
// who could otherwise be the machine's root. If a download has replaced the file, the descriptor stays as it is.
func reopen(fd int, path string) error {
	found, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(found) //nolint:errcheck // it only names the file
	var before, now unix.Stat_t
	if err := errors.Join(unix.Fstat(fd, &before), unix.Fstat(found, &now)); err != nil || before.Ino != now.Ino || before.Dev != now.Dev {
		return err
	}
	again, err := unix.Open(descriptorPath(found), unix.O_WRONLY|unix.O_APPEND|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Dup3(again, fd, 0), unix.Close(again))
}

// createAs sets the owner and the group of the files that this thread creates. The thread keeps its capabilities.
func createAs(id int) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var had [2]unix.CapUserData
	err := errors.Join(unix.Capget(&header, &had[0]), unix.Setfsgid(id), unix.Setfsuid(id), unix.Capset(&header, &had[0]),
		unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)) // new IDs reset it
	if err != nil {
		return errors.New("change the owner of new files: " + err.Error())
	}
	return nil
}
