package capped

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/ulikunitz/xz"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

func packed(t *testing.T, c xz.WriterConfig, content []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := c.NewWriter(&b)
	if err == nil {
		_, err = w.Write(content)
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A dictionary that doesn't fit is an error only if the archive really needs it. That goes for later blocks, too.
func TestXZ(t *testing.T) {
	t.Parallel()
	noise := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	text, far := bytes.Repeat([]byte("text"), 1000), slices.Concat(noise, make([]byte, 9*mib), noise)
	first := packed(t, xz.WriterConfig{BlockSize: 1000}, text)
	large := xz.WriterConfig{DictCap: 16 * mib}
	nearArchive, farArchive := packed(t, large, noise), packed(t, large, far)
	for name, c := range map[string]struct {
		limit         memory.Limit
		archive, want []byte
		says          string
	}{
		"unused": {memory.Min, nearArchive, noise, ""},
		"used":   {memory.Min, farArchive, nil, "needs 33 MiB of memory because of an xz dictionary of 16 MiB, and has 24 MiB: raise the mem"},
		"raised": {memory.For(33), farArchive, far, ""},
	} {
		r, err := XZ(c.limit, iotest.OneByteReader(bytes.NewReader(slices.Concat(first, c.archive))))
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if c.says == "" && (err != nil || !bytes.Equal(got, slices.Concat(text, c.want))) || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}
