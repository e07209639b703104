package sdk

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Bytes is a number of bytes in a plugin's configuration. Operators write 64MiB or a plain number.
type Bytes int64

var byteUnits = map[string]int64{
	"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40, "kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

// ParseBytes reads a size as operators write it: a whole number with an optional unit. GB is decimal; G and GiB are binary.
func ParseBytes(text string) (Bytes, error) {
	suffix := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(text, suffix), 10, 64)
	unit, ok := byteUnits[strings.ToLower(strings.TrimSpace(suffix))]
	if err != nil || !ok || n > math.MaxInt64/unit {
		return 0, fmt.Errorf("%q is not a size such as \"64MiB\"", text)
	}
	return Bytes(n * unit), nil
}
