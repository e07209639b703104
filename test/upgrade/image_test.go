//go:build linux

package upgrade

import (
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// serveImage starts a registry with an image of busybox whose USER is 4321, and returns the image's name.
func serveImage(t *testing.T) string {
	dir := t.TempDir()
	recorded.Must(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	recorded.Run(t, dir, "sh", "-ec", `cp /bin/busybox bin
		for applet in sh cat id sleep touch; do ln -s busybox bin/$applet; done
		tar -cf layer.tar bin`)
	layer, err := tarball.LayerFromFile(filepath.Join(dir, "layer.tar"))
	recorded.Must(t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{User: "4321", Env: []string{"PATH=/bin"}},
	})
	recorded.Must(t, err)
	image, err = mutate.AppendLayers(image, layer)
	recorded.Must(t, err)
	server := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))))
	t.Cleanup(server.Close)
	tag, err := name.NewTag(server.Listener.Addr().String() + "/app:1")
	recorded.Must(t, err)
	recorded.Must(t, remote.Write(tag, image))
	return tag.String()
}
