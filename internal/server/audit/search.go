package audit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// maxLine is longer than any record, even if each of its characters is escaped.
const maxLine = 128 << 10

// Result is a daemon's answer to a search.
type Result struct {
	Daemon

	// Records are the latest matches, oldest first. More is set if earlier matches were left out.
	Records []Record `json:"records"`
	More    bool     `json:"more,omitempty"`
	// Oldest is the time of the oldest record, not counting the overflow files (see trail). It's zero if there is no such record.
	Oldest time.Time `json:"oldest,omitzero"`
	// OldestOverflow is like Oldest, for the overflow files. It's set only if older overflow records may have been deleted.
	OldestOverflow time.Time `json:"oldest_overflow,omitzero"`
	// Lost is how many records the daemon failed to write. The count may be incomplete, because a search may not read every file.
	Lost int `json:"lost,omitempty"`
}

// Search returns the latest records that match. Their memory counts toward the request's admission limits; see admit.From.
func (a *Auditor) Search(ctx context.Context, q Query) (Result, error) {
	t := a.trail
	if t == nil {
		return Result{}, errors.New("this daemon keeps no audit records")
	}
	t.mu.Lock() // so that no file is rotated between being listed and being opened
	regular, err := t.regular.open()
	overflow, overflowErr := t.overflow.open()
	s := search{Query: q, lost: t.lost}
	t.mu.Unlock()
	defer closeAll(slices.Concat(regular, overflow))
	if err = errors.Join(err, overflowErr); err != nil {
		return Result{}, fmt.Errorf("open audit records: %w", err)
	}
	result := Result{Daemon: t.daemon, Records: []Record{}, Oldest: oldest(regular)}
	if len(overflow) >= filesEach {
		result.OldestOverflow = oldest(overflow)
	}
	for _, files := range [][]*os.File{regular, overflow} {
		found, err := s.latest(ctx, files)
		if err != nil {
			return Result{}, err
		}
		result.Records = append(result.Records, found...)
	}
	result.Records, result.More = Latest(result.Records, q.Limit)
	result.Lost = s.lost
	return result, nil
}

// Latest sorts records by time, and returns the newest ones, up to limit. It also reports whether it left any out.
func Latest(records []Record, limit int) (latest []Record, more bool) {
	slices.SortStableFunc(records, func(a, b Record) int { return a.Time.Compare(b.Time) })
	return records[max(0, len(records)-limit):], len(records) > limit
}

// open opens the series' files, oldest first. The caller must close them, even after an error.
func (s *series) open() (files []*os.File, _ error) {
	folder, name := filepath.Split(s.out.Filename)
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), strings.TrimSuffix(name, extension)) || filepath.Ext(e.Name()) != extension {
			continue
		}
		switch f, err := os.Open(filepath.Join(folder, e.Name())); {
		case err == nil:
			files = append(files, f)
		case !errors.Is(err, fs.ErrNotExist): // a missing file is fine: old files are deleted in the background
			return files, err
		}
	}
	return files, nil
}

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close() // the file was only read, so a Close error loses no data
	}
}

func oldest(files []*os.File) time.Time {
	for _, f := range files {
		for lines := linesOf(f); lines.Scan(); {
			if r := (Record{}); json.Unmarshal(lines.Bytes(), &r) == nil {
				return r.Time
			}
		}
	}
	return time.Time{}
}

// linesOf returns a scanner over a file's lines. It splits overlong lines, such as the run of zeros that a power failure can leave.
func linesOf(f *os.File) *bufio.Scanner {
	lines := bufio.NewScanner(io.NewSectionReader(f, 0, 1<<62))
	lines.Buffer(make([]byte, maxLine), maxLine)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		return bufio.ScanLines(data, atEOF || len(data) == maxLine)
	})
	return lines
}

type search struct {
	Query

	lost int
}

// latest returns the latest matching records in the given files. It returns up to Limit+1, so the caller can tell whether there are more.
func (s *search) latest(ctx context.Context, files []*os.File) (found []Record, _ error) {
	for _, f := range slices.Backward(files) {
		info, err := f.Stat()
		if len(found) > s.Limit || err == nil && info.ModTime().Add(time.Minute).Before(s.Since) { // add a minute: mtimes are imprecise
			break
		}
		more, err := s.scan(ctx, f, s.Limit+1-len(found))
		if err != nil {
			return nil, err
		}
		if err := admit.From(ctx).Hold(memoryOf(more)); err != nil {
			return nil, err
		}
		found = append(more, found...)
	}
	return found, nil
}

// scan returns the last matches in a file. It skips lines that a crash or a full disk has cut off.
func (s *search) scan(ctx context.Context, f *os.File, most int) (found []Record, _ error) {
	lines, mayMatch := linesOf(f), s.prefilter()
	for lines.Scan() && ctx.Err() == nil {
		var r Record
		if !mayMatch(lines.Bytes()) || json.Unmarshal(lines.Bytes(), &r) != nil {
			continue
		}
		if !r.Time.Before(s.Since) {
			s.lost += r.LostBefore
		}
		if s.matches(&r) {
			found = append(found[max(0, len(found)+1-most):], r)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read audit records: %w", err)
	}
	return found, ctx.Err()
}

// prefilter returns a function that rules out most nonmatching lines much faster than decoding them would.
func (s *search) prefilter() func(line []byte) bool {
	texts := []string{s.Principal, s.Object, strings.ToUpper(s.Action)}
	if s.Denied {
		texts = append(texts, Denied)
	}
	var needed [][]byte
	for _, text := range texts {
		quoted, _ := json.Marshal(text) // can't fail for a string
		needed = append(needed, quoted[1:len(quoted)-1])
	}
	return func(line []byte) bool {
		lacks := func(part []byte) bool { return !bytes.Contains(line, part) }
		return !slices.ContainsFunc(needed, lacks) || bytes.Contains(line, []byte(`"lost_before"`))
	}
}

// memoryOf estimates the memory that records use, counting both their decoded and their encoded form.
func memoryOf(records []Record) (size int64) {
	const fixed = 400
	for _, r := range records {
		size += 2 * int64(fixed+len(r.Object)+len(r.Command)+len(r.Reason))
	}
	return size
}
