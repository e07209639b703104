package logsearch

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"iter"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/logship"
	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
)

// pageSize is how much is read at a time, and the most text that a block has.
const pageSize = 64 << 10

var lineBreak = []byte{'\n'}

// file reads the part of an output file that existed when it was opened.
type file struct {
	*Search
	from, times *os.File // times is nil if the runtime has recorded none
	size        int64
	modified    time.Time
	marks       *timemark.Cursor
	// sent is the offset up to which the file has been yielded or skipped.
	sent int64
	// page caches the bytes at pageAt.
	page   []byte
	pageAt int64
}

func (s *Search) open(from *os.File) *file {
	f := &file{Search: s, from: from}
	if info, err := from.Stat(); err != nil {
		s.Err = err
	} else {
		f.size, f.modified = info.Size(), info.ModTime()
	}
	f.times, _ = logship.OpenTimes(from)
	f.marks = timemark.NewCursor(bufio.NewReader(f))
	return f
}

// Read reads the file's marks. A task can make that file as large as it likes, so this takes turns, too.
func (f *file) Read(b []byte) (int, error) {
	if err := f.TakeTurn(); err != nil {
		return 0, err
	}
	return f.times.Read(b)
}

// time returns when the lines at the cursor were printed. Without marks, it returns the latest time at which that can have been.
func (f *file) time() time.Time { return cmp.Or(f.marks.Time, f.modified) }

// skipEarlier returns the offset of the first line that may have been printed in the query's time.
func (f *file) skipEarlier() (at int64) {
	if f.modified.Add(time.Second).Before(f.since) { // the file system's clock is coarse
		return f.size
	}
	for !f.marks.Time.IsZero() && !f.covers(f.marks.Time) && at < f.size {
		at = max(at, f.marks.Next.Offset)
		f.marks.Advance(at)
	}
	return min(at, f.size)
}

// read fills a buffer from an offset, and returns the part that it has filled. That is empty once the search has failed.
func (f *file) read(buffer []byte, at int64) []byte {
	if f.TakeTurn() != nil {
		return nil
	}
	n, err := f.from.ReadAt(buffer[:min(int64(len(buffer)), f.size-at)], at)
	if err != nil && !errors.Is(err, io.EOF) {
		f.Err = err
	}
	return buffer[:n]
}

// around splits the page that has the byte at an offset. The second part begins with that byte, and is empty if there is none.
func (f *file) around(at int64) (before, rest []byte) {
	if start := at - at%pageSize; f.page == nil || start != f.pageAt {
		if f.page == nil {
			f.page = make([]byte, min(f.size, pageSize))
		}
		f.page, f.pageAt = f.read(f.page[:cap(f.page)], start), start
	}
	n := min(int(at-f.pageAt), len(f.page))
	return f.page[:n], f.page[n:]
}

// lineStart returns the start of the line that comes n lines before the one at an offset, but not less than limit.
func (f *file) lineStart(at int64, n int, limit int64) int64 {
	for ; at > limit && f.Err == nil; at-- {
		before, rest := f.around(at - 1)
		if len(rest) > 0 && rest[0] == '\n' {
			if n--; n < 0 {
				break
			}
		}
		at -= int64(len(before) - (bytes.LastIndexByte(before, '\n') + 1))
	}
	return max(at, limit)
}

// skipLines returns the offset after the next n line breaks, but not more than limit.
func (f *file) skipLines(at int64, n int, limit int64) int64 {
	for n > 0 && at < limit {
		_, rest := f.around(at)
		if len(rest) == 0 {
			break
		}
		line, _, whole := bytes.Cut(rest, lineBreak)
		if at += int64(len(line)); whole {
			at, n = at+1, n-1
		}
	}
	return min(at, limit)
}

// matches yields an offset in each line that the pattern matches. A line that is longer than a page is searched in pieces that overlap.
func (f *file) matches(at int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		literal, _ := f.pattern.LiteralPrefix()
		prefix, buffer := []byte(literal), make([]byte, min(f.size, pageSize))
		for at < f.size {
			text := f.read(buffer, at)
			if len(text) == 0 {
				return
			}
			next := at + int64(len(text))
			if end := bytes.LastIndexByte(text, '\n') + 1; next < f.size && end > 0 {
				text, next = text[:end], at+int64(end)
			} else if next < f.size && len(text) > maxPattern {
				next -= maxPattern
			}
			for start, line := range linesWith(text, prefix) {
				if f.pattern.Match(line) && !yield(at+int64(start)) {
					return
				}
			}
			at = next
		}
	}
}

// linesWith yields the lines that contain a text, without their line breaks, and where they start.
func linesWith(text, wanted []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for at := 0; at < len(text); {
			found := bytes.Index(text[at:], wanted)
			if found < 0 {
				return
			}
			at += bytes.LastIndexByte(text[at:at+found], '\n') + 1
			line, _, _ := bytes.Cut(text[at:], lineBreak)
			if !yield(at, bytes.TrimSuffix(line, []byte{'\r'})) {
				return
			}
			at += len(line) + 1
		}
	}
}
