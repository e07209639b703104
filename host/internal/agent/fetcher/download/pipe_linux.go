package download

import (
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// makePipe creates a named pipe. os.Root has no method for that.
func makePipe(root *os.Root, name string) error {
	folder, err := root.OpenFile(path.Dir(name), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer folder.Close() //nolint:errcheck // only read from
	return unix.Mkfifoat(int(folder.Fd()), path.Base(name), 0o600)
}
