//go:build linux

package image_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/pull"
	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
)

// hub is a registry with a door that tests can keep shut.
type hub struct {
	*httptest.Server
	t       *testing.T
	host    string
	backend http.Handler

	mu      sync.Mutex
	layers  map[string]int // how often each was fetched, by digest
	instead func(http.ResponseWriter, *http.Request) bool
}

func newHub(t *testing.T) *hub {
	t.Helper()
	h := &hub{t: t, backend: registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))), layers: map[string]int{}}
	h.Server = httptest.NewServer(h)
	t.Cleanup(h.Close)
	h.host = strings.TrimPrefix(h.URL, "http://")
	return h
}

func (h *hub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	if _, isLayer := h.layers[path.Base(r.URL.Path)]; isLayer && r.Method == http.MethodGet {
		h.layers[path.Base(r.URL.Path)]++
	}
	instead := h.instead
	h.mu.Unlock()
	if instead != nil && instead(w, r) {
		return
	}
	h.backend.ServeHTTP(w, r)
}

func (h *hub) isLayer(digest string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, known := h.layers[digest]
	return known
}

// answer makes the registry answer requests in another way, if f returns true.
func (h *hub) answer(f func(http.ResponseWriter, *http.Request) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.instead = f
}

// push pushes an image with one file in each layer, named and filled as in files. It returns the image's name.
func (h *hub) push(as string, files ...string) string {
	h.t.Helper()
	return h.pushImage(as, build(h.t, files...))
}

func (h *hub) pushImage(as string, i v1.Image) string {
	h.t.Helper()
	full := h.host + "/" + as
	ref, err := name.ParseReference(full)
	if err == nil {
		err = remote.Write(ref, i)
	}
	layers, failed := i.Layers()
	if err = errors.Join(err, failed); err != nil {
		h.t.Fatal(err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range layers {
		digest, _ := l.Digest()
		h.layers[digest.String()] += 0
	}
	return full
}

func build(t *testing.T, files ...string) v1.Image { return buildWith(t, files) }

func buildWith(t *testing.T, files []string, options ...tarball.LayerOption) v1.Image {
	t.Helper()
	i := empty.Image
	for _, f := range files {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		_ = w.WriteHeader(&tar.Header{Name: f, Size: int64(len(f)), Mode: 0o644, Typeflag: tar.TypeReg})
		_, _ = io.WriteString(w, f)
		_ = w.Close()
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }, options...)
		if err == nil {
			i, err = mutate.AppendLayers(i, layer)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := i.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	c = c.DeepCopy()
	c.OS, c.Architecture = runtime.GOOS, runtime.GOARCH
	c.Config.Env, c.Config.Entrypoint = []string{"A=1"}, []string{"/run"}
	if i, err = mutate.ConfigFile(i, c); err != nil {
		t.Fatal(err)
	}
	return i
}

// open opens a store that pulls images in this process.
func open(t *testing.T, folder string, changes ...func(*image.Config)) *image.Store {
	t.Helper()
	c := image.Config{
		Folder: folder, Boot: "boot", Log: slog.New(slog.DiscardHandler), Pull: pull.Pull,
		Sources: image.Sources{StallTimeout: time.Minute, FirstPause: time.Millisecond, MaxBytes: 1 << 30, MaxFiles: 1 << 20},
	}
	for _, change := range changes {
		change(&c)
	}
	s, err := image.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		s.Settle()
	})
	return s
}

// pullNow pulls an image for a container of the same name as the test.
func pullNow(t *testing.T, s *image.Store, r image.Request) (*image.Image, error) {
	t.Helper()
	return s.Pull(t.Context(), t.Name(), r, func(string) {})
}

func mustPull(t *testing.T, s *image.Store, name string) *image.Image {
	t.Helper()
	i, err := pullNow(t, s, image.Request{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// mustFail checks that an error says all of this, in few words.
func mustFail(t *testing.T, what string, err error, says ...string) {
	t.Helper()
	if err == nil {
		t.Errorf("%s: no error", what)
		return
	}
	for _, text := range says {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%s: the error doesn't say %q: %v", what, text, err)
		}
	}
	if len(err.Error()) > 600 {
		t.Errorf("%s: the error is too long: %v", what, err)
	}
}

// content returns the files that a container sees in an image. A root filesystem would also have mount points.
func content(t *testing.T, s *image.Store, i *image.Image) string {
	t.Helper()
	container := strings.ReplaceAll(t.Name(), "/", "-")
	mount, err := s.Mount(container, "/image", i, func(job image.CopyJob) error { return unpack.Copy(job.From, job.To) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Remove(container); err != nil {
			t.Error(err)
		}
	}()
	root := t.TempDir()
	if mount.Destination != "/image" {
		t.Fatalf("mount: %+v", mount)
	}
	flags := uintptr(0)
	if mount.Type == "bind" {
		flags = unix.MS_BIND
	}
	options := strings.Join(mount.Options[1:], ",")
	if mount.Options[0] != "nodev" {
		t.Errorf("devices would work: %v", mount.Options)
	}
	if err := unix.Mount(mount.Source, root, mount.Type, flags, options); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(root, unix.MNT_DETACH)
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

// checkLeftovers checks that nothing is left of pulls that failed.
func checkLeftovers(t *testing.T, s *image.Store, folder string) {
	t.Helper()
	s.Close() // waits for those that clean up
	for _, name := range []string{"staging", "removed"} {
		if entries, err := os.ReadDir(filepath.Join(folder, name)); err != nil || len(entries) > 0 {
			t.Errorf("%s contains %v (%v)", name, entries, err)
		}
	}
}

func withCancel(t *testing.T) (context.Context, context.CancelCauseFunc) {
	return context.WithCancelCause(t.Context())
}
