package protofield

import (
	"encoding/binary"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

func appendTag(b []byte, n Number, t protowire.Type) []byte {
	return binary.AppendUvarint(b, uint64(n)<<3|uint64(t)) //nolint:gosec // field numbers and wire types aren't negative
}

// AppendHead appends the tag and the length of a string, bytes or message field.
func AppendHead(b []byte, n Number, length int) []byte {
	if n < 16 && length < 128 { // the common case: the tag and the length take one byte each
		return append(b, byte(n)<<3|byte(BytesType), byte(length)) //nolint:gosec // the check above ensures that both fit in a byte
	}
	return appendLongHead(b, n, length)
}

func appendLongHead(b []byte, n Number, length int) []byte {
	return binary.AppendUvarint(appendTag(b, n, BytesType), uint64(length)) //nolint:gosec // a length isn't negative
}

// AppendBytes appends a string, bytes or message field.
func AppendBytes[T string | []byte](b []byte, n Number, content T) []byte {
	return append(AppendHead(b, n, len(content)), content...)
}

// SizeBytes returns how many bytes AppendBytes appends for content of that length.
func SizeBytes(n Number, length int) int {
	if n < 16 && length < 128 {
		return 2 + length
	}
	return protowire.SizeTag(n) + protowire.SizeBytes(length)
}

// AppendVarint appends an integer or enum field.
func AppendVarint(b []byte, n Number, v uint64) []byte {
	return binary.AppendUvarint(appendTag(b, n, VarintType), v)
}

// AppendSigned appends a sint64 field.
func AppendSigned(b []byte, n Number, v int64) []byte {
	return binary.AppendVarint(appendTag(b, n, VarintType), v)
}

// AppendDouble appends a double field.
func AppendDouble(b []byte, n Number, v float64) []byte {
	return binary.LittleEndian.AppendUint64(appendTag(b, n, Fixed64Type), math.Float64bits(v))
}
