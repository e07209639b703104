// Package mesosjson encodes and decodes the messages of mesos.v1 in Mesos's dialect of JSON, which differs
// from protobuf's.
//
// Encoding:
//   - Fields are in snake_case, in the order of their declaration, without whitespace.
//   - 64-bit integers are numbers, doubles always have a fraction or an exponent (64.0), bytes are padded
//     base64, and enums are names.
//   - Fields that are set are written even if they have their default value. Unset fields are left out.
//   - Empty repeated fields are left out, except for the lists of GET_TASKS, GET_AGENTS, GET_FRAMEWORKS and
//     GET_EXECUTORS, which Mesos always writes.
//   - Maps are objects with sorted keys.
//   - Infinity is the string "Infinity". Mesos writes it without quotes, which no JSON parser accepts.
//
// Decoding:
//   - Unknown fields and unknown enum names are ignored, and null leaves a field unset.
//   - Numbers and booleans can be in quotes. Integers can be written as 3.6e+06; a fraction is cut off.
//   - Doubles can be "Infinity", "-Infinity" or "NaN".
//   - A repeated field can be a single value, and arrays in it are flattened. A map can be an array of objects.
//   - Base64 can have whitespace, and needs no padding.
//   - If a name appears twice, the last value counts.
//
// The package uses generated code instead of reflection, and imports only protobuf and sdk/mesos. Its
// functions are safe for concurrent use.
package mesosjson

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/internal/jsonwire"
)

// A SyntaxError means that a body isn't JSON: `syntax error at line 1 near: `.
type SyntaxError = jsonwire.SyntaxError

// A ConversionError means that the JSON doesn't match the message:
// `Not expecting a JSON number for field 'type'`.
type ConversionError = jsonwire.ConversionError

// A MissingError lists the required fields that aren't set:
// `Missing required fields: subscribe.framework_info.name`.
type MissingError = jsonwire.MissingError

// Limits bounds what decoding hostile input can cost. A zero field means the default.
type Limits struct {
	Bytes    int // size of the text
	Depth    int // nested objects and arrays
	Messages int // messages, map entries and repeated strings; an empty message is 2 bytes of text but far more memory
	// Extremes limits how many numbers can be slow to parse: nonzero ones below 1e-30, and those above 1e30 with many digits. By default,
	// there is no limit, because one response can contain numbers from many calls.
	Extremes int
	// Floats limits how many numbers are parsed as floats, including those that a duplicate key overwrites. Even one that looks ordinary can
	// take ten times as long as usual. By default, there is no limit. A negative value allows none.
	Floats int
	// Entries limits the entries of all maps together. Each takes several times as long as an item of a list. By default, there is no limit.
	Entries int
}

// DefaultLimits returns the limits that [Unmarshal] uses.
func DefaultLimits() Limits {
	return Limits{Bytes: 64 << 20, Depth: 100, Messages: 1 << 20}
}

// All messages of mesos.v1 implement appender and decoder in generated code.
type appender interface {
	AppendMesosJSON([]byte) []byte
}

type decoder interface {
	DecodeMesosJSON(*jsonwire.Decoder)
}

// Marshal returns m as JSON. It fails only if m isn't a message of mesos.v1. Like Mesos, it doesn't check
// required fields; that's up to the reader.
func Marshal(m proto.Message) ([]byte, error) { return Append(make([]byte, 0, 512), m) }

// Append appends m as JSON to dst and returns the extended buffer. On error it returns dst unchanged.
func Append(dst []byte, m proto.Message) ([]byte, error) {
	a, ok := m.(appender)
	if !ok {
		return dst, fmt.Errorf("encode Mesos JSON: %T is not a message of mesos.v1", m)
	}
	return a.AppendMesosJSON(dst), nil
}

// Unmarshal decodes data into m, which it resets first, within the [DefaultLimits]. The error is a
// [*SyntaxError], a [*ConversionError] or a [*MissingError]. After an error, the contents of m are
// unspecified.
func Unmarshal(data []byte, m proto.Message) error {
	return Limits{}.Unmarshal(data, m)
}

// Unmarshal is like the function [Unmarshal], with the limits l.
func (l Limits) Unmarshal(data []byte, m proto.Message) error {
	into, ok := m.(decoder)
	if !ok {
		return fmt.Errorf("decode Mesos JSON: %T is not a message of mesos.v1", m)
	}
	l = l.orDefault()
	if len(data) > l.Bytes {
		return &ConversionError{Reason: fmt.Sprintf("Body has %d bytes, the limit is %d", len(data), l.Bytes)}
	}
	proto.Reset(m)
	limits := jsonwire.Limits{Depth: l.Depth, Messages: l.Messages, Extremes: l.Extremes, Floats: l.Floats, Entries: l.Entries}
	if err := jsonwire.Decode(data, limits, into.DecodeMesosJSON); err != nil {
		return err
	}
	if fields := Missing(m); fields != nil {
		return &MissingError{Fields: fields}
	}
	return nil
}

func (l Limits) orDefault() Limits {
	d := DefaultLimits()
	d.Extremes, d.Floats, d.Entries = l.Extremes, l.Floats, l.Entries
	if l.Bytes > 0 {
		d.Bytes = l.Bytes
	}
	if l.Depth > 0 {
		d.Depth = l.Depth
	}
	if l.Messages > 0 {
		d.Messages = l.Messages
	}
	return d
}
