package endpoint

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// maxKept is the length up to which a record is sent in one piece.
const maxKept = 4 << 20

// LargeRecord begins a stream with a record like the response of Large. The record's length comes first, so a long one may be
// created twice. As with Respond, an error after the first byte breaks the connection.
func LargeRecord(w http.ResponseWriter, media Media, head proto.Message, part Part, failed func() error) error {
	long := newLongResponse(w)
	defer long.done()
	length, write, err := part.measure(media, head, failed, long)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", media.String())
	prefix := strconv.Itoa(length) + "\n"
	size := len(prefix) + length // a single chunk, because some clients take chunks for records
	if length > maxKept {
		size = pieceSize
	}
	if err := long.hold(size); err != nil {
		return err
	}
	out := bufio.NewWriterSize(long, size)
	_, _ = out.WriteString(prefix)
	if write(out) != nil || out.Flush() != nil || http.NewResponseController(w).Flush() != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// measure returns the length of a message with the part, and a function that writes exactly that much or fails.
func (p Part) measure(media Media, head proto.Message, failed func() error, response *longResponse) (int, func(io.Writer) error, error) {
	if media == JSON {
		return p.measureJSON(head, failed, response)
	}
	start, err := proto.Marshal(head)
	if err != nil {
		return 0, nil, err
	}
	m := measurer{response: response}
	field, err := m.part(head.ProtoReflect().Descriptor(), p)
	return len(start) + protofield.SizeBytes(field.number, field.length), func(w io.Writer) error {
		b := &pieces{w: w, buf: start}
		return errors.Join(field.write(b), b.flush(), failed())
	}, errors.Join(err, failed())
}

func (p Part) measureJSON(head proto.Message, failed func() error, response *longResponse) (int, func(io.Writer) error, error) {
	kept := &bytes.Buffer{}
	first := &countingWriter{w: kept, most: maxKept, response: response}
	err := p.writeJSON(first, head, failed)
	length := first.n
	if length > maxKept {
		kept = nil
	}
	return length, func(w io.Writer) error {
		if kept != nil {
			_, err := kept.WriteTo(w)
			return err
		}
		second := &countingWriter{w: w, most: length}
		if err := p.writeJSON(second, head, failed); err != nil || second.n == length {
			return err
		}
		return errChanged
	}, err
}

// countingWriter counts bytes, and passes them on until there are more than most.
type countingWriter struct {
	w       io.Writer
	n, most int
	// response is told of each piece, unless it's nil.
	response *longResponse
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	if c.response != nil {
		kept := min(len(p), max(0, c.most-c.n))
		if err := cmp.Or(c.response.hold(2*kept), c.response.measured(len(p))); err != nil {
			return 0, err
		}
	}
	if c.n += len(p); c.n > c.most {
		return len(p), nil
	}
	return c.w.Write(p)
}
