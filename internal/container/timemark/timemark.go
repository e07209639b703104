// Package timemark is the format in which runtimes record when a command has printed its lines.
//
// Each output file has a hidden file beside it, such as .stdout.times, which is rotated with it. That file is a list of marks.
// A mark is two little-endian 64-bit numbers: the offset at which a line begins, and the Unix time in nanoseconds at which it
// was printed. The lines up to the next mark were printed within Interval. A task can change the file, so readers trust nothing in it.
//
// The package has few imports, because mezzo-init links it.
package timemark

import (
	"encoding/binary"
	"io"
	"math"
	"strings"
	"time"
)

const (
	// Size is the length of an encoded mark.
	Size = 16
	// Interval is the shortest time between two marks.
	Interval = 50 * time.Millisecond
)

// Mark says when the line at an offset was printed.
type Mark struct {
	Offset int64
	Time   time.Time
}

// FileOf returns the name of the file that has an output file's marks.
func FileOf(name string) string { return "." + name + ".times" }

// IsFile reports whether a name is that of the marks of stdout, stderr or one of their rotated files.
func IsFile(name string) bool {
	return strings.HasPrefix(name, ".std") && strings.HasSuffix(name, ".times")
}

// Encode returns the mark as it's stored.
func (m Mark) Encode() (b [Size]byte) {
	binary.LittleEndian.PutUint64(b[:], uint64(m.Offset))           //nolint:gosec // Read converts it back
	binary.LittleEndian.PutUint64(b[8:], uint64(m.Time.UnixNano())) //nolint:gosec // the same
	return b
}

// Read returns the next mark. If there is none, the mark has the highest offset and no time.
func Read(r io.Reader) Mark {
	var b [Size]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return Mark{Offset: math.MaxInt64}
	}
	offset, nanoseconds := binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])
	return Mark{int64(offset), time.Unix(0, int64(nanoseconds))} //nolint:gosec // see Encode
}

// Cursor goes forward through a list of marks. Time applies to the output before Next.Offset, and is zero if there are no marks.
type Cursor struct {
	Time time.Time
	Next Mark
	from io.Reader
}

// NewCursor returns a cursor at the first mark, which also stands for any output before it.
func NewCursor(r io.Reader) *Cursor { return &Cursor{Time: Read(r).Time, Next: Read(r), from: r} }

// Advance moves to the mark that applies to an offset.
func (c *Cursor) Advance(offset int64) {
	for c.Next.Offset <= offset && !c.Next.Time.IsZero() {
		c.Time, c.Next = c.Next.Time, Read(c.from)
	}
}
