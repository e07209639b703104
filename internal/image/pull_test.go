//go:build linux

package image_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/compression"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

func TestPull(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	name := h.push("team/app:1", "a", "b")
	for _, backend := range []string{"overlay", "copy"} {
		folder := t.TempDir()
		s := open(t, folder, func(c *image.Config) { c.Backend = backend })
		i := mustPull(t, s, name)
		if !slices.Equal(i.Entrypoint, []string{"/run"}) || !slices.Equal(i.Env, []string{"A=1"}) || !strings.HasPrefix(i.Digest, "sha256:") {
			t.Errorf("the image's configuration is %+v", i)
		}
		if got := content(t, s, i); got != "a b" {
			t.Errorf("%s: the container sees %q", backend, got)
		}
		checkLeftovers(t, s, folder)
	}
}

// Layers are compressed in several ways, or not at all.
func TestCompressions(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	s := open(t, t.TempDir())
	for _, c := range []compression.Compression{compression.GZip, compression.ZStd, compression.None} {
		i := h.pushImage(string(c), buildWith(t, []string{string(c)}, tarball.WithCompression(c)))
		if got := content(t, s, mustPull(t, s, i)); got != string(c) {
			t.Errorf("the container sees %q, want %q", got, c)
		}
	}
}

// A digest names exactly one image.
func TestPullByDigest(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	s := open(t, t.TempDir())
	first := mustPull(t, s, h.push("app:1", "a"))
	h.push("app:1", "b")
	i := mustPull(t, s, h.host+"/app@"+first.Digest)
	if got := content(t, s, i); got != "a" {
		t.Errorf("the container sees %q", got)
	}
	_, err := pullNow(t, s, image.Request{Name: h.host + "/app@sha256:" + strings.Repeat("0", 64)})
	mustFail(t, "an unknown digest", err, "404")
}

// An index has images for several machines.
func TestPullFromIndex(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	var index v1.ImageIndex = empty.Index
	for arch, file := range map[string]string{"s390x": "other", runtime.GOARCH: "ours"} {
		i := build(t, file)
		c, _ := i.ConfigFile()
		c = c.DeepCopy()
		c.Architecture = arch
		i, _ = mutate.ConfigFile(i, c)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: i, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}})
	}
	ref, err := name.ParseReference(h.host + "/app")
	if err == nil {
		err = remote.WriteIndex(ref, index)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := open(t, t.TempDir())
	if got := content(t, s, mustPull(t, s, h.host+"/app")); got != "ours" {
		t.Errorf("the container sees %q", got)
	}
}

