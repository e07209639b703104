package protofield

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// Scanner must agree with protobuf's own reader on any input.
func FuzzScanner(f *testing.F) {
	for _, seed := range []string{
		"", "\x0a\x02hi\x10\x96\x01\x0a\x00", "\x8a\x00\x82\x00hi", "\x31abcdefgh\x3dabcd", "\x0b\x08\x01\x0c",
		"\x0a", "\x0a\x03hi", "\x02\x00", "\x00\x01", "\x10\x7f\x10", "\x10\x96", "\x0a\x80\x01" + string(make([]byte, 128)),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		s := Scan(message)
		for len(message) > 0 {
			number, kind, size := protowire.ConsumeField(message)
			if ok := s.Next(); ok != (size >= 0) || ok != (s.Err() == nil) {
				t.Fatalf("at %q, Next returns %v with the error %v", message, ok, s.Err())
			}
			if size < 0 {
				return
			}
			_, _, tag := protowire.ConsumeTag(message)
			var content []byte
			var n uint64
			switch kind {
			case protowire.BytesType:
				content, _ = protowire.ConsumeBytes(message[tag:])
			case protowire.VarintType:
				n, _ = protowire.ConsumeVarint(message[tag:])
			}
			if s.Number != number || s.Type != kind || !bytes.Equal(s.Whole, message[:size]) || !bytes.Equal(s.Rest(), message[size:]) ||
				!bytes.Equal(s.Bytes(), content) || s.Varint() != n {
				t.Fatalf("at %q, the field is %+v", message, s.Field)
			}
			message = message[size:]
		}
		if s.Next() || s.Err() != nil {
			t.Fatalf("after the end, the field is %+v and the error %v", s.Field, s.Err())
		}
	})
}

func TestFind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ message, want string }{
		"nested":           {"\x12\x04\x0a\x02id", "id"},
		"missing":          {"\x1a\x04\x0a\x02id", ""},
		"repeated":         {"\x12\x03\x0a\x01a\x12\x03\x0a\x01b", "b"},
		"of another type":  {"\x12\x03\x0a\x01a\x10\x01", "a"},
		"with a long tag":  {"\x92\x00\x03\x0a\x01a", "a"},
		"before the error": {"\x12\x03\x0a\x01a\x12\x09", "a"},
	} {
		if got := Find([]byte(c.message), 2, 1); string(got) != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
