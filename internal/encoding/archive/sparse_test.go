//go:build linux

package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// sparseSample returns a folder with a file of a terabyte that has a few bytes of data, and other files with holes.
func sparseSample(t *testing.T) string {
	top := sample(t)
	shell(t, top, `for at in 1 5000 70000 $(seq -f %gG 30) 900G; do echo data | dd of=vast bs=1 seek=$at conv=notrunc; done
		truncate -s 1T vast; ln vast vast2; truncate -s 9G "$(printf 'é%0150d' 0)"; head -c 1M /dev/zero >zeros`, nil)
	return top
}

func TestHolesStayOutOfArchives(t *testing.T) {
	t.Parallel()
	from, to, stock := sparseSample(t), t.TempDir(), t.TempDir()
	archive := pack(t, from)
	if len(archive) > 1<<20 {
		t.Fatalf("the archive has %d bytes", len(archive))
	}
	must(t, unpack(t, to, archive))
	shell(t, stock, "tar -x --xattrs --xattrs-include='*' --numeric-owner", archive)
	for who, folder := range map[string]string{"Unpack": to, "GNU tar": stock} {
		if digest(t, folder) != digest(t, from) {
			t.Errorf("%s makes other files", who)
		}
		shell(t, folder, `test $(du -sk | cut -f1) -lt 1000; test "$(dd if=vast bs=1 skip=900G count=4)" = data`, nil)
	}
}

func TestSparseFormatsOfGNUTar(t *testing.T) {
	t.Parallel()
	from := sparseSample(t)
	shell(t, from, "find . -exec touch -h -d @1700000000 {} +", nil)
	contents := func(folder string) string { return strings.Split(digest(t, folder), ";attributes")[0] }
	for _, format := range []string{
		"--format=gnu", "--format=oldgnu", "--format=pax --sparse-version=0.0", "--format=pax --sparse-version=0.1", "--format=pax",
	} {
		to := t.TempDir()
		if must(t, unpack(t, to, shell(t, from, "tar -c --sparse "+format+" .", nil))); contents(to) != contents(from) {
			t.Errorf("the files of %s differ", format)
		}
	}
}

// GNU tar can find holes by reading, and then its extents don't begin and end with blocks.
func TestUnalignedExtents(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), t.TempDir()
	shell(t, from, "for at in 600 2000 4090 9000 262100 263700 900000; do echo some data | dd of=f bs=1 seek=$at conv=notrunc; done", nil)
	must(t, unpack(t, to, shell(t, from, "tar -c --sparse --hole-detection=raw f", nil)))
	shell(t, to, "cmp f "+from+"/f", nil)
}

// Package tar refuses a map of more than 1 MiB.
func TestFileWithManyHoles(t *testing.T) {
	t.Parallel()
	const count = 70_000
	var extents []extent
	for n := range int64(count) {
		extents = append(extents, extent{n << 20, 1})
	}
	h, sparseMap := &tar.Header{Name: "f", Size: count << 20, PAXRecords: map[string]string{}}, encodeSparseMap(extents, count<<20)
	new(writer).markSparse(h, int64(len(sparseMap))+count)
	archive, err := encodeHeader(h)
	must(t, err)
	archive = append(append(archive, sparseMap...), make([]byte, count+padding(count)+2*tarBlock)...)
	to := t.TempDir()
	must(t, unpack(t, to, archive))
	if info, err := os.Stat(to + "/f"); err != nil || info.Size() != count<<20 {
		t.Errorf("got %v, %v", info, err)
	}
}

// A compressed archive of a few KiB could otherwise make each import hold 64 MiB.
func TestVastSparseMapIsRefused(t *testing.T) {
	t.Parallel()
	r := reader{from: bufio.NewReader(bytes.NewReader(encodeSparseMap(make([]extent, 1<<20), 0)))}
	if numbers, err := r.readTextMap(); !errors.Is(err, errSparseMap) {
		t.Errorf("got %d numbers, and the error %v", len(numbers), err)
	}
}

func TestJoinedExtentsCoverTheHoleBetweenThem(t *testing.T) {
	t.Parallel()
	var got []extent
	for _, x := range []extent{{0, 10}, {15, 10}, {35, 1}} {
		got = appendExtent(got, x, 10)
	}
	if want := []extent{{0, 25}, {35, 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBadSparseMaps(t *testing.T) {
	t.Parallel()
	for _, numbers := range [][]int64{{-1, 1}, {0, -1}, {0, 101}, {50, 10, 55, 1}, {101, 0}, {1, 1<<63 - 1}} {
		if _, err := extentsOf(numbers, 100); err == nil {
			t.Errorf("%v is accepted", numbers)
		}
	}
}

func TestVerifyNoticesChanges(t *testing.T) {
	t.Parallel()
	archive := pack(t, sample(t))
	for change, want := range map[string]string{
		"touch -r holes ../time; printf x | dd of=holes conv=notrunc; touch -r ../time holes": "contents",
		"touch -r . ../time; mv pipe tube; touch -r ../time .":                                "names",
		"chmod g-s shared": "modes",
		"chgrp 5 pipe":     "owners",
		"touch .":          "times",
	} {
		to := t.TempDir()
		expected, err := unpackOnly(t, to, archive)
		must(t, err)
		shell(t, to, change, nil)
		if err := Verify(t.Context(), io.Discard, open(t, to), expected); err == nil || !strings.Contains(err.Error(), "' "+want+" differ") {
			t.Errorf("after %s: got %v, want an error about %s", change, err, want)
		}
	}
}

// Archives can leave out folders, and have a name several times.
func TestLaterEntriesReplaceEarlierOnes(t *testing.T) {
	t.Parallel()
	archive := shell(t, t.TempDir(), `mkdir -p a/b; echo old >a/b/f; ln a/b/f link; echo old >g; tar -cf ../t a/b/f link link g
		rm a/b/f; echo new >a/b/f; echo new >g; chmod 700 a; tar -rf ../t .; cat ../t`, nil)
	to := t.TempDir()
	must(t, unpack(t, to, archive))
	if got := string(shell(t, to, "cat a/b/f link g; stat -c %a a", nil)); got != "new\nold\nnew\n700\n" {
		t.Errorf("got %q", got)
	}
}
