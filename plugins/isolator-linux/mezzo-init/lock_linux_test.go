package main

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
)

// Without user namespaces, a container still gets /proc, and /proc/sys is read-only even without the mount that covers it.
func TestProcWithoutUserNamespaces(t *testing.T) { //nolint:paralleltest // another test waits for all children
	if unix.Geteuid() != 0 || !callfilter.Available() {
		t.Fatal("this test needs root and seccomp")
	}
	folder := t.TempDir()
	err := kernel.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), callfilter.Forbid(callfilter.UserNamespaces)); err != nil {
			return err
		}
		r, err := openRoot(folder)
		if err != nil {
			return err
		}
		defer r.close()
		if err := r.mountSystem(&initproto.Plan{Root: &initproto.Root{}}); err != nil {
			return err
		}
		if err := unix.Unmount(folder+"/proc/sys", 0); err != nil {
			return err
		}
		fd, err := unix.Open(folder+"/proc/sys/kernel/hostname", unix.O_WRONLY|unix.O_CLOEXEC, 0)
		if closeAll(fd); !errors.Is(err, unix.EROFS) {
			t.Errorf("open a setting for writing: %v", err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
