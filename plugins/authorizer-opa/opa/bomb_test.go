package opa

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
)

// entry returns a file as it is in a tar archive.
func entry(name, content string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Typeflag: tar.TypeReg})
	_, _ = io.WriteString(w, content)
	_ = w.Flush()
	return out.Bytes()
}

// sparseEntry returns a 60 MB sparse file without any data. Package tar can't write those, so this changes the type of a header.
func sparseEntry() []byte {
	var records string
	for _, r := range []string{"major=0", "minor=1", "size=60000000", "numblocks=0", "map="} {
		records += fmt.Sprintf("%d GNU.sparse.%s\n", len(r)+15, r)
	}
	const typeAt, sumAt = 156, 148
	extension, sum := entry("x", records), 0
	extension[typeAt] = tar.TypeXHeader
	copy(extension[sumAt:], "        ")
	for _, b := range extension[:512] {
		sum += int(b)
	}
	copy(extension[sumAt:], fmt.Sprintf("%06o\x00", sum))
	return append(extension, entry("hole", "")...)
}

// signatureOf returns the entry with a bundle's signature. The server has it, and can send it with other files.
func signatureOf(t *testing.T, archive []byte) []byte {
	t.Helper()
	plain, _ := gzip.NewReader(bytes.NewReader(archive))
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(h.Name, ".signatures.json") {
			content, _ := io.ReadAll(files)
			return entry(h.Name, string(content))
		}
	}
}

// It isn't parallel, because it measures what the process allocates.
func TestForgedBundlesTakeLittleMemory(t *testing.T) {
	key, c := bundleKey(t)
	signature, many := signatureOf(t, *packed(t, key, "first")), strings.Repeat(`{"":0},`, 1_000_000)
	dir := t.TempDir()
	c.Path = dir + "/bundle"
	source, err := bundles.New(*c, dir)
	if err != nil {
		t.Fatal(err)
	}
	for name, entries := range map[string][][]byte{
		"holes":      {bytes.Repeat(sparseEntry(), 4)},
		"patch":      {entry("/patch.json", `{"data":[`+many+`{}]}`)},
		"signatures": {entry("/.signatures.json", `{"signatures":[`+strings.Repeat(`"",`, 3_000_000)+`""]}`)},
		"data":       {signature, entry("/data.json", `{"a":[`+many+`{}]}`)},
		"YAML":       {signature, entry("/data.json", strings.Repeat("- a: b\n", 200_000))},
	} {
		var archive bytes.Buffer
		w := gzip.NewWriter(&archive)
		_, _ = w.Write(bytes.Join(entries, nil))
		_ = w.Close()
		write(t, dir, "bundle", archive.String())
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := source.Read(t.Context(), "")
		runtime.ReadMemStats(&after)
		if taken := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || taken > 64 {
			t.Errorf("%s: a bundle of %d bytes took %d MiB: %.200v", name, archive.Len(), taken, err)
		}
	}
}
