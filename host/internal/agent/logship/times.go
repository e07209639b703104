package logship

import (
	"bufio"
	"io"
	"math"
	"os"
	"path/filepath"
	"sort"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// maxTimes limits the marks that are read for one piece, because a task can forge them.
const maxTimes = 16 << 10

// OpenTimes opens the marks of an output file that was just opened.
func OpenTimes(output *os.File) (*os.File, error) {
	folder, name := filepath.Split(output.Name())
	return Open(filepath.Join(folder, timemark.FileOf(name)))
}

// timesOf returns the times of the size bytes that p has just passed in an output file, if the runtime has recorded any.
func (p *position) timesOf(output *os.File, size int64) (times []logger.Time) {
	marks, err := OpenTimes(output)
	if err != nil {
		return nil
	}
	defer func() { _ = marks.Close() }() // nothing was written
	from := func(n int) io.Reader {
		return io.NewSectionReader(marks, int64(n)*timemark.Size, maxTimes*timemark.Size)
	}
	start := p.At - size
	later := sort.Search(math.MaxInt32, func(n int) bool { return timemark.Read(from(n)).Offset > start })
	c := timemark.NewCursor(bufio.NewReader(from(max(later-1, 0))))
	for at := start; at < p.At && !c.Time.IsZero(); at = c.Next.Offset {
		c.Advance(at)
		times = append(times, logger.Time{Offset: p.Sent - (p.At - at), Printed: c.Time})
	}
	return times
}
