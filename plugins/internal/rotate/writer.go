//go:build unix

package rotate

import (
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
)

// Writer writes to a file in a sandbox, and starts a new one when it's full. It records the lines' times beside the file.
type Writer struct {
	Rotation
	Sandbox, File int    // file descriptors
	Before        func() // called before each new file, unless it's nil

	times times
}

// Write avoids splitting a line across files where it can.
func (w *Writer) Write(b []byte) (written int, err error) {
	for written < len(b) {
		var s unix.Stat_t // check the size each time, because others write to the file too
		if err := unix.Fstat(w.File, &s); err != nil {
			return written, err
		}
		part := w.Fitting(b[written:], s.Size)
		if len(part) == 0 {
			if err := w.next(); err != nil {
				return written, err
			}
			continue
		}
		w.mark(part, s.Size)
		n, err := unix.Write(w.File, part)
		if err != nil || n == 0 {
			return written, err
		}
		written, w.InLine = written+n, part[n-1] != '\n'
	}
	return written, nil
}

// next starts a new file. If it can't, for example because the task interferes, it truncates the current file instead.
func (w *Writer) next() error {
	if w.Before != nil {
		w.Before()
	}
	w.CloseTimes()
	for n := w.Files; n > 0; n-- { // the times go first, so that a reader never finds a file beside the times of another
		_ = unix.Renameat(w.Sandbox, timemark.FileOf(w.Numbered(n-1)), w.Sandbox, timemark.FileOf(w.Numbered(n)))
		_ = unix.Renameat(w.Sandbox, w.Numbered(n-1), w.Sandbox, w.Numbered(n)) // it may not exist yet
	}
	file, err := w.create(w.Name)
	if err != nil {
		return unix.Ftruncate(w.File, 0)
	}
	_ = unix.Close(w.File) // all data has been written
	w.File = file
	return nil
}

func (w *Writer) create(name string) (int, error) {
	return unix.Openat(w.Sandbox, name, unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o644)
}
