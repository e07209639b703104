// Package document writes the JSON documents of Mesos's older endpoints: fields in a given order, doubles always with a
// fraction, no white space. It writes documents piece by piece, so that even a large state needs little memory.
//
// It imports sdk/mesos/mesosjson, for messages within a document, and none of our other packages.
package document

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"math"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
)

// flushAt is how many bytes are buffered before they are written.
const flushAt = 64 << 10

// Writer writes one document. Each method takes the key of the value it writes. Within a list, and for the outermost
// value, the key is empty. After the first error, the Writer writes nothing more; Close returns the error.
type Writer struct {
	w   io.Writer
	buf []byte
	err error
}

// NewWriter returns a Writer that writes to w. The caller must call Close at the end.
func NewWriter(w io.Writer) *Writer { return &Writer{w: w, buf: make([]byte, 0, flushAt+4<<10)} }

// Every value is followed by a comma. The end of an object or a list replaces the last one.

// Begin opens an object.
func (d *Writer) Begin(key string) { d.open(key, '{') }

// End closes the current object.
func (d *Writer) End() { d.close('}') }

// BeginList opens a list.
func (d *Writer) BeginList(key string) { d.open(key, '[') }

// EndList closes the current list.
func (d *Writer) EndList() { d.close(']') }

// Str writes a string.
func (d *Writer) Str(key, v string) {
	d.key(key)
	d.buf = AppendString(d.buf, v)
	d.next()
}

// Num writes a number, always with a fraction, such as 64.0.
func (d *Writer) Num(key string, v float64) {
	d.key(key)
	d.buf = AppendDouble(d.buf, v)
	d.next()
}

// Int writes an integer.
func (d *Writer) Int(key string, v int64) {
	d.key(key)
	d.buf = strconv.AppendInt(d.buf, v, 10)
	d.next()
}

// Bool writes a boolean.
func (d *Writer) Bool(key string, v bool) {
	d.key(key)
	d.buf = strconv.AppendBool(d.buf, v)
	d.next()
}

// Strs writes a list of strings.
func (d *Writer) Strs(key string, vs []string) {
	d.BeginList(key)
	for _, v := range vs {
		d.Str("", v)
	}
	d.EndList()
}

// Proto writes a message in Mesos's JSON dialect.
func (d *Writer) Proto(key string, m proto.Message) {
	d.key(key)
	var err error
	if d.buf, err = mesosjson.Append(d.buf, m); err != nil && d.err == nil {
		d.err = err
	}
	d.next()
}

// Members adds the fields of a message to the current object.
func (d *Writer) Members(m proto.Message) {
	start := len(d.buf)
	b, err := mesosjson.Append(d.buf, m)
	if err != nil {
		d.err = cmp.Or(d.err, err)
		return
	}
	if d.buf = append(b[:start], b[start+1:len(b)-1]...); len(d.buf) > start { // without the braces
		d.next()
	}
}

// Encoded is like Proto for a message in protobuf.
func (d *Writer) Encoded(key string, t *mesosjson.Transcoder, message []byte) {
	d.key(key)
	var err error
	if d.buf, err = t.Append(d.buf, message); err != nil && d.err == nil {
		d.err = err
	}
	d.next()
}

// Failed reports whether there was an error, so that the rest needn't be created.
func (d *Writer) Failed() bool { return d.err != nil }

// Close writes the rest of the document and returns the first error.
func (d *Writer) Close() error { return d.CloseWith("") }

// CloseWith is like Close, but writes tail after the document.
func (d *Writer) CloseWith(tail string) error {
	if n := len(d.buf); n > 0 && d.buf[n-1] == ',' {
		d.buf = d.buf[:n-1]
	}
	d.buf = append(d.buf, tail...)
	d.flush(len(d.buf))
	return d.err
}

// Before writes text before the document, such as the name of a JSONP callback.
func (d *Writer) Before(text string) { d.buf = append(d.buf, text...) }

func (d *Writer) open(key string, bracket byte) {
	d.key(key)
	d.buf = append(d.buf, bracket)
}

func (d *Writer) close(bracket byte) {
	if last := len(d.buf) - 1; d.buf[last] == ',' {
		d.buf[last] = bracket
	} else {
		d.buf = append(d.buf, bracket)
	}
	d.next()
}

func (d *Writer) key(key string) {
	if key != "" {
		d.buf = append(AppendString(d.buf, key), ':')
	}
}

// next ends a value. If the buffer is full, next writes all of it but the last comma, which may have to be replaced.
func (d *Writer) next() {
	d.buf = append(d.buf, ',')
	if len(d.buf) > flushAt {
		d.flush(len(d.buf) - 1)
	}
}

func (d *Writer) flush(n int) {
	if d.err == nil {
		_, d.err = d.w.Write(d.buf[:n])
	}
	d.buf = append(d.buf[:0], d.buf[n:]...)
}

// AppendDouble appends v with as few digits as possible and always with a fraction: 64.0, 0.1. Values that aren't
// numbers in JSON become strings: "Infinity", "-Infinity", "NaN".
func AppendDouble(b []byte, v float64) []byte {
	switch {
	case math.IsNaN(v):
		return append(b, `"NaN"`...)
	case math.IsInf(v, 1):
		return append(b, `"Infinity"`...)
	case math.IsInf(v, -1):
		return append(b, `"-Infinity"`...)
	}
	start := len(b)
	b = strconv.AppendFloat(b, v, 'f', -1, 64)
	if bytes.IndexByte(b[start:], '.') < 0 {
		b = append(b, ".0"...)
	}
	return b
}

// AppendString appends v as a JSON string. Most text needs no escapes, so it is simply copied.
func AppendString(b []byte, v string) []byte {
	if plain(v) {
		b = append(b, '"')
		b = append(b, v...)
		return append(b, '"')
	}
	out := bytes.NewBuffer(b)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false) // as in plain text; otherwise, < takes six bytes
	_ = encoder.Encode(v)        // can't fail for a string
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

func plain(v string) bool {
	for i := range len(v) {
		if c := v[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}
