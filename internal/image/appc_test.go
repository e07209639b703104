//go:build linux

package image_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// shelf serves appc images by their paths.
type shelf struct {
	*httptest.Server
	images map[string][]byte
}

func newShelf(t *testing.T) *shelf {
	s := &shelf{images: map[string][]byte{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b := s.images[r.URL.Path]; b != nil {
			_, _ = w.Write(b)
			return
		}
		w.WriteHeader(http.StatusNotFound)
	}))
	t.Cleanup(s.Close)
	return s
}

// add adds an image for this machine, and returns its ID. An entry that contains -> is a link.
func (s *shelf) add(t *testing.T, path, manifest string, entries ...string) string {
	t.Helper()
	var b, packed bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range append([]string{"manifest"}, entries...) {
		name, target, link := strings.Cut(name, "->")
		text := name
		if name == "manifest" {
			text = manifest
		}
		h := &tar.Header{Name: name, Size: int64(len(text)), Mode: 0o644, Typeflag: tar.TypeReg}
		if link {
			h.Typeflag, h.Linkname, h.Size, text = tar.TypeLink, target, 0, ""
		}
		if err := w.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(w, text)
	}
	_ = w.Close()
	z := gzip.NewWriter(&packed)
	_, _ = z.Write(b.Bytes())
	_ = z.Close()
	s.images[path] = packed.Bytes()
	sum := sha512.Sum512(b.Bytes())
	return "sha512-" + hex.EncodeToString(sum[:])
}

func TestAppc(t *testing.T) {
	t.Parallel()
	server := newShelf(t)
	server.add(t, "/example.com/libc-2-linux-s390x.aci", `{"name": "example.com/libc"}`, "rootfs/libc", "rootfs/both")
	middle := server.add(t, "/example.com/shell-latest-linux-s390x.aci", `{"name": "example.com/shell", "dependencies": [
		{"imageName": "example.com/libc", "labels": [{"name": "version", "value": "2"}, {"name": "arch", "value": "s390x"}]}]}`, "rootfs/sh")
	id := server.add(t, "/example.com/app-1.0-linux-s390x.aci", fmt.Sprintf(`{"acKind": "ImageManifest", "name": "example.com/app",
		"app": {"exec": ["/sh", "-c", "true"], "user": "7", "workingDirectory": "/srv", "environment": [{"name": "A", "value": "1"}]},
		"dependencies": [{"imageName": "example.com/shell", "imageID": %q, "labels": [{"name": "arch", "value": "s390x"}]}]}`, middle),
		"rootfs/app", "elsewhere/x", "rootfs/link->rootfs/app")
	folder := t.TempDir()
	s := open(t, folder, func(c *image.Config) { c.Sources.AppcPrefix = server.URL + "/" })
	labels := map[string]string{"version": "1.0", "arch": "s390x"}
	r := image.Request{Name: "example.com/app", Appc: &image.Appc{ID: id, Labels: labels}}
	i, err := pullNow(t, s, r)
	if err != nil {
		t.Fatal(err)
	}
	if got := content(t, s, i); got != "app both libc link sh" {
		t.Errorf("the container sees %q", got)
	}
	if !slices.Equal(i.Entrypoint, []string{"/sh", "-c", "true"}) || !slices.Equal(i.Env, []string{"A=1"}) || i.WorkingDir != "/srv" || i.User != "7" || i.Digest != id {
		t.Errorf("the image is %+v", i)
	}
	if s.Cached("c", r) == nil {
		t.Error("the agent doesn't keep the image")
	}
	if s.Cached("c", image.Request{Name: r.Name, Appc: &image.Appc{}}) != nil || s.Cached("c", image.Request{Name: r.Name}) != nil {
		t.Error("the agent takes it for another image")
	}
	for _, name := range []string{"version", "os", "arch"} {
		other := maps.Clone(labels)
		other[name] = "other"
		if s.Cached("c", image.Request{Name: r.Name, Appc: &image.Appc{ID: id, Labels: other}}) != nil {
			t.Errorf("the cache ignores the label %s", name)
		}
	}
	if s.Cached("c", image.Request{Name: r.Name, Appc: &image.Appc{ID: "sha512-other", Labels: labels}}) != nil {
		t.Error("the cache ignores the ID")
	}
	described := id + "\x001.0\x00\x00s390x" // the appc part of the cache key
	if s.Cached("c", image.Request{Name: r.Name, DockerConfig: "\x00" + described}) != nil ||
		s.Cached("c", image.Request{Name: r.Name + "\x00", DockerConfig: described}) != nil {
		t.Error("a request for a Docker image can pose as one for this image")
	}
	checkLeftovers(t, s, folder)
}

// Appc images come from strangers, too.
func TestBadAppc(t *testing.T) {
	t.Parallel()
	server := newShelf(t)
	for path, manifest := range map[string]string{
		"circle": `{"name": "circle", "dependencies": [{"imageName": "circle", "labels": [{"name": "arch", "value": "any"}]}]}`,
		"other":  `{"name": "secret"}`, "garbage": "<html>", "leads": `{"name": "leads", "dependencies": [{"imageName": "../secret"}]}`,
		"large": `{"name": "` + strings.Repeat("x", 1<<20) + `"}`,
	} {
		server.add(t, "/"+path+"-latest-linux-any.aci", manifest, "rootfs/a")
	}
	server.add(t, "/out-latest-linux-any.aci", `{"name": "out"}`, "rootfs/a->/etc/passwd")
	folder := t.TempDir()
	s := open(t, folder, func(c *image.Config) { c.Sources.AppcPrefix = server.URL + "/" })
	for name, says := range map[string]string{
		"circle": "depends on itself", "other": `it's the image "secret"`, "garbage": "read the manifest", "leads": "name \"../secret\" is invalid",
		"large": "too large", "out": "outside of rootfs", "absent": "404", "team/../secret": "is invalid", "a?b": "is invalid",
	} {
		_, err := pullNow(t, s, image.Request{Name: name, Appc: &image.Appc{Labels: map[string]string{"arch": "any"}}})
		mustFail(t, name, err, says)
	}
	_, err := pullNow(t, s, image.Request{Name: "a", Appc: &image.Appc{Labels: map[string]string{"version": "x/../../secret"}}})
	mustFail(t, "a version that leads elsewhere", err, "label version is invalid")
	_, err = pullNow(t, s, image.Request{Name: "other", Appc: &image.Appc{ID: "sha512-0", Labels: map[string]string{"arch": "any"}}})
	mustFail(t, "another ID", err, "not sha512-0")
	checkLeftovers(t, s, folder)
}
