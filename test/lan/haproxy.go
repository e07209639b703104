//go:build linux

package lan

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// haproxyLayer has Debian's HAProxy, its libraries, and busybox.
func haproxyLayer(t *testing.T) []byte {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v; run scripts/deps", err)
		}
	}
	cache, err := os.UserCacheDir()
	check(err)
	program := filepath.Join(cache, "mezzo-test/haproxy/usr/sbin/haproxy")
	libraries, err := exec.CommandContext(t.Context(), "ldd", program).Output()
	check(err)
	sources := map[string]string{"/usr/local/sbin/haproxy": program, "/bin/busybox": "/bin/busybox"}
	sources["/etc/ld.so.cache"] = "/etc/ld.so.cache" // a library may be outside the folders that the loader searches by itself
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		sources[path] = path
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for path, source := range sources {
		content, err := os.ReadFile(source)
		check(err)
		check(w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(content))}))
		_, err = w.Write(content)
		check(err)
	}
	for _, applet := range strings.Fields("sh awk cat cp cut dirname grep head mkdir mktemp mv rm sleep touch wc") {
		check(w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}))
	}
	check(w.Close())
	return layer.Bytes()
}

// SaveHAProxyImage puts the image "proxy" into a folder. The image runs as a non-root user, and its stop signal is SIGUSR1.
func SaveHAProxyImage(t *testing.T, dir string) {
	t.Helper()
	content := haproxyLayer(t)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil })
	if err != nil {
		t.Fatal(err)
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: runtime.GOOS, Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{User: "99:99", StopSignal: "SIGUSR1"},
	})
	if err == nil {
		image, err = mutate.AppendLayers(image, layer)
	}
	if err == nil {
		err = tarball.WriteToFile(filepath.Join(dir, "proxy:latest.tar"), name.MustParseReference("proxy:latest"), image)
	}
	if err != nil {
		t.Fatal(err)
	}
}