// However many tasks need an image at once, each layer is downloaded once, and also by a later agent.
func TestOneDownload(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	one, two := h.push("one", "base", "one"), h.push("two", "base", "two")
	folder := t.TempDir()
	s := open(t, folder)
	var group sync.WaitGroup
	for n := range 20 {
		group.Go(func() {
			container := fmt.Sprint("c", n)
			if _, err := s.Pull(t.Context(), container, image.Request{Name: []string{one, two}[n%2]}, func(string) {}); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	s.Close()
	again := open(t, folder)
	if again.Cached("c", image.Request{Name: one}) == nil {
		t.Error("the next agent doesn't have the image")
	}
	mustPull(t, again, two)
	h.mu.Lock()
	defer h.mu.Unlock()
	for digest, times := range h.layers {
		if times != 1 {
			t.Errorf("layer %s was downloaded %d times", digest, times)
		}
	}
	if len(h.layers) != 3 {
		t.Errorf("there are %d layers", len(h.layers))
	}
}

// A container that asks for it gets the newest image, others the one that the agent has.
func TestRefresh(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	s := open(t, t.TempDir())
	name := h.push("app", "old")
	mustPull(t, s, name)
	h.push("app", "new")
	if got := content(t, s, s.Cached("c", image.Request{Name: name})); got != "old" {
		t.Errorf("the container sees %q", got)
	}
	fresh := image.Request{Name: name, Refresh: true}
	if s.Cached("c", fresh) != nil {
		t.Error("the agent doesn't ask the registry")
	}
	i, err := pullNow(t, s, fresh)
	if err != nil {
		t.Fatal(err)
	}
	if got := content(t, s, i); got != "new" {
		t.Errorf("the container sees %q", got)
	}
}

func TestFolders(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tag, _ := name.NewTag("team/app:2")
	if err := os.Mkdir(filepath.Join(dir, "team"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := tarball.WriteToFile(filepath.Join(dir, "team/app:2.tar"), tag, build(t, "archive", "second")); err != nil {
		t.Fatal(err)
	}
	path, err := layout.Write(filepath.Join(dir, "oci"), empty.Index)
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"1", "2"} {
		if err := path.AppendImage(build(t, "layout"+version), layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": version})); err != nil {
			t.Fatal(err)
		}
	}
	h := newHub(t)
	s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.Registry = dir })
	for name, want := range map[string]string{
		"team/app:2": "archive second", "oci:1": "layout1", "oci:2": "layout2", "library/oci:2": "layout2", h.push("app", "remote"): "remote",
	} {
		if got := content(t, s, mustPull(t, s, name)); got != want {
			t.Errorf("%s: the container sees %q", name, got)
		}
	}
	_, err = pullNow(t, s, image.Request{Name: "oci:3"})
	mustFail(t, "a tag that the layout lacks", err, `no image with the tag "3"`)
	_, err = pullNow(t, s, image.Request{Name: "absent"})
	mustFail(t, "an image that the folder lacks", err, "absent:latest.tar", "OCI layout")
	// A policy that allows library/ must not allow the images of all teams.
	_, err = pullNow(t, s, image.Request{Name: "library/team/app:2"})
	mustFail(t, "a team's image as one of the library", err, "library/team/app:2.tar")
}

// Policies allow images by the beginning of their names, so a name can't lead back. Nor can it lead out of the folder with images.
func TestNamesThatLeadElsewhere(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tag, _ := name.NewTag("secret:1")
	if err := tarball.WriteToFile(filepath.Join(dir, "secret:1.tar"), tag, build(t, "secret")); err != nil {
		t.Fatal(err)
	}
	h := newHub(t)
	s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.Registry = filepath.Join(dir, "images") })
	for _, name := range []string{"team/../../secret:1", h.push("team/app", "app") + "/../../payroll/app", h.host + "/./team/app", h.host + "//team/app"} {
		_, err := pullNow(t, s, image.Request{Name: name})
		mustFail(t, name, err, "doesn't begin with a letter or a digit")
	}
}

func TestDefaultRegistryAndMirror(t *testing.T) {
	t.Parallel()
	h, mirror := newHub(t), newHub(t)
	h.push("team/app", "original")
	h.push("team/rare", "rare")
	mirror.push("team/app", "mirrored")
	s := open(t, t.TempDir(), func(c *image.Config) {
		c.Sources.Registry, c.Sources.Mirrors = h.host, map[string]string{h.host: mirror.host}
	})
	for name, want := range map[string]string{"team/app": "mirrored", "team/rare": "rare"} {
		if got := content(t, s, mustPull(t, s, name)); got != want {
			t.Errorf("%s: the container sees %q", name, got)
		}
	}
}

