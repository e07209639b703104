package main

import (
	"archive/tar"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// filesOf pulls an image, and returns the sizes of its files other than busybox, by path.
func filesOf(t *testing.T, served string) map[string]int64 {
	t.Helper()
	tag, err := name.NewTag(served)
	if err != nil {
		t.Fatal(err)
	}
	image, err := remote.Image(tag)
	if err != nil {
		t.Fatal(err)
	}
	flat := mutate.Extract(image)
	defer flat.Close()
	sizes := map[string]int64{}
	for archive := tar.NewReader(flat); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return sizes
		}
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(header.Name, "bin/") {
			sizes[header.Name] = header.Size
		}
	}
}

// Each generated image must have new files. Otherwise, cached files would speed up the cold start benchmark.
func TestImagesAreNewAndHaveTheirSize(t *testing.T) {
	t.Parallel()
	c := &defaultCluster{dir: t.TempDir()}
	seen := map[string]bool{}
	for _, size := range []imageSize{{}, {mib: 1, files: 1}, {mib: 1, files: 3}, {mib: 4, files: 2001}, {mib: 4, files: 2001}} {
		image, err := c.serveImage(size)
		if err != nil {
			t.Fatal(err)
		}
		files, total := filesOf(t, image), int64(0)
		for path, bytes := range files {
			if seen[path] {
				t.Fatalf("an earlier image has %s, too", path)
			}
			seen[path] = true
			total += bytes
		}
		want := int64(size.mib) << 20
		if len(files) != size.files || total > want || total < want*99/100 {
			t.Errorf("%+v: got %d files with %d bytes", size, len(files), total)
		}
	}
}
