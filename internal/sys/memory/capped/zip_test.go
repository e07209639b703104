package capped

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// zipOf returns an archive with that many files. The last one has the given size.
func zipOf(files, last int) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for range files - 1 {
		_, _ = w.CreateRaw(&zip.FileHeader{Name: "a"})
	}
	content, _ := w.CreateHeader(&zip.FileHeader{Name: "b"})
	_, _ = content.Write(make([]byte, last))
	_ = w.Close()
	return b.Bytes()
}

func TestZipThatLies(t *testing.T) {
	t.Parallel()
	archive := zipOf(1<<16+1, 0) // readers compare only the lowest 16 bits of the number
	end := archive[bytes.LastIndex(archive, []byte("PK\x06\x06")):]
	binary.LittleEndian.PutUint64(end[32:], 1) // files
	binary.LittleEndian.PutUint64(end[40:], 1) // bytes
	_, err := Zip(memory.Min, bytes.NewReader(archive), int64(len(archive)))
	if err == nil || !strings.Contains(err.Error(), "more than 24 MiB") {
		t.Errorf("got %v", err)
	}
}

// The largest directory that may be declared can be read, and the content of files doesn't count.
func TestZipThatJustFits(t *testing.T) {
	t.Parallel()
	const entry, size = 46 + len("a"), 4 * mib
	archive := zipOf(int(memory.Min.Room()/directorySize(1, int64(entry))), size)
	r, err := Zip(memory.Min, bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		t.Fatal(err)
	}
	content, err := r.File[len(r.File)-1].Open()
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, content); n != size || err != nil {
		t.Errorf("read %d bytes: %v", n, err)
	}
}
