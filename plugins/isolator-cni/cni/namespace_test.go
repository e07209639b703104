//go:build linux

package cni

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A container that has detached the folder of the namespaces gets none of their mounts. For that, the folder must be mounted before any
// container starts, and must not pass its mounts on to /run.
func TestNamespacesStayInTheirFolder(t *testing.T) {
	t.Parallel()
	i := &Isolator{data: t.TempDir()}
	var mounts []byte
	err := kernel.OnOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		if err := errors.Join(unix.Mount("run", "/run", "tmpfs", 0, ""), unix.Mount("", "/run", "", unix.MS_SHARED, "")); err != nil {
			return err
		}
		if _, err := i.Recover(t.Context(), isolator.RecoverRequest{Instance: "test"}); err != nil {
			return err
		}
		const path = netns.Dir + "/sample"
		if err := errors.Join(os.WriteFile(path, nil, 0o444), unix.Mount("/proc/self/ns/net", path, "", unix.MS_BIND, "")); err != nil {
			return err
		}
		if mounts, err = os.ReadFile("/proc/thread-self/mountinfo"); err != nil {
			return err
		}
		return unix.Unmount(netns.Dir, unix.MNT_DETACH)
	})
	if n := strings.Count(string(mounts), "/sample "); err != nil || n != 1 {
		t.Errorf("the namespace has %d mounts, want 1: %v", n, err)
	}
}
