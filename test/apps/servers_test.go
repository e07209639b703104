//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func content(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return data
}

// saveServers puts the image "servers" into a folder. It has Debian's Redis and PostgreSQL with their clients, and busybox.
func saveServers(t *testing.T, dir string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	installed := filepath.Join(cache, "mezzo-test", "workloads")
	bin, _ := filepath.Glob(filepath.Join(installed, "postgres/usr/lib/postgresql/*/bin")) // the pattern is valid
	if len(bin) == 0 {
		t.Fatal("PostgreSQL is missing: run scripts/deps workloads")
	}
	path := "PATH=/usr/sbin:/usr/bin:" + strings.TrimPrefix(bin[0], filepath.Join(installed, "postgres"))
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{path}},
	})
	check(t, err)
	var layers []v1.Layer
	for _, layer := range []string{"debian.tar", "postgres.tar", "redis.tar"} {
		layers = append(layers, static.NewLayer(content(t, filepath.Join(installed, layer)), types.DockerUncompressedLayer))
	}
	image, err = mutate.AppendLayers(image, append(layers, serversFiles(t))...)
	check(t, err)
	tag, err := name.NewTag("servers:latest")
	check(t, err)
	check(t, tarball.WriteToFile(filepath.Join(dir, "servers:latest.tar"), tag, image))
}

// serversFiles returns a layer with the files that Debian's packages don't provide.
func serversFiles(t *testing.T) v1.Layer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	check(t, w.AddFS(fstest.MapFS{
		"etc":                         {Mode: os.ModeDir | 0o755},
		"etc/passwd":                  {Mode: 0o644, Data: []byte("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n")},
		"etc/group":                   {Mode: 0o644, Data: []byte("root:x:0:\npostgres:x:999:\n")},
		"usr":                         {Mode: os.ModeDir | 0o755},
		"usr/bin":                     {Mode: os.ModeDir | 0o755},
		"usr/bin/busybox":             {Mode: 0o755, Data: content(t, "/bin/busybox")},
		"usr/bin/postgres-entrypoint": {Mode: 0o755, Data: content(t, "../workloads/testdata/postgres-entrypoint")},
	}))
	check(t, w.Close())
	return static.NewLayer(b.Bytes(), types.DockerUncompressedLayer)
}
