package main

import (
	"archive/tar"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/stream"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
)

const (
	busybox       = "/bin/busybox"
	layersOfImage = 5
)

// imageSize says what an image has besides busybox. The zero value adds nothing.
type imageSize struct{ mib, files int }

func (s *imageSize) addFlags(cmd *cobra.Command) {
	countFlag(cmd, &s.mib, "size", s.mib, "size of the unpacked image in MiB")
	countFlag(cmd, &s.files, "files", s.files, "number of files in the image")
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
func (c *defaultCluster) serveImage(size imageSize) (string, error) {
	dir, err := os.MkdirTemp(c.dir, "registry-")
	if err != nil {
		return "", err
	}
	manifest, err := size.writeImage(dir)
	if err != nil {
		return "", err
	}
	// The registry only sends files, so it takes almost no CPU time from what is measured.
	registry := http.NewServeMux()
	registry.HandleFunc("/v2/{$}", func(http.ResponseWriter, *http.Request) {})
	registry.Handle("/v2/bench/blobs/", http.StripPrefix("/v2/bench/blobs", http.FileServer(http.Dir(dir))))
	registry.HandleFunc("/v2/bench/manifests/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", string(types.DockerManifestSchema2))
		_, _ = w.Write(manifest)
	})
	return httptest.NewServer(registry).Listener.Addr().String() + "/bench:1", nil
}

// writeImage writes an image's layers and configuration into a folder, named by their digests. It returns the manifest.
func (s *imageSize) writeImage(dir string) ([]byte, error) {
	program, err := os.ReadFile(busybox)
	if err != nil {
		return nil, err
	}
	layers := []v1.Layer{newLayer(func(w *tar.Writer) error { return writeBusybox(w, program) })}
	for i := range min(layersOfImage, s.files) {
		layers = append(layers, newLayer(func(w *tar.Writer) error { return s.writeFiles(w, i, program) }))
	}
	var all errgroup.Group
	for _, layer := range layers {
		all.Go(func() error { return writeLayer(dir, layer) })
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: runtime.GOOS, Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/bin"}},
	})
	if err := cmp.Or(all.Wait(), err); err != nil {
		return nil, err
	}
	if image, err = mutate.AppendLayers(image, layers...); err != nil {
		return nil, err
	}
	config, configErr := image.RawConfigFile()
	digest, err := image.ConfigName()
	if err := cmp.Or(configErr, err, os.WriteFile(filepath.Join(dir, digest.String()), config, 0o600)); err != nil {
		return nil, err
	}
	return image.RawManifest()
}

// newLayer returns a layer that is made and compressed while it's read.
func newLayer(write func(*tar.Writer) error) v1.Layer {
	r, w := io.Pipe()
	go func() {
		archive := tar.NewWriter(w)
		w.CloseWithError(cmp.Or(write(archive), archive.Close()))
	}()
	return stream.NewLayer(r)
}

func writeLayer(dir string, layer v1.Layer) error {
	compressed, readErr := layer.Compressed()
	file, err := os.CreateTemp(dir, "")
	if err := cmp.Or(readErr, err); err != nil {
		return err
	}
	_, err = io.Copy(file, compressed)
	if err := cmp.Or(err, compressed.Close(), file.Close()); err != nil {
		return err
	}
	digest, err := layer.Digest() // known only now
	return cmp.Or(err, os.Rename(file.Name(), filepath.Join(dir, digest.String())))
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
