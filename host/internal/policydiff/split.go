package policydiff

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// maxEntry limits the size of an entry. Real entries are far smaller, even if they're indented.
const maxEntry = 4 << 20

// splitter finds a log's entries: JSON objects, on their own or in arrays. Unlike a JSON decoder, it continues after a broken entry.
type splitter struct {
	// found is called with each entry, which may be invalid JSON. For a broken line, the entry is nil and problem says what's wrong.
	found func(line int, entry []byte, problem string)

	line, start  int // the current line, and the line where entry began
	array        int // the line where the open array began, or 0
	entry        []byte
	depth        int
	quoted, skip bool // quoted is set inside a string; skip is set right after a backslash
}

// split reads a log, which may be gzipped, until it ends or stop returns an error.
func split(r io.Reader, found func(line int, entry []byte, problem string), stop func() error) error {
	in, s := bufio.NewReaderSize(textfile.NewReader(r), 64<<10), splitter{found: found}
	magic, _ := in.Peek(2) // if Peek fails, the next read returns the error again
	packed := bytes.Equal(magic, []byte{0x1f, 0x8b})
	if packed {
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			found(1, nil, "the gzip data is damaged: "+err.Error())
			return stop()
		}
		in = bufio.NewReaderSize(textfile.NewReader(unpacked), 64<<10)
	}
	for stop() == nil {
		text, err := in.ReadBytes('\n')
		s.line++
		s.read(bytes.TrimRight(text, " \t\r\n"))
		switch {
		case err == nil:
			continue
		case !errors.Is(err, io.EOF) && !packed:
			return err
		case !errors.Is(err, io.EOF):
			found(s.line, nil, "the gzip data is damaged, and the rest is lost: "+err.Error())
		case s.depth > 0:
			s.cutOff()
		case s.array > 0:
			found(s.array, nil, "the array is cut off")
		}
		break
	}
	return stop()
}

// read processes one line, without its line ending.
func (s *splitter) read(text []byte) {
	if s.depth > 0 && len(text) > 0 && (text[0] == '{' || text[0] == '[') { // a new entry: a nested bracket would be indented
		s.cutOff()
	}
	for len(text) > 0 {
		switch c := text[0]; {
		case s.depth > 0:
			text = s.extend(text)
			continue
		case c == '{':
			s.start, s.depth, s.entry = s.line, 1, append(make([]byte, 0, min(len(text), 2<<10)), c)
		case c == '[':
			if s.array > 0 && s.array < s.line {
				s.found(s.array, nil, "the array is cut off")
			}
			s.array = s.line
		case c == ']':
			s.array = 0
		case c != ',' && c != ' ' && c != '\t':
			s.broken(s.line, "not a JSON object")
			return
		}
		text = text[1:]
	}
	if s.depth > 0 && (s.quoted || s.start == s.line && len(s.entry) > 1) { // only a pretty-printed entry can span several lines
		s.cutOff()
	}
}

// extend appends text to the current entry, up to the entry's closing brace. It returns the rest of the text.
func (s *splitter) extend(text []byte) []byte {
	n := 0
	for ; n < len(text) && s.depth > 0; n++ {
		switch c := text[n]; {
		case s.skip:
			s.skip = false
		case c == '"':
			s.quoted = !s.quoted
		case s.quoted:
			s.skip = c == '\\'
		case c == '{':
			s.depth++
		case c == '}':
			s.depth--
		}
	}
	if s.entry = append(s.entry, text[:n]...); s.depth == 0 && len(s.entry) > maxEntry {
		s.found(s.start, nil, "the entry is too large")
	} else if s.depth == 0 {
		s.found(s.start, s.entry, "")
	}
	return text[n:]
}

func (s *splitter) cutOff() { s.broken(s.start, "the entry is cut off") }

// broken reports a problem at the given line, and abandons the current entry. It also abandons an array that began on that line.
func (s *splitter) broken(line int, problem string) {
	s.found(line, nil, problem)
	if s.depth, s.quoted, s.skip = 0, false, false; s.array == line {
		s.array = 0
	}
}
