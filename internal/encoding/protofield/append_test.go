package protofield

import (
	"bytes"
	"math"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// These functions encode stored values, so their output must match the protobuf library's byte for byte.
func FuzzAppend(f *testing.F) {
	f.Add(uint16(0), int64(0), "")
	f.Add(uint16(15), int64(-1), string(make([]byte, 128)))
	f.Add(uint16(9999), int64(math.MinInt64), "text")
	f.Add(uint16(14), int64(math.MaxInt64), string(make([]byte, 127)))
	f.Fuzz(func(t *testing.T, number uint16, v int64, text string) {
		n, double := Number(number)+1, float64(v)/3
		tag := func(kind protowire.Type) []byte { return protowire.AppendTag(nil, n, kind) }
		check := func(got, want []byte, read func(Field) bool) {
			t.Helper()
			if field := First(append(got, 0x08, 0x01)); !bytes.Equal(field.Whole, want) || field.Number != n || !read(field) {
				t.Errorf("wrote %x and read %+v, want %x", got, field, want)
			}
		}
		check(AppendBytes(nil, n, text), protowire.AppendString(tag(BytesType), text), func(f Field) bool {
			return string(f.Bytes()) == text && len(f.Whole) == SizeBytes(n, len(text))
		})
		check(AppendVarint(nil, n, uint64(v)), protowire.AppendVarint(tag(VarintType), uint64(v)), func(f Field) bool { return f.Varint() == uint64(v) })
		check(AppendSigned(nil, n, v), protowire.AppendVarint(tag(VarintType), protowire.EncodeZigZag(v)), func(f Field) bool { return f.Signed() == v })
		check(AppendDouble(nil, n, double), protowire.AppendFixed64(tag(Fixed64Type), math.Float64bits(double)), func(f Field) bool { return f.Double() == double })
	})
}
