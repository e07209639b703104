//go:build linux

package resolver

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

func TestSharedMountsAreNotCovered(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root")
	}
	for propagation, want := range map[uintptr]string{unix.MS_PRIVATE: "ours", unix.MS_SHARED: "theirs"} {
		folder := t.TempDir()
		ours, theirs := filepath.Join(folder, "ours"), filepath.Join(folder, "theirs")
		err := kernel.OnOwnThread(func() error {
			if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
				return err
			}
			if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
				return err
			}
			err := errors.Join(unix.Mount("", folder, "tmpfs", 0, ""), unix.Mount("", folder, "", propagation, ""),
				os.WriteFile(ours, []byte("ours"), 0o600), os.WriteFile(theirs, []byte("theirs"), 0o600))
			tree, err1 := unix.OpenTree(unix.AT_FDCWD, ours, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
			table, err2 := os.ReadFile("/proc/thread-self/mountinfo")
			refusal := cover(theirs, tree, table)
			if got, _ := os.ReadFile(theirs); string(got) != want {
				t.Errorf("the file is %q, want %q: %v", got, want, refusal)
			}
			return errors.Join(err, err1, err2, unix.Close(tree))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
