package callfilter_test

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
)

func TestForbidSetID(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	open := func(path string, flags int, mode uint32) error {
		fd, err := unix.Open(path, flags|unix.O_CLOEXEC, mode)
		if err == nil {
			err = errors.Join(unix.Fchmod(fd, 0o700), unix.Close(fd))
		}
		return err
	}
	calls := map[string]func(mode uint32) error{
		"create":    func(mode uint32) error { return open(folder+"/new", unix.O_CREAT|unix.O_WRONLY, mode) },
		"O_TMPFILE": func(mode uint32) error { return open(folder, unix.O_TMPFILE|unix.O_WRONLY, mode) },
		"mknod":     func(mode uint32) error { return unix.Mknod(folder+"/node", unix.S_IFREG|mode, 0) },
		"chmod":     func(mode uint32) error { return unix.Chmod(folder, mode) },
	}
	err := kernel.OnOwnThread(func() error {
		if err := errors.Join(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), callfilter.ForbidSetID()); err != nil {
			return err
		}
		for name, call := range calls {
			if plain, user, group := call(0o1755), call(0o4755), call(0o2755); plain != nil || !errors.Is(user, unix.EPERM) || !errors.Is(group, unix.EPERM) {
				t.Errorf("%s: plain: %v, setuid: %v, setgid: %v", name, plain, user, group)
			}
		}
		if _, err := unix.Openat2(unix.AT_FDCWD, folder, &unix.OpenHow{}); !errors.Is(err, unix.ENOSYS) {
			t.Errorf("openat2: %v", err)
		}
		return open(folder, unix.O_DIRECTORY, 0o6755) // the mode means nothing here
	})
	if err != nil {
		t.Fatal(err)
	}
}
