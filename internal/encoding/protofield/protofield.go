// Package protofield works on encoded protobuf messages without decoding them. It reads and appends single fields, and checks the size and
// shape of messages from clients and agents. Nothing is copied: all results share the message's memory.
//
// It's the only package of this module that uses protowire, and it imports nothing else from this repository.
package protofield

import (
	"encoding/binary"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// Number is the number of a field.
type Number = protowire.Number

// The encodings of a field.
const (
	VarintType  = protowire.VarintType
	Fixed64Type = protowire.Fixed64Type
	BytesType   = protowire.BytesType
)

// Field is a field of an encoded message.
type Field struct {
	Number Number
	Type   protowire.Type
	// Whole is the field with its tag. Value has neither the tag nor the length.
	Whole, Value []byte
}

// Bytes returns the content of a string, bytes or message field. It returns nil for other types.
func (f Field) Bytes() []byte {
	if f.Type != protowire.BytesType {
		return nil
	}
	return f.Value
}

// Varint returns the value of an integer or enum field. It returns 0 for other types.
func (f Field) Varint() (n uint64) {
	if f.Type == protowire.VarintType {
		n, _ = protowire.ConsumeVarint(f.Value)
	}
	return n
}

// Signed returns the value of a sint64 field. It returns 0 for other types.
func (f Field) Signed() int64 { return protowire.DecodeZigZag(f.Varint()) }

// Double returns the value of a double field. It returns 0 for other types.
func (f Field) Double() float64 {
	if f.Type != Fixed64Type {
		return 0
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(f.Value))
}

// Scanner reads one field after the other.
type Scanner struct {
	// Field is the current field.
	Field
	rest []byte
	err  error
}

// Scan returns a Scanner that is positioned before the first field.
func Scan(message []byte) Scanner { return Scanner{rest: message} }

// Next moves to the next field. It returns false at the end of the message, and at a malformed field.
func (s *Scanner) Next() bool {
	b := s.rest
	if len(b) == 0 {
		return false
	}
	// Most fields have one byte each for the tag and the length.
	if b[0]&0x87 == byte(protowire.BytesType) && b[0]>>3 != 0 && len(b) > 1 && b[1] < 0x80 && int(b[1]) <= len(b)-2 {
		end := 2 + int(b[1])
		s.Number, s.Type, s.Whole, s.Value, s.rest = protowire.Number(b[0]>>3), protowire.BytesType, b[:end], b[2:end], b[end:]
		return true
	}
	// Enums and booleans have one byte each for the tag and the value.
	if b[0]&0x87 == byte(VarintType) && b[0] != 0 && len(b) > 1 && b[1] < 0x80 {
		s.Number, s.Type, s.Whole, s.Value, s.rest = Number(b[0]>>3), VarintType, b[:2], b[1:2], b[2:]
		return true
	}
	number, kind, tag := protowire.ConsumeTag(b)
	size := tag
	if tag >= 0 {
		size = protowire.ConsumeFieldValue(number, kind, b[tag:])
	}
	if size < 0 {
		s.err = protowire.ParseError(size)
		return false
	}
	end := tag + size
	s.Number, s.Type, s.Whole, s.Value, s.rest = number, kind, b[:end], b[tag:end], b[end:]
	if kind == protowire.BytesType {
		s.Value, _ = protowire.ConsumeBytes(s.Value)
	}
	return true
}

// Err returns why Next has returned false, or nil if the message has ended.
func (s *Scanner) Err() error { return s.err }

// Rest returns what follows the current field.
func (s *Scanner) Rest() []byte { return s.rest }

// First returns the first field of a message. Its number is 0 if the message is empty or malformed.
func First(message []byte) Field {
	f := Scan(message)
	f.Next()
	return f.Field
}

// Find follows a path of field numbers through nested messages, and returns the string, bytes or message field at its end, or nil.
// If a number occurs more than once, the last one counts. Find stops reading a message at a malformed field.
func Find(message []byte, path ...Number) []byte {
	for _, number := range path {
		var last []byte
		for f := Scan(message); f.Next(); {
			if f.Number == number && f.Type == protowire.BytesType {
				last = f.Value
			}
		}
		message = last
	}
	return message
}
