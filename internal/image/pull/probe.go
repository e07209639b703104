//go:build linux || windows

package pull

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
)

// findProbe makes the image clusterimage.Probe. Its only file is the running program, which is mezzo-fetch.
func findProbe() (*source, error) {
	build, found := debug.ReadBuildInfo()
	if !found || slices.Contains(build.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		return nil, errors.New(clusterimage.ProbeNotStatic)
	}
	layer, err := layerWithSelf()
	if err != nil {
		return nil, fmt.Errorf("read mezzo-fetch: %w", err)
	}
	probe, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: runtime.GOOS, Architecture: runtime.GOARCH, Config: v1.Config{Entrypoint: []string{"/probe", "probe"}},
	})
	if err != nil {
		return nil, err
	}
	if probe, err = mutate.AppendLayers(probe, static.NewLayer(layer, types.OCIUncompressedLayer)); err != nil {
		return nil, err
	}
	digest, err := probe.Digest()
	return &source{Image: probe, origin: "mezzo-fetch", repository: clusterimage.Probe, digest: digest.String()}, err
}

// layerWithSelf returns a tar archive that has the running program as /probe.
func layerWithSelf() ([]byte, error) {
	self, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	defer self.Close()
	info, err := self.Stat()
	if err != nil {
		return nil, err
	}
	const tarOverhead = 4096
	layer := bytes.NewBuffer(make([]byte, 0, info.Size()+tarOverhead)) // a pull has little memory, so the buffer must not grow
	archive := tar.NewWriter(layer)
	_ = archive.WriteHeader(&tar.Header{Name: "probe", Mode: 0o755, Size: info.Size()}) // Close repeats any error
	_, err = io.Copy(archive, self)
	err = errors.Join(err, archive.Close())
	return layer.Bytes(), err
}
