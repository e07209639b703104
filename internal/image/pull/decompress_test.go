//go:build linux

package pull

import (
	"bytes"
	"compress/gzip"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// A registry can't keep a pull busy with bytes that never reach the disk.
func TestEndlessLayer(t *testing.T) {
	t.Parallel()
	const long = 4 << 20
	packed := func(size int) []byte {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		_, _ = w.Write(make([]byte, size))
		_ = w.Close()
		return b.Bytes()
	}
	emptyArchive, nothing := packed(1024), packed(0)
	for name, layer := range map[string][]byte{
		"zeros after the archive": packed(long),
		"empty gzip streams":      slices.Concat(emptyArchive, bytes.Repeat(nothing, long/len(nothing))),
	} {
		var limit memory.Limit
		content, err := newDecompressed(io.NopCloser(bytes.NewReader(layer)), limit, unpack.NewRoom(1<<20, 1))
		if err == nil {
			_, err = io.Copy(io.Discard, content)
		}
		if err == nil || !strings.Contains(err.Error(), "max_size") {
			t.Errorf("%s: got %v, want an error that names the limit", name, err)
		}
	}
}
