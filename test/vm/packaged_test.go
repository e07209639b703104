//go:build linux && packaged

package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The packaged programs, with the packaged configuration, run containers on arm64.
func TestPackagedCluster(t *testing.T) {
	cluster.Suite.Bin = "/usr/lib/mezzo"
	mezzo := func(want string, args ...string) {
		t.Helper()
		if r := cluster.Command(t, "mezzo", args...); r.Status != 0 || !strings.Contains(r.Stdout, want) {
			t.Fatalf("mezzo %q: want %q, got %s", args, want, r)
		}
	}
	for _, role := range []string{"master", "agent"} {
		d := cluster.NewDaemon(t, role, t.TempDir(), role, "/etc/mezzo/"+role+".hcl")
		d.Start()
		t.Cleanup(d.Kill)
	}
	mezzo("", "wait")
	mezzo("cgroups", "doctor", "/etc/mezzo/agent.hcl")
	mezzo("gpu", "plugin", "inspect", "/usr/lib/mezzo/isolator-gpu")

	mezzo("aarch64\n", "run", "--", "uname -m")
	image := serveImage(t)
	mezzo("arm64\n4321\nSeccomp:\t2\n", "run", "--image", image, "--", "cat /platform; id -u; busybox grep Seccomp: /proc/self/status")
	if r := cluster.Command(t, "mezzo", "run", "--image", image, "--mem", "64", "--", "busybox tail /dev/zero"); !strings.Contains(r.Stderr, "Memory limit exceeded") {
		t.Errorf("a task that fills its memory: %s", r)
	}
	sleeper := cluster.NewDaemon(t, "sleeper", t.TempDir(), "run", "--name", "sleeper", "--image", image, "--", "echo started; busybox sleep 1000")
	sleeper.Start()
	cluster.Eventually(t, "the task runs", func() error {
		if !strings.Contains(sleeper.Output(), "started\n") {
			return errors.New(sleeper.Output())
		}
		return nil
	})
	mezzo("arm64\n", "exec", "sleeper", "--", "cat", "/platform")
	mezzo("", "kill", "sleeper")
	sleeper.Wait()
}

// serveImage starts a registry with a three-platform image, and returns the image's name. In each variant, the file
// /platform has the name of the architecture.
func serveImage(t *testing.T) string {
	t.Helper()
	var index v1.ImageIndex = empty.Index
	for _, p := range []v1.Platform{{Architecture: "amd64"}, {Architecture: "arm", Variant: "v7"}, {Architecture: "arm64", Variant: "v8"}} {
		p.OS = "linux"
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
			OS: p.OS, Architecture: p.Architecture, Variant: p.Variant, RootFS: v1.RootFS{Type: "layers"},
			Config: v1.Config{User: "4321", Env: []string{"PATH=/bin"}},
		})
		must(t, err)
		image, err = mutate.AppendLayers(image, busyboxLayer(t, p.Architecture))
		must(t, err)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &p}})
	}
	server := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0))))
	t.Cleanup(server.Close)
	tag, err := name.NewTag(server.Listener.Addr().String() + "/app:1")
	must(t, err)
	must(t, remote.WriteIndex(tag, index))
	return tag.String()
}

func busyboxLayer(t *testing.T, platform string) v1.Layer {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	must(t, err)
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for path, data := range map[string][]byte{"bin/busybox": busybox, "platform": []byte(platform + "\n")} {
		must(t, w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(data))}))
		_, err := w.Write(data)
		must(t, err)
	}
	for _, applet := range []string{"sh", "cat", "id"} {
		must(t, w.WriteHeader(&tar.Header{Name: "bin/" + applet, Typeflag: tar.TypeSymlink, Linkname: "busybox"}))
	}
	must(t, w.Close())
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil })
	must(t, err)
	return layer
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
