//go:build linux

package logship

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// A task pays only for the blocks that it writes. Many small holes between them must add neither bytes nor calls.
func TestHolesBetweenBlocks(t *testing.T) {
	t.Parallel()
	const blocks, perBuffer = 64, 16
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "stdout"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var want, got []byte
	for i := range blocks {
		data := bytes.Repeat([]byte{byte('0' + i)}, block)
		if i%5 != 0 { // so a buffer's last line ends before or after its last hole
			data[block/2] = '\n'
		}
		if _, err := f.WriteAt(data, int64(i/3*block*perBuffer+i%3*block)); err != nil {
			t.Fatal(err)
		}
		want = append(want, data...)
	}
	at, buffer := position{Stream: "stdout"}, make([]byte, perBuffer*block)
	for range blocks/perBuffer + 1 {
		p, err := at.read(dir, buffer)
		if err != nil {
			t.Fatal(err)
		}
		at, got = p.next, append(got, p.data...)
	}
	if !bytes.Equal(got, want) || at.Sent != int64(len(want)) {
		t.Errorf("got %d bytes, %d of them from holes, and the offset %d; want %d bytes", len(got), bytes.Count(got, []byte{0}), at.Sent, len(want))
	}
}
