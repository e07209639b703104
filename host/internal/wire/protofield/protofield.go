// Package protofield reads the fields of an encoded protobuf message without decoding it. Use it where a message may be large and
// only a few of its fields matter. Nothing is copied: all results share the message's memory.
//
// It imports nothing else from this repository.
package protofield

import "google.golang.org/protobuf/encoding/protowire"

// Field is a field of an encoded message.
type Field struct {
	Number protowire.Number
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

// Find follows a path of field numbers through nested messages, and returns the string, bytes or message field at its end, or nil.
// If a number occurs more than once, the last one counts. Find stops reading a message at a malformed field.
func Find(message []byte, path ...protowire.Number) []byte {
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
