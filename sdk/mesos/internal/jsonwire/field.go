package jsonwire

import (
	"bytes"
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"
)

// The methods and functions in this file read the value of one field. For singular fields, they return
// nil if the value is null, which leaves the field unset. Numbers and booleans can be in quotes.

// String reads a string field.
func (d *Decoder) String(name string) *string {
	if d.absent() {
		return nil
	}
	v := d.stringValue(name)
	return &v
}

// Strings reads a repeated string field.
func (d *Decoder) Strings(name string) (out []string) {
	for a := d.Array(); a.Next(); {
		if d.count() {
			out = append(out, d.stringValue(name))
		}
	}
	return out
}

// Bool reads a bool field.
func (d *Decoder) Bool(name string) *bool {
	if d.absent() {
		return nil
	}
	v := d.peek() == 't'
	switch {
	case v:
		d.literal("true")
	case d.peek() == 'f':
		d.literal("false")
	case d.peek() == '"':
		text := bytes.Trim(d.text(), space)
		if v = string(text) == "true"; !v && string(text) != "false" {
			d.fail(name, "Failed to parse '%s' as a JSON boolean", excerpt(text))
		}
	default:
		d.unexpected(name)
	}
	return &v
}

// blanks are the whitespace that package base64 doesn't skip.
const blanks = " \t\v\f"

// Bytes reads a bytes field from standard base64. It returns nil only for null.
func (d *Decoder) Bytes(name string) []byte {
	if d.absent() {
		return nil
	}
	if d.peek() != '"' {
		d.unexpected(name)
		return nil
	}
	text := d.text()
	text, _, _ = bytes.Cut(text, []byte("=")) // as in Mesos, the padding is optional, and ends the value
	if bytes.ContainsAny(text, blanks) {
		text = slices.DeleteFunc(appendLong(make([]byte, 0, len(text)), text), func(c byte) bool { return strings.IndexByte(blanks, c) >= 0 })
	}
	out := make([]byte, base64.RawStdEncoding.DecodedLen(len(text)))
	n, err := base64.RawStdEncoding.Decode(out, text)
	if err != nil {
		d.fail(name, "Expecting base64")
	}
	if len(out)-n > len("==") { // the text has line breaks; callers that limit the length don't expect the rest of out to stay in memory
		return appendLong(make([]byte, 0, n), out[:n])
	}
	return out[:n]
}

// Double reads a double field: a number, or a string with a number, "Infinity", "-Infinity" or "NaN".
func (d *Decoder) Double(name string) *float64 {
	if d.absent() {
		return nil
	}
	v := d.doubleValue(name)
	return &v
}

// Int32 reads an int32 field.
func (d *Decoder) Int32(name string) *int32 {
	if d.absent() {
		return nil
	}
	v := int32(d.signed(name, math.MinInt32, math.MaxInt32))
	return &v
}

// Int64 reads an int64 field.
func (d *Decoder) Int64(name string) *int64 {
	if d.absent() {
		return nil
	}
	v := d.signed(name, math.MinInt64, math.MaxInt64)
	return &v
}

// Uint32 reads a uint32 field.
func (d *Decoder) Uint32(name string) *uint32 {
	if d.absent() {
		return nil
	}
	v := uint32(d.unsigned(name, math.MaxUint32))
	return &v
}

// Uint32s reads a repeated uint32 field.
func (d *Decoder) Uint32s(name string) (out []uint32) {
	for a := d.Array(); a.Next(); {
		out = append(out, uint32(d.unsigned(name, math.MaxUint32)))
	}
	return out
}

// Uint64 reads a uint64 field.
func (d *Decoder) Uint64(name string) *uint64 {
	if d.absent() {
		return nil
	}
	v := d.unsigned(name, math.MaxUint64)
	return &v
}

// Duration reads a google.protobuf.Duration field: {"seconds": S, "nanos": N}.
func (d *Decoder) Duration(name string) *durationpb.Duration {
	if d.absent() {
		return nil
	}
	if d.peek() != '{' {
		d.unexpected(name)
		return nil
	}
	out := new(durationpb.Duration)
	d.path = append(d.path, step{name, -1})
	for o := d.Object(); o.Next(); {
		switch string(o.Name()) {
		case "seconds":
			out.Seconds = d.signed("seconds", math.MinInt64, math.MaxInt64)
		case "nanos":
			out.Nanos = int32(d.signed("nanos", math.MinInt32, math.MaxInt32))
		default:
			d.Skip()
		}
	}
	d.Leave()
	return out
}

