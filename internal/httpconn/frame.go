package httpconn

import (
	"bytes"
	"errors"
)

// mostLines is how many lines a request's header and trailer can have before its connection is closed. The APIs reject headers with half
// as many and explain why, but they see a header only once it's complete.
const mostLines = 200

// mostCommas limits the commas in the Trailer field. The server makes a map of the names in it before the API sees the request, and
// thousands take milliseconds. For simplicity, all fields that begin with T count; of the usual ones, Tracestate has the most, up to 31.
const mostCommas = 64

// mostSkipped is how many carriage returns and line feeds the server skips before a request, in any order.
const mostSkipped = 4

var (
	errManyLines = errors.New("the request has too many lines in its header and trailer, or too many trailer names")
	errLost      = errors.New("it's unclear where the last request ended")
)

// part is a part of a request.
type part int

const (
	header    part = iota
	body           // of known length
	chunkSize      // the digits at the start of a chunk
	chunkLine      // the rest of that line
	chunk          // the data, and the line break after it
	trailer
)

// frame tracks the requests on a connection, to count how much of them the server stores. It doesn't check their syntax or interpret their
// headers: the server does that. So reads must stop after each header, until a call to expect says what follows.
type frame struct {
	part    part
	left    uint64 // bytes of the body or the chunk
	headers int    // complete headers since the connection was last idle
	// The current line has column bytes so far, and last is the last of them.
	column int
	last   byte
	names  bool // the current field may be Trailer
	// now describes the request that is arriving, and before describes the last one with a complete header.
	now, before tally
	most        int  // the largest memory of a request since the connection was last idle
	lost        bool // the server and frame disagree on where a request ended, for example because of bare line feeds in a trailer
}

// tally describes a request without its body.
type tally struct {
	url           int // bytes in the first line
	bytes         int // in other lines
	lines, commas int
}

// expect says what follows the last header. length is -1 for chunks.
func (f *frame) expect(length int64) {
	if length > 0 {
		f.part, f.left = body, uint64(length)
	} else if length < 0 {
		f.part, f.left = chunkSize, 0
	}
}

// idle must be called when the server waits for the next request. It may have read one byte of that request already, to notice if the client hangs up.
func (f *frame) idle() {
	if f.part != header || f.headers != 1 || f.now.url+f.now.bytes+f.now.lines > 1 {
		f.lost = true
		return
	}
	f.headers, f.most, f.before = 0, perByte*f.before.url, tally{} // the server keeps only the first line
}

// scan returns how many bytes of data the server may read now: up to the end of a header or a request.
func (f *frame) scan(data []byte) (n int, err error) {
	if f.lost {
		return 0, errLost
	}
	for end := false; n < len(data) && !end; {
		switch f.part {
		case body, chunk:
			skipped := min(f.left, uint64(len(data)-n)) //nolint:gosec // not negative
			n, f.left = n+int(skipped), f.left-skipped  //nolint:gosec // at most the length
			if end = f.left == 0 && f.part == body; end {
				// Some clients add a line break. If the server got it later, while reading ahead, it would stop watching for a hangup.
				f.part, n = header, len(data)-len(bytes.TrimLeft(data[n:], "\r\n"))
			} else if f.left == 0 {
				f.part = chunkSize
			}
		case chunkSize, chunkLine:
			f.scanSize(data[n])
			n++
		case header, trailer:
			text, _, ended := bytes.Cut(data[n:], []byte("\n"))
			f.scanText(text)
			if n += len(text); ended {
				n, end = n+1, f.endLine()
			}
		}
	}
	for _, t := range []tally{f.now, f.before} {
		if t.lines > mostLines || t.commas > mostCommas {
			return 0, errManyLines
		}
		f.most = max(f.most, t.memory())
	}
	return n, nil
}

// scanSize consumes one byte of a chunk's size line.
func (f *frame) scanSize(x byte) {
	switch lower := x | 0x20; {
	case x == '\n' && f.left == 0:
		f.part, f.now = trailer, f.before
	case x == '\n':
		f.part, f.left = chunk, min(f.left, 1<<63)+uint64(len("\r\n"))
	case f.part == chunkSize && '0' <= x && x <= '9':
		f.left = f.left<<4 | uint64(x-'0')
	case f.part == chunkSize && 'a' <= lower && lower <= 'f':
		f.left = f.left<<4 | uint64(lower-'a'+10)
	default:
		f.part = chunkLine
	}
}

// scanText consumes part of a line in a header or a trailer.
func (f *frame) scanText(text []byte) {
	if len(text) == 0 {
		return
	}
	if x := text[0]; f.column == 0 && x != ' ' && x != '\t' { // an indented line continues a field
		f.names = x == 'T' || x == 't'
	}
	if f.names {
		f.now.commas += bytes.Count(text, []byte(","))
	}
	f.column, f.last = f.column+len(text), text[len(text)-1]
	if f.now.bytes == 0 {
		f.now.url += len(text)
	} else {
		f.now.bytes += len(text)
	}
}

// endLine consumes a line feed, and reports whether it ends the header or the trailer.
func (f *frame) endLine() bool {
	length := f.column
	f.column, f.now.lines = 0, f.now.lines+1
	if f.now.bytes == 0 && length < mostSkipped { // too short to begin a request
		return false
	}
	if length > 1 || length == 1 && f.last != '\r' {
		f.now.bytes++
		return false
	}
	if f.part == header {
		f.headers++
	}
	f.part, f.now, f.before = header, tally{}, f.now
	return true
}
