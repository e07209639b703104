package main

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// enterNamespace moves this thread.
func enterNamespace(fd, flag int) error {
	if flag == unix.CLONE_NEWNS {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
	}
	return unix.Setns(fd, flag)
}

// actAsOwner makes this thread use files as the owner of a folder.
func actAsOwner(folder int) error {
	var s unix.Stat_t
	if err := unix.Fstat(folder, &s); err != nil {
		return err
	}
	return actAs(int(s.Uid), int(s.Gid))
}

// actAs makes this thread use files with these IDs.
func actAs(uid, gid int) error {
	return errors.Join(unix.Setfsgid(gid), unix.Setfsuid(uid), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)) // new IDs reset it
}

// openInParent opens a path in the parent's sandbox. Missing folders are made by its owner. The parent's links can make that take seconds of
// CPU time, so it stays on this thread: with cgroups version 1, no other is in the container's cgroups.
func openInParent(plan *initproto.Plan, path string) (fd int, err error) {
	sandbox, err := openRoot(plan.ParentDir)
	if err != nil {
		return -1, err
	}
	defer sandbox.close()
	// Undo createAs first: Linux drops the right to ignore permissions only when the user changes from root to another one.
	self := unix.Geteuid()
	creator, _ := unix.SetfsuidRetUid(self)
	if err = actAsOwner(int(sandbox)); err == nil {
		fd, err = sandbox.target("/"+path, true)
	}
	if err == nil && path == initproto.SharedFolder {
		err = openToAll(fd)
	}
	if err = errors.Join(err, actAs(self, unix.Getegid())); creator != self {
		err = errors.Join(err, createAs(creator))
	}
	return fd, err
}

// openToAll lets every user write to a folder.
func openToAll(folder int) error {
	fd, err := unix.Openat(folder, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fchmod(fd, 0o777), unix.Close(fd))
}

// shareParentIPC puts the parent's shared memory and message queues in place of the machine's.
func shareParentIPC(plan *initproto.Plan) error {
	if plan.ParentMounts == "" {
		return nil
	}
	mounts, err := unix.Open(plan.ParentMounts, unix.O_RDONLY|unix.O_CLOEXEC, 0) // other threads may see another /proc
	if err != nil {
		return err
	}
	defer closeAll(mounts)
	var shm tree
	err = kernel.OnOwnThread(func() error {
		if err := enterNamespace(mounts, unix.CLONE_NEWNS); err != nil {
			return err
		}
		folder, err := openSystem("/dev/shm", unix.TMPFS_MAGIC)
		if err == nil {
			shm, err = copyFrom(folder, "", initproto.Mount{})
			closeAll(folder)
		}
		return err
	})
	if err != nil {
		return err
	}
	defer shm.close()
	if err := unix.Mount("", "/dev", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	err = unix.Mount("mqueue", "/dev/mqueue", "mqueue", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.EBUSY) { // there are none, or they're the machine's
		return err
	}
	return unix.MoveMount(int(shm), "", unix.AT_FDCWD, "/dev/shm", unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// visit moves this thread into a running container. From then on, the container controls every path, including /proc.
func visit(plan *initproto.Plan) (err error) {
	if realProc, err = openRoot("/proc"); err != nil {
		return err
	}
	if plan.Users != nil && plan.Users.Existing != "" {
		if err := openUsers(unix.AT_FDCWD, plan.Users.Existing); err != nil {
			return err
		}
	}
	if err := errors.Join(resetTimers(), leaveKeyring(), join(plan)); err != nil {
		return err
	}
	top, err := openRoot("/")
	if err != nil {
		return err
	}
	dir, err := top.open(plan.Dir)
	if err == nil && plan.Root != nil {
		if err = top.checkEntered(plan, dir, plan.Dir); err != nil {
			_ = unix.Close(dir)
		}
	}
	if err != nil { // it's gone, or the task has replaced it with a link into a folder that its user can't enter
		dir = int(top)
	}
	return errors.Join(checkIDs(plan), unix.Fchdir(dir))
}

// cgroupFD is where a visitor keeps the plan's Cgroup. It needn't hold the agent's ports, because it ends with the agent.
const cgroupFD = initproto.PortsFD

// openCgroup opens the plan's Cgroup, if it has one, while the machine's files are still in sight.
func openCgroup(plan *initproto.Plan) error {
	if plan.Cgroup == "" {
		return nil
	}
	folder, err := openRoot(plan.Cgroup)
	if err != nil {
		return err
	}
	defer folder.close()
	readsUntilJoin.Store(freeReads)
	return unix.Dup3(int(folder), cgroupFD, unix.O_CLOEXEC)
}
