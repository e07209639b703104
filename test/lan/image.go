//go:build linux

package lan

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// SaveImage puts the image "box" into a folder, as `docker save` does. It contains only busybox.
func SaveImage(t testing.TB, dir string) { SaveImageOf(t, dir, "box", 0) }

// SaveImageOf saves an image to a folder. The image contains busybox and a file of the given size.
func SaveImageOf(t testing.TB, dir, as string, size int) {
	t.Helper()
	program, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatalf("read busybox, which the test needs (Debian's busybox-static): %v", err)
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	err = w.WriteHeader(&tar.Header{Name: "bin/busybox", Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len(program))})
	if err == nil {
		_, err = w.Write(program)
	}
	if err == nil {
		err = w.WriteHeader(&tar.Header{Name: "bin/sh", Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777})
	}
	if err == nil && size > 0 {
		err = w.WriteHeader(&tar.Header{Name: "ballast", Typeflag: tar.TypeReg, Mode: 0o644, Size: int64(size)})
		if err == nil {
			_, err = w.Write(make([]byte, size))
		}
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil })
	if err != nil {
		t.Fatal(err)
	}
	image, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		t.Fatal(err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.OS, config.Architecture = runtime.GOOS, runtime.GOARCH
	if image, err = mutate.ConfigFile(image, config); err != nil {
		t.Fatal(err)
	}
	ref, err := name.ParseReference(as + ":latest")
	if err == nil {
		err = tarball.WriteToFile(filepath.Join(dir, as+":latest.tar"), ref, image)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// ShareHAProxy puts Debian's HAProxy into a folder.
func ShareHAProxy(t *testing.T, dir string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(cache, "mezzo-test/haproxy/usr/sbin/haproxy")
	if out, err := exec.CommandContext(t.Context(), "cp", program, dir).CombinedOutput(); err != nil {
		t.Fatalf("copy HAProxy, which scripts/deps unpacks: %v: %s", err, out)
	}
}
