//go:build linux

package replace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// stack mounts new versions on top of a file, as kernels before Linux 6.5 do.
func stack(c Container, path string, versions int) error {
	for range versions {
		tree, err := c.newSecret("stacked", &unix.Statx_t{Mode: 0o400})
		if err != nil {
			return err
		}
		err = unix.MoveMount(tree, "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH)
		if closeFD(tree); err != nil {
			return err
		}
	}
	return nil
}

// Once a container has reached maxSecretMounts, its files can still be replaced and stay read-only. That holds whether or not
// an earlier version is mounted under the file.
func TestFilesChangeAtTheLimitOfMounts(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test mounts files, so it must run as root")
	}
	dir := t.TempDir()
	often, once := filepath.Join(dir, "often"), filepath.Join(dir, "once")
	proc, err := unix.Open("/proc", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err = errors.Join(err, os.WriteFile(often, nil, 0o600), os.WriteFile(once, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer closeFD(proc)
	c := Container{Proc: proc}
	err = kernel.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		if err := errors.Join(stack(c, once, 1), stack(c, often, maxSecretMounts)); err != nil {
			return err
		}
		if err := errors.Join(changes(c, once), changes(c, often)); err != nil {
			return err
		}
		if n := strings.Count(readIn(proc, "thread-self/mountinfo"), often); n != maxSecretMounts-1 {
			return fmt.Errorf("the file has %d mounts, want one fewer than before", n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(once); err != nil || len(content) > 0 {
		t.Errorf("the disk has %q (%v)", content, err)
	}
}

func changes(c Container, path string) error {
	if err := c.File(path, "new"); err != nil {
		return err
	}
	if content, err := os.ReadFile(path); string(content) != "new" {
		return errors.Join(fmt.Errorf("%s has %q", path, content), err)
	}
	if err := os.WriteFile(path, nil, 0); !errors.Is(err, unix.EROFS) {
		return errors.Join(fmt.Errorf("%s isn't read-only", path), err)
	}
	return nil
}
