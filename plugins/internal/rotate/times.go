//go:build unix

package rotate

import (
	"bytes"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
)

// times is the file with the marks of the current output file. It's created with the first mark, so a silent command has none.
type times struct {
	file int // 0 while it isn't open
	// last is the time of the last mark, and size the output file's size at that time.
	last time.Time
	size int64
}

// Begin gives a time to the lines that the agent has written before the command's start, such as those about its image.
func (w *Writer) Begin() {
	var s unix.Stat_t
	if unix.Fstat(w.File, &s) == nil && s.Size > 0 {
		w.mark(nil, 0)
	}
}

// mark records the time of the first line that begins in part, which is about to follow size bytes. It ignores errors, because the
// output matters more than its times.
func (w *Writer) mark(part []byte, size int64) {
	if size < w.times.size { // the file was truncated
		w.CloseTimes()
	}
	mark := timemark.Mark{Offset: size, Time: time.Now()}
	if mark.Time.Sub(w.times.last) < timemark.Interval {
		return
	}
	if w.InLine && w.times.file > 0 {
		end := bytes.IndexByte(part, '\n')
		if end < 0 {
			return
		}
		mark.Offset += int64(end) + 1
	}
	if w.times.file <= 0 {
		w.openTimes()
	}
	w.times.last, w.times.size = mark.Time, size
	encoded := mark.Encode()
	_, _ = unix.Write(w.times.file, encoded[:])
}

func (w *Writer) openTimes() {
	if w.Before != nil {
		w.Before()
	}
	name := timemark.FileOf(w.Name)
	_ = unix.Unlinkat(w.Sandbox, name, 0)
	w.times.file, _ = w.create(name)
}

// CloseTimes closes the file with the times, if it's open. The next Write would replace it.
func (w *Writer) CloseTimes() {
	if w.times.file > 0 {
		_ = unix.Close(w.times.file)
	}
	w.times = times{}
}
