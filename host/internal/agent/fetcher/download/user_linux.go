package download

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// openAs is like openRegular, but with the rights of a user who has the given user and group ID.
func openAs(id uint32, name string) (file *os.File, err error) {
	err = kernel.OnOwnThread(func() (err error) {
		if err = switchThread(uintptr(id)); err == nil {
			file, err = openRegular(name)
		}
		return err
	})
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w: root in an image can fetch only files that everybody may read; use a secret or a volume instead. "+
			"If the file has credentials for a registry, such as docker.tar.gz, remove the URI and set images.docker_config on the agent", err)
	}
	return file, err
}

// switchThread changes the IDs of this thread alone, which also drops its capabilities. Go's own functions change all threads.
func switchThread(id uintptr) error {
	for _, call := range [][4]uintptr{{unix.SYS_SETGROUPS}, {unix.SYS_SETRESGID, id, id, id}, {unix.SYS_SETRESUID, id, id, id}} {
		if _, _, err := unix.RawSyscall(call[0], call[1], call[2], call[3]); err != 0 {
			return fmt.Errorf("switch to user %d: %w", id, err)
		}
	}
	return nil
}
