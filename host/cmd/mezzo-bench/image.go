package main

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/stream"
	"github.com/spf13/cobra"
)

const (
	busybox       = "/bin/busybox"
	layersOfImage = 5
)

// imageSize says what an image has besides busybox. The zero value adds nothing.
type imageSize struct{ mib, files int }

func (s *imageSize) addFlags(cmd *cobra.Command, mib, files int) {
	countFlag(cmd, &s.mib, "size", mib, "size of the unpacked image in MiB")
	countFlag(cmd, &s.files, "files", files, "number of files in the image")
}

func (s *imageSize) String() string {
	return fmt.Sprintf("an image of %d MiB with %d files, in %d compressed layers", s.mib, s.files, layersOfImage)
}

// ofFile returns the bytes of the file with an index. As in an image with Python's libraries, most files are small: every thousandth
// is large, and those have three quarters of all bytes.
func (s *imageSize) ofFile(i int) int64 {
	const every = 1000
	total := int64(s.mib) << 20
	size := total / 4 / int64(s.files)
	if i%every == 0 {
		size += total * 3 / 4 / int64((s.files+every-1)/every)
	}
	return size
}

// serveImage makes an image, and serves it from a new registry on loopback until the program ends. It returns the image's name.
// Two images share only the layer with busybox, so no cache has the others yet.
func (c *defaultCluster) serveImage(ctx context.Context, size imageSize) (string, error) {
	program, err := os.ReadFile(busybox)
	blobs, dirErr := os.MkdirTemp(c.dir, "registry-")
	if err := cmp.Or(err, dirErr); err != nil {
		return "", err
	}
	layers := []v1.Layer{newLayer(func(w *tar.Writer) error { return writeBusybox(w, program) })}
	for i := range min(layersOfImage, size.files) {
		layers = append(layers, newLayer(func(w *tar.Writer) error { return size.writeFiles(w, i, program) }))
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: runtime.GOOS, Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/bin"}},
	})
	if err != nil {
		return "", err
	}
	image, err = mutate.AppendLayers(image, layers...)
	quiet := registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))
	server := httptest.NewServer(registry.New(registry.WithBlobHandler(registry.NewDiskBlobHandler(blobs)), quiet))
	tag, tagErr := name.NewTag(strings.TrimPrefix(server.URL, "http://") + "/bench:1")
	if err := cmp.Or(err, tagErr); err != nil {
		return "", err
	}
	return tag.String(), remote.Write(tag, image, remote.WithContext(ctx), remote.WithJobs(len(layers)))
}

// newLayer returns a layer that is written and compressed while it's pushed.
func newLayer(write func(*tar.Writer) error) v1.Layer {
	r, w := io.Pipe()
	go func() {
		archive := tar.NewWriter(w)
		w.CloseWithError(cmp.Or(write(archive), archive.Close()))
	}()
	return stream.NewLayer(r)
}

func writeBusybox(w *tar.Writer, program []byte) error {
	for _, applet := range []string{"sh", "sleep", "true"} {
		if err := w.WriteHeader(&tar.Header{Name: "bin/" + applet, Linkname: "busybox", Mode: 0o777, Typeflag: tar.TypeSymlink}); err != nil {
			return err
		}
	}
	return writeFile(w, busybox[1:], int64(len(program)), program)
}

// writeFiles writes one layer's share of the files, 20 to a folder. They are pieces of a program, so they compress as programs do.
func (s *imageSize) writeFiles(w *tar.Writer, layer int, program []byte) error {
	top := rand.Text()
	layers := min(layersOfImage, s.files)
	for i := layer * s.files / layers; i < (layer+1)*s.files/layers; i++ {
		piece := program[i*4096%(len(program)/2):]
		if err := writeFile(w, fmt.Sprintf("%s/%d/%d", top, i/20, i), s.ofFile(i), piece); err != nil {
			return err
		}
	}
	return nil
}

// writeFile writes a file of a size, repeating the content as often as that takes.
func writeFile(w *tar.Writer, path string, size int64, content []byte) error {
	err := w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: size, Typeflag: tar.TypeReg})
	for left := size; err == nil && left > 0; left -= int64(len(content)) {
		_, err = w.Write(content[:min(left, int64(len(content)))])
	}
	return err
}