func auth(host, user, password string) string {
	return fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, "http://"+host+"/v2/", base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// Registries ask for a password, or for a token that another server gives for one.
func TestCredentials(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"Basic", "Bearer"} {
		h := newHub(t)
		name := h.push("private", "secret")
		h.answer(func(w http.ResponseWriter, r *http.Request) bool {
			user, password, _ := r.BasicAuth()
			right := user == "me" && password == "pass"
			if r.URL.Path == "/token" {
				if !right {
					w.WriteHeader(http.StatusUnauthorized)
					return true
				}
				fmt.Fprint(w, `{"token": "t0ken"}`)
				return true
			}
			if scheme == "Basic" && right || scheme == "Bearer" && r.Header.Get("Authorization") == "Bearer t0ken" {
				return false
			}
			w.Header().Set("WWW-Authenticate", fmt.Sprintf(`%s realm="%s/token",service="s"`, scheme, h.URL))
			w.WriteHeader(http.StatusUnauthorized)
			return true
		})
		file := filepath.Join(t.TempDir(), "config.json")
		if err := os.WriteFile(file, []byte(auth(h.host, "me", "pass")), 0o600); err != nil {
			t.Fatal(err)
		}
		anonymous := open(t, t.TempDir())
		_, err := pullNow(t, anonymous, image.Request{Name: name})
		mustFail(t, scheme+" without credentials", err, "401", "docker_config")
		own := image.Request{Name: name, DockerConfig: auth(h.host, "me", "pass")}
		if _, err := pullNow(t, anonymous, own); err != nil {
			t.Errorf("%s with the task's credentials: %v", scheme, err)
		}
		if anonymous.Cached("other", image.Request{Name: name}) != nil {
			t.Errorf("%s: a task without credentials gets the image of a task that has them", scheme)
		}
		for _, config := range []string{file, auth(h.host, "me", "pass")} {
			s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.DockerConfig = config })
			mustPull(t, s, name)
			_, err := pullNow(t, s, image.Request{Name: name, DockerConfig: auth(h.host, "me", "wrong")})
			mustFail(t, scheme+" with the task's wrong credentials", err, "401")
		}
	}
}

// Whatever a registry answers, the pull ends with an error that helps, and nothing of it is left.
func TestBadRegistries(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		answer func(http.ResponseWriter, *http.Request) bool
		says   string
	}{
		"garbage": {func(w http.ResponseWriter, r *http.Request) bool {
			fmt.Fprint(w, "<html>hello")
			return strings.Contains(r.URL.Path, "/manifests/")
		}, "is not a manifest"},
		"too many requests": {func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusTooManyRequests)
			return true
		}, "429"},
		"damaged": {func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.Path, "/blobs/") {
				return false
			}
			fmt.Fprint(w, "something else")
			return true
		}, "expected size"},
		"stalls at once": {func(_ http.ResponseWriter, r *http.Request) bool {
			<-r.Context().Done()
			return true
		}, "nothing for 100ms"},
		"stalls in a layer": {func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(r.URL.Path, "/blobs/") {
				return false
			}
			w.WriteHeader(http.StatusOK)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return true
		}, "nothing for 100ms"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			h := newHub(t)
			name := h.push("app", "a")
			h.answer(c.answer)
			folder := t.TempDir()
			s := open(t, folder, func(c *image.Config) { c.Sources.StallTimeout = 100 * time.Millisecond })
			_, err := pullNow(t, s, image.Request{Name: name})
			mustFail(t, what, err, name, c.says)
			checkLeftovers(t, s, folder)
		})
	}
}

// The registry may serve another layer than the image's configuration names.
func TestWrongLayer(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	i := build(t, "a", "b")
	c, _ := i.ConfigFile()
	c = c.DeepCopy()
	c.RootFS.DiffIDs[1].Hex = strings.Repeat("1", 64)
	i, err := mutate.ConfigFile(i, c)
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	s := open(t, folder)
	_, err = pullNow(t, s, image.Request{Name: h.pushImage("app", i)})
	mustFail(t, "a wrong layer", err, "1111", "its content has the digest")
	checkLeftovers(t, s, folder)
}

// A registry that sends a layer slowly, or never, doesn't keep others from getting the same layer elsewhere.
func TestSlowRegistry(t *testing.T) {
	t.Parallel()
	slow, h := newHub(t), newHub(t)
	hostile, name := slow.push("app", "base"), h.push("app", "base", "top")
	reached, release := make(chan struct{}), make(chan struct{})
	slow.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		if _, isLayer := slow.layers[path.Base(r.URL.Path)]; isLayer {
			close(reached)
			<-release
		}
		return false
	})
	folder := t.TempDir()
	s := open(t, folder)
	ended := make(chan error, 1)
	go func() {
		_, err := s.Pull(t.Context(), "c", image.Request{Name: hostile}, func(string) {})
		ended <- err
	}()
	<-reached
	if got := content(t, s, mustPull(t, s, name)); got != "base top" {
		t.Errorf("the container sees %q", got)
	}
	close(release)
	if err := <-ended; err != nil {
		t.Error(err)
	}
	checkLeftovers(t, s, folder)
}

