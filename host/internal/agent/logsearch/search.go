package logsearch

import (
	"bytes"
	"iter"
	"os"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/logship"
	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
)

// sourceMemory is what a source needs while it's being read.
const sourceMemory = 2*pageSize + 16<<10

// Search is one request's search through several streams. Use it on one goroutine at a time.
type Search struct {
	Query
	// Turn is called before each read. It may wait, so that other requests get their turn.
	Turn func() error
	// Hold counts memory toward the request. A negative number releases it.
	Hold func(bytes int64) error
	// Err is the first error. After it, all sources end early.
	Err error
}

// TakeTurn calls Turn, unless the search has failed. It returns Err.
func (s *Search) TakeTurn() error {
	if s.Err == nil {
		s.Err = s.Turn()
	}
	return s.Err
}

// Source returns the selected lines of a stream, and the path of its oldest file. The path is "" if the stream has no file.
func (s *Search) Source(path string, origin logblock.Origin) (source logblock.Source, oldest string) {
	source.Blocks = s.blocks(path, origin)
	if s.last >= 0 {
		source.Blocks = lastLines(source.Blocks, s.last)
	}
	for f := range s.files(path) {
		source.Start = f.time()
		return source, f.from.Name()
	}
	return source, ""
}

// files yields a stream's files, oldest first.
func (s *Search) files(path string) iter.Seq[*file] {
	return func(yield func(*file) bool) {
		var current *os.File
		defer func() { _ = current.Close() }() // nothing was written
		for more := true; more && s.TakeTurn() == nil; {
			next, err := logship.Successor(path, current)
			_ = current.Close()
			if current, s.Err = next, err; next == nil {
				return
			}
			f := s.open(next)
			more = yield(f) && next.Name() != path // stop at the newest, or a busy task could keep the search going forever
			_ = f.times.Close()
		}
	}
}

func (s *Search) blocks(path string, origin logblock.Origin) iter.Seq[logblock.Block] {
	return func(yield func(logblock.Block) bool) {
		_ = s.Hold(sourceMemory) // a refusal cancels the request, which the next turn reports
		defer func() { _ = s.Hold(-sourceMemory) }()
		for f := range s.files(path) {
			for from, to := range f.spans() {
				if !f.send(logblock.Block{Origin: origin, AfterGap: from > f.sent}, from, to, yield) {
					return
				}
			}
		}
	}
}

// spans yields the parts of the file that match, with their context. The caller sends each before it takes the next.
func (f *file) spans() iter.Seq2[int64, int64] {
	return func(yield func(from, to int64) bool) {
		f.sent = f.skipEarlier()
		if f.pattern == nil {
			if f.last >= 0 && f.since.IsZero() && f.until.IsZero() { // a stream's last lines are among the last ones of its files
				f.sent = f.lineStart(f.size, f.last, 0)
			}
			yield(f.sent, f.size)
			return
		}
		owed := 0 // the lines after the last match
		for at := range f.matches(f.sent) {
			if at < f.sent { // another piece of a long line
				continue
			}
			if !yield(f.sent, f.skipLines(f.sent, owed, at)) || !yield(f.lineStart(at, f.before, f.sent), f.skipLines(at, 1, f.size)) {
				return
			}
			owed = f.after
		}
		yield(f.sent, f.skipLines(f.sent, owed, f.size))
	}
}

// send yields those lines of a span that were printed in the query's time. Lines without times may have been, so they all count.
func (f *file) send(b logblock.Block, at, to int64, yield func(logblock.Block) bool) bool {
	for f.sent = to; at < to; at += int64(len(b.Text)) {
		f.marks.Advance(at)
		_, text := f.around(at)
		if len(text) == 0 {
			break
		}
		b.Text, b.Time, b.Untimed = text[:min(int64(len(text)), to-at, f.marks.Next.Offset-at)], f.time(), f.marks.Time.IsZero()
		if (b.Untimed || f.covers(b.Time)) && !yield(b) {
			return false
		}
		b.AfterGap = false
	}
	return true
}

// lastLines yields the last n lines. It goes through the blocks twice, so that it needs no memory for the lines.
func lastLines(blocks iter.Seq[logblock.Block], n int) iter.Seq[logblock.Block] {
	return func(yield func(logblock.Block) bool) {
		whole, unfinished := 0, 0
		for b := range blocks {
			whole, unfinished = whole+bytes.Count(b.Text, lineBreak), 1-bytes.Count(b.Text[len(b.Text)-1:], lineBreak)
		}
		skip := whole + unfinished - n
		for b := range blocks {
			for ; skip > 0 && len(b.Text) > 0; skip-- {
				_, rest, found := bytes.Cut(b.Text, lineBreak)
				if b.Text = rest; !found {
					break
				}
			}
			if len(b.Text) > 0 && !yield(b) {
				return
			}
		}
	}
}
