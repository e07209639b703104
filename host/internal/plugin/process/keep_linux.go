package process

import (
	"fmt"
	"os"
)

// keep preserves the program by holding its file open. Linux doesn't allow writes to a running program, so an upgrade
// has to replace the file, and the file descriptor still refers to the old version.
func (b *Binary) keep(string) (path string, release func(), err error) {
	const descriptor = "/proc/self/fd/%d"
	f, err := os.Open(fmt.Sprintf(descriptor, b.file.Fd()))
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf(descriptor, f.Fd()), func() { _ = f.Close() }, nil
}
