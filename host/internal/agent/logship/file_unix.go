//go:build unix

package logship

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
)

func openNoLink(path string) (*os.File, error) {
	return plainfile.Open(path, os.O_RDONLY|unix.O_NOFOLLOW)
}

// describe also reports whether it's a regular file without other names.
func describe(f *os.File) (_ file, plain bool) {
	var s unix.Stat_t
	err := unix.Fstat(int(f.Fd()), &s)
	return file{f, fileID{s.Ino, born(f)}, s.Size, s.Blocks*512 < s.Size}, err == nil && s.Mode&unix.S_IFMT == unix.S_IFREG && s.Nlink <= 1
}

// skipHole moves the position to the next data. It returns false if there is none.
func (p *position) skipHole(f *os.File) bool {
	at, err := f.Seek(p.At, unix.SEEK_DATA)
	if err == nil {
		p.At = at
	}
	return !errors.Is(err, unix.ENXIO)
}
