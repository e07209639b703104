package main

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// With cgroups version 1, the container pays only for the thread that sets it up. The test gives that thread its own
// umask, so the folder's mode shows which thread created it.
func TestPathInParentIsOpenedOnThisThread(t *testing.T) {
	t.Parallel()
	plan, owner := &initproto.Plan{}, os.Geteuid()
	if plan.ParentDir = t.TempDir(); owner == 0 {
		owner = 65534
	}
	var made, later unix.Stat_t
	err := kernel.OnOwnThread(func() error {
		if err := errors.Join(os.Chown(plan.ParentDir, owner, -1), unix.Unshare(unix.CLONE_FS)); err != nil {
			return err
		}
		unix.Umask(0o054)
		fd, err := openInParent(plan, "new")
		if err != nil {
			return err
		}
		defer closeAll(fd)
		return errors.Join(unix.Fstat(fd, &made), unix.Mkdirat(fd, "later", 0o700), unix.Fstatat(fd, "later", &later, 0))
	})
	if err != nil {
		t.Fatal(err)
	}
	if mode := made.Mode & 0o777; mode != 0o701 || int(made.Uid) != owner {
		t.Errorf("new folder: got mode %o and owner %d, want 701 and %d", mode, made.Uid, owner)
	}
	if int(later.Uid) != os.Geteuid() {
		t.Errorf("the thread still acts as user %d", later.Uid)
	}
}

// For a user namespace, the thread creates files as another user, but keeps root's rights. It must not use those in the parent's sandbox.
func TestPathInParentWithUserNamespace(t *testing.T) {
	t.Parallel()
	const mappedRoot, owner = 70000, 65534
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root")
	}
	plan := &initproto.Plan{}
	plan.ParentDir = t.TempDir()
	if err := errors.Join(os.Chown(plan.ParentDir, owner, -1), os.Mkdir(plan.ParentDir+"/closed", 0o700)); err != nil {
		t.Fatal(err)
	}
	var later unix.Stat_t
	err := kernel.OnOwnThread(func() error {
		if err := createAs(mappedRoot); err != nil {
			return err
		}
		if fd, err := openInParent(plan, "closed/new"); err == nil {
			closeAll(fd)
			t.Error("opened a path in a folder that the sandbox's owner can't enter")
		}
		return errors.Join(unix.Mkdir(plan.ParentDir+"/closed/later", 0o700), unix.Stat(plan.ParentDir+"/closed/later", &later))
	})
	if err != nil || later.Uid != mappedRoot || later.Gid != mappedRoot {
		t.Errorf("afterward, the thread creates files as %d:%d, not as the mapped root (error: %v)", later.Uid, later.Gid, err)
	}
}