// Whoever can push to a registry can claim that a huge download is a well-known layer. Others don't wait for that.
func TestSlowLie(t *testing.T) {
	t.Parallel()
	h, honest, huge := newHub(t), build(t, "base"), build(t, "huge")
	claim, _ := honest.ConfigFile()
	lie, err := mutate.ConfigFile(huge, claim)
	if err != nil {
		t.Fatal(err)
	}
	hostile, name := h.pushImage("liar/app", lie), h.pushImage("team/app", honest)
	reached, release := make(chan struct{}), make(chan struct{})
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, "/v2/liar/") && h.isLayer(path.Base(r.URL.Path)) {
			close(reached)
			<-release
		}
		return false
	})
	s, ended := open(t, t.TempDir()), make(chan error, 1)
	go func() {
		_, err := s.Pull(t.Context(), "liar", image.Request{Name: hostile}, func(string) {})
		ended <- err
	}()
	<-reached
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, err := s.Pull(ctx, "honest", image.Request{Name: name}, func(string) {}); err != nil {
		t.Error(err)
	}
	close(release)
	mustFail(t, "the lie", <-ended, "its content has the digest")
}

// Layers come only from the registry, which the operator may have chosen.
func TestForeignLayer(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	layers, err := build(t, "a").Layers()
	if err != nil {
		t.Fatal(err)
	}
	i, err := mutate.Append(build(t, "b"), mutate.Addendum{Layer: layers[0], URLs: []string{"https://elsewhere.example.com/layer"}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = pullNow(t, open(t, t.TempDir()), image.Request{Name: h.pushImage("app", i)})
	mustFail(t, "a foreign layer", err, "from https://elsewhere.example.com/layer, and not from the registry")
}

func TestInterruptedPull(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	name := h.push("app", "a", "b")
	reached := make(chan struct{}, 10)
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(r.URL.Path, "/blobs/") {
			return false
		}
		reached <- struct{}{}
		<-r.Context().Done()
		return true
	})
	folder := t.TempDir()
	s := open(t, folder)
	ctx, cancel := withCancel(t)
	failed := make(chan error, 1)
	go func() {
		_, err := s.Pull(ctx, "c", image.Request{Name: name}, func(string) {})
		failed <- err
	}()
	<-reached
	cancel(errors.New("killed"))
	mustFail(t, "an interrupted pull", <-failed, "killed")
	checkLeftovers(t, s, folder)
	h.answer(nil)
	mustPull(t, s, name)
}

// A pull that fills the disk fails and gives the space back.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	large, small := h.pushImage("large", build(t, strings.Repeat("x/", 100)+"file", "a")), h.push("small", "a")
	disk := t.TempDir()
	if err := unix.Mount("images", disk, "tmpfs", 0, "size=1m,nr_inodes=60"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(disk, unix.MNT_DETACH)
	s := open(t, disk, func(c *image.Config) { c.Backend = "copy" })
	_, err := pullNow(t, s, image.Request{Name: large})
	mustFail(t, "a full disk", err, "no space left on device")
	checkLeftovers(t, s, disk) // a pull cleans up after it has answered
	mustPull(t, s, small)
	checkLeftovers(t, s, disk)
}

// An image in Docker's first format is refused with advice.
func TestSchema1(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	h.answer(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(r.URL.Path, "/manifests/") {
			return false
		}
		w.Header().Set("Content-Type", "application/vnd.docker.distribution.manifest.v1+prettyjws")
		fmt.Fprint(w, `{"schemaVersion": 1, "fsLayers": []}`)
		return true
	})
	_, err := pullNow(t, open(t, t.TempDir()), image.Request{Name: h.host + "/old"})
	mustFail(t, "schema 1", err, "push the image again")
}
