package otlp

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
	"unicode/utf8"
)

// These limits keep a task from using up the plugin's memory by printing very long lines, or very many.
const (
	// maxLine is the length at which a line is split. Loki refuses lines over 256 KiB.
	maxLine = 64 << 10
	// maxLines is the most lines in one request.
	maxLines = 1000
)

// maxTimeAge is how long a retried request keeps its original timestamps. The limit exists because Loki refuses lines
// that are an hour older than the newest line in their stream.
const maxTimeAge = 30 * time.Minute

// position says how much of a stream has been handled. Like the output itself, it survives a plugin restart, but
// perhaps not a machine crash.
type position struct {
	// Offset is the offset of the next byte that the plugin expects.
	Offset int64 `json:"offset"`
	// Unsent holds an incomplete line that hasn't been sent yet. Its bytes come right before Offset.
	Unsent []byte `json:"unsent,omitempty"`
	// Tried is the timestamp of the lines in the last failed request. It's zero if no retry is pending.
	Tried time.Time `json:"tried,omitzero"`
}

// nextTime returns the timestamp for the next lines. A retry reuses the failed request's timestamp, because the
// receiver may have kept some of the lines, and can only recognize duplicates by their timestamps.
func (p *position) nextTime() time.Time {
	if time.Since(p.Tried).Abs() < maxTimeAge {
		return p.Tried
	}
	return time.Now()
}

// saveTried records the timestamp of a failed request. If saving fails too, the retry just gets a new timestamp.
func (p *position) saveTried(file string, at time.Time) {
	if !p.Tried.Equal(at) {
		p.Tried = at
		_ = p.saveAfter(file, func() error { return nil })
	}
}

func loadPosition(file string) (position, error) {
	var p position
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("read how much output was sent: %w", err)
	}
	if json.Unmarshal(data, &p) != nil { // the stream is new, or a power failure left the file half-written
		return position{}, nil
	}
	return p, nil
}

// saveAfter calls send, and saves the position if send succeeds. It writes the position to a temporary file first, so
// that a full disk causes an error before anything is sent. Otherwise, the plugin could resend the same lines forever.
func (p *position) saveAfter(file string, send func() error) error {
	data, err := json.Marshal(p)
	next := file + ".new"
	if err == nil {
		err = os.WriteFile(next, data, 0o600)
	}
	if err == nil {
		err = send()
	}
	if err != nil {
		_ = os.Remove(next) // it may not exist
		return err
	}
	return os.Rename(next, file)
}

// unseen returns the part of data that hasn't been handled yet. The agent repeats bytes after errors and crashes.
func (p *position) unseen(offset int64, data []byte) []byte {
	p.Offset = max(p.Offset, offset)
	return data[min(p.Offset-offset, int64(len(data))):]
}

// advance returns up to limit lines from the start of data for the next request, and moves the position past them.
func (p *position) advance(data []byte, limit int) (lines []line, rest []byte) {
	p.Tried = time.Time{}
	text, end := slices.Concat(p.Unsent, data), p.Offset+int64(len(data))
	for len(lines) < limit {
		first, after, complete := cutLine(text)
		if !complete {
			p.Offset, p.Unsent = end, text
			return lines, nil
		}
		lines, text = append(lines, line{string(first), end - int64(len(text))}), after
	}
	// The first line included all of Unsent, because Unsent never holds a complete line. So text is now a suffix of data.
	p.Offset, p.Unsent = end-int64(len(text)), nil
	return lines, text
}

// cutLine returns the first line without its line break, or the first piece of a line that is too long.
func cutLine(text []byte) (line, after []byte, complete bool) {
	if end := bytes.IndexByte(text[:min(len(text), maxLine+1)], '\n'); end >= 0 {
		return bytes.TrimSuffix(text[:end], []byte("\r")), text[end+1:], true
	}
	if len(text) <= maxLine {
		return nil, text, false
	}
	end := maxLine
	for end > maxLine-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end], text[end:], true
}
