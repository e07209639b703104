package main

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
)

// enterFolder changes to a folder, and makes it if it's missing. The path can't lead to a descriptor of this process, which may be open
// outside of the container. In a volume, it can't lead through a folder that the command's user can't enter.
func enterFolder(plan *initproto.Plan, path string) error {
	top, err := openRoot("/")
	if err != nil {
		return err
	}
	defer top.close()
	fd, err := top.workingFolder(plan, path)
	if err == nil {
		err = unix.Fchdir(fd)
		_ = unix.Close(fd)
	}
	if err != nil {
		return errors.New("enter the working directory " + path + ": " + err.Error())
	}
	return nil
}

// workingFolder is like target, for a folder that the command's user must be able to reach.
func (r root) workingFolder(plan *initproto.Plan, path string) (int, error) {
	existing := path
	fd, err := r.open(existing)
	for errors.Is(err, unix.ENOENT) && existing != "/" {
		existing = existing[:max(strings.LastIndexByte(existing, '/'), 1)]
		fd, err = r.open(existing)
	}
	if err != nil {
		return -1, err
	}
	if existing != path {
		err = r.checkAsUser(plan, fd, workdir.Check)
		_ = unix.Close(fd)
		if err != nil {
			return -1, err
		}
		if fd, err = r.target(path, true); err != nil {
			return -1, err
		}
	}
	if err := r.checkEntered(plan, fd, path); err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// checkEntered returns an error unless the command may start in a folder. path is where root found it.
func (r root) checkEntered(plan *initproto.Plan, folder int, path string) error {
	return r.checkAsUser(plan, folder, func(root, folder int) error { return workdir.CheckEntered(root, folder, path) })
}

// entersAll reports whether the command can enter every folder in its container. Root in a user namespace has no special rights in
// volumes that aren't mapped. A visitor doesn't know the volumes.
func entersAll(plan *initproto.Plan) bool {
	unmapped := plan.Visit || slices.ContainsFunc(plan.Volumes, func(v initproto.Mount) bool { return v.Unmapped })
	return plan.UID == 0 && (plan.Users == nil || !plan.Users.Confined || !unmapped) // not SwitchUser, which is also set for root with groups
}

// checkAsUser checks a folder while this thread has only the file permissions of the command's user.
func (r root) checkAsUser(plan *initproto.Plan, folder int, check func(root, folder int) error) error {
	if entersAll(plan) || workdir.SameMount(int(r), folder) {
		return nil
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var had [2]unix.CapUserData
	hadGroups, err := unix.Getgroups()
	if err := errors.Join(err, unix.Capget(&header, &had[0])); err != nil {
		return err
	}
	groups := make([]int, len(plan.Groups))
	for i, id := range plan.Groups {
		groups[i] = plan.MachineID(id)
	}
	none := had
	none[0].Effective, none[1].Effective = 0, 0
	hadGID, err1 := unix.SetfsgidRetGid(plan.MachineID(plan.GID))
	hadUID, err2 := unix.SetfsuidRetUid(plan.MachineID(plan.UID))
	if err = errors.Join(err1, err2, unix.Setgroups(groups), unix.Capset(&header, &none[0])); err == nil {
		err = check(int(r), folder)
	}
	return errors.Join(err, unix.Capset(&header, &had[0]), unix.Setgroups(hadGroups), unix.Setfsgid(hadGID), unix.Setfsuid(hadUID),
		unix.Capset(&header, &had[0]), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)) // changing IDs affects both the capabilities and this flag
}