// StringMap reads an object into a map of strings.
func (d *Decoder) StringMap(name string) map[string]string {
	if d.absent() {
		return nil
	}
	out := make(map[string]string)
	for o := d.mapEntries(name); o.Next(); {
		key := toString(o.Name())
		if d.null() || !d.countEntry(name) || !d.count() {
			continue
		}
		out[key] = d.stringValue(name)
	}
	return out
}

// Enum reads an enum field by name. An unknown name leaves the field unset.
func Enum[T ~int32](d *Decoder, name string, values map[string]int32) *T {
	if d.absent() {
		return nil
	}
	v, known := enumValue[T](d, name, values)
	if !known {
		return nil
	}
	return &v
}

// Enums reads a repeated enum field. It skips unknown names.
func Enums[T ~int32](d *Decoder, name string, values map[string]int32) (out []T) {
	for a := d.Array(); a.Next(); {
		if v, known := enumValue[T](d, name, values); known {
			out = append(out, v)
		}
	}
	return out
}

// A Message is a pointer to a message that can decode itself.
type Message[T any] interface {
	*T
	// DecodeMesosJSON reads the next object into the message.
	DecodeMesosJSON(*Decoder)
}

// Enter begins to read a message field. If it returns true, the caller decodes the message, and then calls Leave.
//
// A generic function could do all three, but each of the hundreds of messages would get its own copy: 0.6 MiB in a program.
func (d *Decoder) Enter(name string) bool { return !d.absent() && d.EnterElement(name, -1) }

// EnterElement is like Enter, for an element of a repeated field.
func (d *Decoder) EnterElement(name string, index int) bool {
	if d.peek() != '{' {
		d.unexpected(name)
		return false
	}
	if !d.count() {
		return false
	}
	d.path = append(d.path, step{name, index})
	return true
}

// Leave ends the message that was entered last.
func (d *Decoder) Leave() { d.path = d.path[:len(d.path)-1] }

// Map reads an object into a map of messages.
func Map[T any, P Message[T]](d *Decoder, name string) map[string]*T {
	if d.absent() {
		return nil
	}
	out := make(map[string]*T)
	for o := d.mapEntries(name); o.Next(); {
		key := toString(o.Name())
		if !d.null() && d.countEntry(name) && d.EnterElement(name+"["+key[:min(len(key), longString)]+"]", -1) {
			out[key] = new(T)
			P(out[key]).DecodeMesosJSON(d)
			d.Leave()
		}
	}
	return out
}

// mapEntries iterates over the entries of a map. To Mesos, a map is a repeated field, so it can also be an array of objects.
type mapEntries struct {
	Object

	name    string
	objects Array
}

func (d *Decoder) mapEntries(name string) mapEntries {
	return mapEntries{name: name, objects: d.Array()}
}

// Next moves to the next entry.
func (m *mapEntries) Next() bool {
	for m.d == nil || !m.Object.Next() {
		if !m.objects.Next() {
			return false
		}
		if m.Object = m.objects.d.Object(); m.d.peek() != '{' {
			m.d.unexpected(m.name)
		}
	}
	return true
}

// count counts one more message or string against the limit. It returns false if decoding must stop.
func (d *Decoder) count() bool {
	d.messages++
	if d.messages > d.limits.Messages && d.err == nil {
		d.err = &ConversionError{Reason: "More than " + strconv.Itoa(d.limits.Messages) + " messages"}
	}
	return d.err == nil
}

// countEntry is like count, for the limit on map entries.
func (d *Decoder) countEntry(name string) bool {
	if d.entries++; d.limits.Entries > 0 && d.entries > d.limits.Entries {
		d.fail(name, "More than %d map entries are not allowed; use several calls", d.limits.Entries)
	}
	return d.err == nil
}

// absent consumes a null. It also returns true after an error.
func (d *Decoder) absent() bool { return d.err != nil || d.null() }

func (d *Decoder) stringValue(name string) string {
	if d.peek() != '"' {
		d.unexpected(name)
		return ""
	}
	return toString(d.text())
}

func enumValue[T ~int32](d *Decoder, name string, values map[string]int32) (T, bool) {
	if d.peek() != '"' {
		d.unexpected(name)
		return 0, false
	}
	v, known := values[string(d.text())]
	return T(v), known
}
