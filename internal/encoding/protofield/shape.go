package protofield

import (
	"errors"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Shape checks messages of one type that are kept in encoded form. That takes a fraction of the time for decoding them, and no
// memory. It is safe for concurrent use.
type Shape struct {
	fields   []field // by number
	required uint64  // a bit for each required field
}

type field struct {
	known, list, text bool
	wire              protowire.Type
	required          uint64 // its bit, or 0
	message           *Shape
}

// ShapeOf returns the Shape of one of Mesos's messages. It's slow, so keep the result.
func ShapeOf(of protoreflect.MessageDescriptor) *Shape {
	return shapeOf(of, map[protoreflect.FullName]*Shape{})
}

func shapeOf(of protoreflect.MessageDescriptor, made map[protoreflect.FullName]*Shape) *Shape {
	if s := made[of.FullName()]; s != nil {
		return s
	}
	s := &Shape{}
	made[of.FullName()] = s
	for i := range of.Fields().Len() {
		d := of.Fields().Get(i)
		f := field{known: true, list: d.Cardinality() == protoreflect.Repeated, text: d.Kind() == protoreflect.StringKind, wire: wireType(d.Kind())}
		if d.Message() != nil {
			f.message = shapeOf(d.Message(), made)
		}
		// In a map, a missing value is an empty message.
		if d.Cardinality() == protoreflect.Required || of.IsMapEntry() && d.Message() != nil && d.Message().RequiredNumbers().Len() > 0 {
			f.required = s.required + 1
			s.required |= f.required
		}
		s.fields = append(s.fields, make([]field, max(0, int(d.Number())+1-len(s.fields)))...)
		s.fields[d.Number()] = f
	}
	return s
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	default:
		return protowire.VarintType
	}
}

// Has reports whether the type has a field with this number and encoding.
func (s *Shape) Has(number protowire.Number, kind protowire.Type) bool {
	return int(number) < len(s.fields) && s.fields[number].known && s.fields[number].wire == kind
}

var errInvalid = errors.New("the message is malformed, incomplete or too large")

// Check returns an error unless a message passes Limit, can be decoded, and has all required fields. Unlike a decoder, it doesn't
// merge a field that occurs twice: each occurrence must be complete. Unlike Limit, it allows any number of fields, but no groups.
func (s *Shape) Check(most int, body []byte) error {
	if !s.valid(body, &most, new(0), maxDepth) || most < 0 {
		return errInvalid
	}
	return nil
}

// valid reports whether b is a valid message. It subtracts the message's parts from left, and adds its packed runs to runs.
func (s *Shape) valid(b []byte, left, runs *int, depth int) bool {
	if *left--; *left < 0 || depth == 0 {
		return false
	}
	var seen uint64
	for len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 || number > protowire.MaxValidNumber || kind == protowire.StartGroupType {
			return false
		}
		n := protowire.ConsumeFieldValue(number, kind, b[tag:])
		if n < 0 {
			return false
		}
		if int(number) < len(s.fields) && s.fields[number].known {
			f := &s.fields[number]
			if !f.valid(kind, b[tag:tag+n], left, runs, depth) {
				return false
			}
			if kind == f.wire { // decoders treat any other as an unknown field
				seen |= f.required
			}
		}
		b = b[tag+n:]
	}
	return seen == s.required
}

func (f *field) valid(kind protowire.Type, value []byte, left, runs *int, depth int) bool {
	if f.list && f.wire != protowire.BytesType {
		*left -= len(value) // each number takes at least one byte
	}
	if kind != protowire.BytesType {
		return true
	}
	value, _ = protowire.ConsumeBytes(value)
	if f.message != nil {
		outer := *runs
		if !f.list {
			return f.message.valid(value, left, runs, depth-1)
		}
		*runs = 0
		ok := f.message.valid(value, left, runs, depth-1)
		*runs = outer
		return ok
	}
	if f.list && f.wire != protowire.BytesType {
		*runs++
	}
	if f.list {
		*left--
	}
	for f.list && f.wire != protowire.BytesType && len(value) > 0 { // packed numbers
		n := protowire.ConsumeFieldValue(0, f.wire, value)
		if n < 0 {
			return false
		}
		value = value[n:]
	}
	return *runs <= maxRuns && (!f.text || utf8.Valid(value))
}
