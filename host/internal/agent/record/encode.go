package record

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// FormatVersion is the version of the values' format. Every release reads all versions up to its own.
const FormatVersion = 2

// ErrNewerFormat means that a value was written by a newer release.
var ErrNewerFormat = errors.New("written by a newer release of mezzo")

// writer builds a value: one byte with the version, and then fields encoded as in protobuf, so that more fields can be
// added. Zero fields are left out.
type writer []byte

func newWriter() writer { return writer{FormatVersion} }

func (w writer) text(n protofield.Number, s string) writer {
	if s == "" {
		return w
	}
	return protofield.AppendBytes(w, n, s)
}

func (w writer) bytes(n protofield.Number, b []byte) writer {
	if len(b) == 0 {
		return w
	}
	return protofield.AppendBytes(w, n, b)
}

func (w writer) number(n protofield.Number, v uint64) writer {
	if v == 0 {
		return w
	}
	return protofield.AppendVarint(w, n, v)
}

func (w writer) time(n protofield.Number, t time.Time) writer {
	if t.IsZero() || t.UnixNano() == 0 {
		return w
	}
	return protofield.AppendSigned(w, n, t.UnixNano())
}

// Last returns the last n bytes of a value. The run store keeps all values but those of containers in memory, so whoever needs a
// value's last field can use that instead of another copy.
func Last(value []byte, n int) []byte { return value[len(value)-n:] }

// read decodes a value into targets, which are keyed by field number and may share the value's memory. A target is a
// *string, *[]byte, *uint64 or *time.Time. Fields without a target are skipped.
func read(value []byte, targets map[protofield.Number]any) error {
	if len(value) == 0 {
		return errors.New("empty value")
	}
	if value[0] > FormatVersion {
		return fmt.Errorf("format version %d, but this release reads only up to %d: %w", value[0], FormatVersion, ErrNewerFormat)
	}
	f := protofield.Scan(value[1:])
	for f.Next() {
		if target, known := targets[f.Number]; known {
			if err := readField(f.Field, target); err != nil {
				return fmt.Errorf("field %d: %w", f.Number, err)
			}
		}
	}
	return f.Err()
}

func readField(f protofield.Field, target any) error {
	want, problem := protofield.VarintType, "it isn't a number"
	switch t := target.(type) {
	case *string:
		*t, want, problem = string(f.Bytes()), protofield.BytesType, "it isn't text"
	case *[]byte:
		*t, want, problem = slices.Clip(f.Bytes()), protofield.BytesType, "it isn't text"
	case *uint64:
		*t = f.Varint()
	case *time.Time:
		*t = time.Unix(0, f.Signed()).UTC()
	}
	if f.Type != want {
		return errors.New(problem)
	}
	return nil
}
