//go:build linux

package image_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// cached reports which of the images the store has.
func cached(s *image.Store, names ...string) string {
	found := ""
	for i, name := range names {
		if s.Cached("probe", image.Request{Name: name}) != nil {
			found += string(rune('a' + i))
		}
	}
	_ = s.Remove("probe")
	return found
}

func countLayers(t *testing.T, folder string) int {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(folder, "layers"))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

func TestPrune(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	used, kept, unused := h.push("used", "base", "used"), h.push("kept", "base", "kept"), h.push("unused", "base", "unused")
	folder := t.TempDir()
	s := open(t, folder, func(c *image.Config) { c.Keep = []string{kept} })
	for container, name := range map[string]string{"running": used, "ended1": kept, "ended2": unused} {
		if _, err := s.Pull(t.Context(), container, image.Request{Name: name}, func(string) {}); err != nil {
			t.Fatal(err)
		}
	}
	for _, container := range []string{"ended1", "ended2"} {
		if err := s.Remove(container); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Prune(nil); err != nil {
		t.Fatal(err)
	}
	if got := cached(s, used, kept, unused); got != "ab" {
		t.Errorf("the store has the images %q", got)
	}
	if n := countLayers(t, folder); n != 3 {
		t.Errorf("the store has %d layers", n)
	}
	checkLeftovers(t, s, folder)
}

// If a disk is short of space, the images that were used least recently go first.
func TestShortDisk(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	old, recent := h.push("old", "old"), h.push("recent", "recent")
	folder := t.TempDir()
	s := open(t, folder, func(c *image.Config) { c.Headroom = 1 }) // more than any disk has
	mustPull(t, s, old)
	mustPull(t, s, recent)
	if err := s.Remove(t.Name()); err != nil {
		t.Fatal(err)
	}
	s.Close()
	long := time.Now().Add(-time.Hour)
	entries, _ := os.ReadDir(filepath.Join(folder, "images"))
	for _, e := range entries {
		file := filepath.Join(folder, "images", e.Name())
		if b, _ := os.ReadFile(file); len(b) > 0 && !strings.Contains(string(b), recent) {
			if err := os.Chtimes(file, long, long); err != nil {
				t.Fatal(err)
			}
		}
	}
	if removed, err := s.RemoveOldest(); err != nil || removed != old {
		t.Errorf("removed %q (%v)", removed, err)
	}
	if got := cached(s, old, recent); got != "b" {
		t.Errorf("the store has the images %q", got)
	}
	if err := s.MakeRoom(); err != nil {
		t.Fatal(err)
	}
	if got := cached(s, old, recent); got != "" {
		t.Errorf("the store has the images %q", got)
	}
}

// A layer that hadn't reached the disk when the machine died is pulled again. After a mere restart of the agent it isn't.
func TestDamagedLayers(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	name := h.push("app", "a", "b")
	for boot, lost := range map[string]bool{"boot": false, "next": true} {
		folder := t.TempDir()
		s := open(t, folder)
		mustPull(t, s, name)
		s.Close()
		s.Settle()
		marks, err := filepath.Glob(filepath.Join(folder, "layers", "*", "synced"))
		if err != nil || len(marks) != 2 {
			t.Fatalf("marks: %v (%v)", marks, err)
		}
		if err := os.Remove(marks[0]); err != nil {
			t.Fatal(err)
		}
		s = open(t, folder, func(c *image.Config) { c.Boot = boot })
		if got := cached(s, name) == ""; got != lost {
			t.Errorf("boot %s: lost is %v", boot, got)
		}
		if got := content(t, s, mustPull(t, s, name)); got != "a b" {
			t.Errorf("boot %s: the container sees %q", boot, got)
		}
	}
}

// What an agent leaves when it's killed at any step is removed, or used, by the next one.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	name := h.push("app", "a")
	folder := t.TempDir()
	s := open(t, folder)
	mustPull(t, s, name)
	s.Close()
	for _, file := range []string{"staging/half/fs/file", "removed/1/fs/file", "containers/gone/upper/file", "containers/running/upper/file", "images/x.json.new"} {
		path := filepath.Join(folder, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("half"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s = open(t, folder)
	if err := s.Recover(func(container string) bool { return container == "running" }); err != nil {
		t.Fatal(err)
	}
	if err := s.Prune([]string{name}); err != nil {
		t.Fatal(err)
	}
	if cached(s, name) == "" {
		t.Error("the image is gone")
	}
	checkLeftovers(t, s, folder)
	for where, want := range map[string]int{"containers": 1, "images": 1} {
		if entries, err := os.ReadDir(filepath.Join(folder, where)); err != nil || len(entries) != want {
			t.Errorf("%s has %v (%v)", where, entries, err)
		}
	}
}

// However long a pull takes, images that nobody uses are removed meanwhile, and those that the pull needs stay.
func TestPruneDuringPull(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	unused, base, slow := h.push("unused", "unused"), h.push("base", "base"), h.push("slow", "base", "top")
	folder := t.TempDir()
	s := open(t, folder)
	mustPull(t, s, unused)
	mustPull(t, s, base)
	if err := s.Remove(t.Name()); err != nil {
		t.Fatal(err)
	}
	reached, release := make(chan struct{}), make(chan struct{})
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.URL.Path, "/blobs/") && r.Method == http.MethodGet && h.isLayer(path.Base(r.URL.Path)) {
			close(reached)
			<-release
		}
		return false
	})
	ended := make(chan error, 1)
	go func() {
		i, err := s.Pull(t.Context(), "c", image.Request{Name: slow}, func(string) {})
		if err == nil {
			if got := content(t, s, i); got != "base top" {
				t.Errorf("the container sees %q", got)
			}
		}
		ended <- err
	}()
	<-reached
	if err := s.Prune(nil); err != nil {
		t.Error(err)
	}
	if got := cached(s, unused, base); got != "" {
		t.Errorf("the store has the images %q", got)
	}
	if n := countLayers(t, folder); n != 1 {
		t.Errorf("the store has %d layers", n)
	}
	close(release)
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := s.Prune(nil); err != nil {
		t.Error(err)
	}
	if got := cached(s, slow); got != "a" {
		t.Error("the image of a container is gone")
	}
}

// Many images, or many names for one that is in use, don't fill the agent's memory.
func TestManyImages(t *testing.T) {
	t.Parallel()
	folder, layer := t.TempDir(), "sha256:"+strings.Repeat("0", 64)
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			variables, _ := strconv.Atoi(job.Name)
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: []string{layer}, Env: make([]string, variables)})
		}
	})
	if err := os.Mkdir(image.LayerFolder(folder, layer), 0o700); err != nil {
		t.Fatal(err)
	}
	mustPull(t, s, "used")
	for i := range 1010 {
		_, err := s.Pull(t.Context(), "brief", image.Request{Name: "name" + strconv.Itoa(i)}, func(string) {})
		if err = errors.Join(err, s.Remove("brief")); err != nil {
			t.Fatal(err)
		}
	}
	if kept, _ := os.ReadDir(filepath.Join(folder, "images")); len(kept) != 1000 || cached(s, "used", "name1009") != "ab" {
		t.Errorf("the store has %d images, among them %q", len(kept), cached(s, "used", "name1009"))
	}
	if _, err := pullNow(t, s, image.Request{Name: "2001"}); err == nil {
		t.Error("an image can have 2001 variables")
	}
}

// Each set of credentials has its own description of an image. A container keeps only one of them.
func TestManyCredentials(t *testing.T) {
	t.Parallel()
	folder, layer := t.TempDir(), "sha256:"+strings.Repeat("0", 64)
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: []string{layer}})
		}
	})
	if err := os.Mkdir(image.LayerFolder(folder, layer), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		container := "c" + strconv.Itoa(min(i, 2))
		_, err := s.Pull(t.Context(), container, image.Request{Name: "app", DockerConfig: strconv.Itoa(i)}, func(string) {})
		if err = errors.Join(err, s.Remove("c2")); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Prune(nil); err != nil {
		t.Fatal(err)
	}
	if kept, _ := os.ReadDir(filepath.Join(folder, "images")); len(kept) != 2 {
		t.Errorf("two containers keep %d images", len(kept))
	}
}

// A name in Keep protects only a few descriptions. Otherwise, a tenant could fill the store permanently by making up credentials.
func TestManyCredentialsForKeptImage(t *testing.T) {
	t.Parallel()
	folder, layer := t.TempDir(), "sha256:"+strings.Repeat("0", 64)
	s := open(t, folder, func(c *image.Config) {
		c.Keep = []string{"kept"}
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: []string{layer}})
		}
	})
	if err := os.Mkdir(image.LayerFolder(folder, layer), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 50 { // the first pull uses the agent's credentials
		_, err := s.Pull(t.Context(), "c", image.Request{Name: "kept", DockerConfig: strings.Repeat(" ", i)}, func(string) {})
		if err = errors.Join(err, s.Remove("c")); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Prune(nil); err != nil {
		t.Fatal(err)
	}
	if kept, _ := os.ReadDir(filepath.Join(folder, "images")); len(kept) != 11 {
		t.Errorf("one name keeps %d images, want 11", len(kept))
	}
	if s.Cached("c", image.Request{Name: "kept"}) == nil {
		t.Error("the image that was pulled with the agent's credentials is gone")
	}
}

// Each disk sync ties up a thread, so pulls that finish during one share the next sync.
func TestPullsShareTheWaitForTheDisk(t *testing.T) {
	t.Parallel()
	const pulls = 10
	h, folder := newHub(t), t.TempDir()
	s := open(t, folder)
	var waits atomic.Int32
	slow, written := context.WithCancel(t.Context())
	defer written()
	s.SyncWith(func(string) error {
		waits.Add(1)
		<-slow.Done()
		return nil
	})
	for i := range pulls {
		mustPull(t, s, h.push("app"+strconv.Itoa(i), strconv.Itoa(i)))
	}
	s.Close()
	written()
	s.Settle()
	if n := waits.Load(); n > 2 {
		t.Errorf("%d pulls waited for the disk %d times", pulls, n)
	}
	if marks, err := filepath.Glob(filepath.Join(folder, "layers", "*", "synced")); len(marks) != pulls {
		t.Errorf("marks: %v (%v)", marks, err)
	}
}

// A pull doesn't wait while layers are being removed, and the existing layers that it needs are kept.
func TestPullDuringPrune(t *testing.T) {
	t.Parallel()
	name, folder := newHub(t).push("app", "base", "app"), t.TempDir()
	s := open(t, folder)
	mustPull(t, s, name)
	if err := s.Remove(t.Name()); err != nil {
		t.Fatal(err)
	}
	s.BeforeDiscarding(func() { mustPull(t, s, name) })
	if err := s.Prune(nil); err != nil {
		t.Fatal(err)
	}
	if got, n := cached(s, name), countLayers(t, folder); got != "a" || n != 2 {
		t.Errorf("the store has the images %q and %d layers", got, n)
	}
}

// Nor do images with many layers.
func TestManyLayers(t *testing.T) {
	t.Parallel()
	folder, layer := t.TempDir(), "sha256:"+strings.Repeat("0", 64)
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: slices.Repeat([]string{layer}, 500)})
		}
	})
	if err := os.Mkdir(image.LayerFolder(folder, layer), 0o700); err != nil {
		t.Fatal(err)
	}
	mustPull(t, s, "used")
	for i := range 105 {
		_, err := s.Pull(t.Context(), "brief", image.Request{Name: "name" + strconv.Itoa(i)}, func(string) {})
		if err = errors.Join(err, s.Remove("brief")); err != nil {
			t.Fatal(err)
		}
	}
	if kept, _ := os.ReadDir(filepath.Join(folder, "images")); len(kept) != 100 || cached(s, "used", "name104") != "ab" {
		t.Errorf("the store has %d images, among them %q", len(kept), cached(s, "used", "name104"))
	}
}

// Containers can keep far more images than the limit. Once they have ended, the next pull must not look at every image again for each
// one that it removes: it may be another tenant's. The test counts allocations, so it doesn't run in parallel.
func TestPullAfterTooManyImages(t *testing.T) {
	const images = 1300
	folder, layer := t.TempDir(), "sha256:"+strings.Repeat("0", 64)
	err := errors.Join(os.MkdirAll(image.LayerFolder(folder, layer), 0o700), os.Mkdir(filepath.Join(folder, "images"), 0o700),
		os.WriteFile(filepath.Join(image.LayerFolder(folder, layer), "synced"), nil, 0o600))
	for i := range images {
		description := fmt.Appendf(nil, `{"name": "name%d", "digest": %q, "layers": [%[2]q]}`, i, layer)
		err = errors.Join(err, os.WriteFile(filepath.Join(folder, "images", fmt.Sprint(i, ".json")), description, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: []string{layer}})
		}
	})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	mustPull(t, s, "next")
	runtime.ReadMemStats(&after)
	if n := (after.Mallocs - before.Mallocs) / images; n > 50 {
		t.Errorf("the pull made %d allocations for each image in the store", n)
	}
	if kept, _ := os.ReadDir(filepath.Join(folder, "images")); len(kept) != 1000 || cached(s, "next") != "a" {
		t.Errorf("the store has %d images, among them %q", len(kept), cached(s, "next"))
	}
}

// A tenant can have 50,000 layers discarded at once, and then fail pull after pull. If each pull listed them, that would take gigabytes.
func TestPullsLeaveDiscardedLayers(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	s := open(t, folder)
	discarded := filepath.Join(folder, "removed", "layer")
	if err := os.Mkdir(discarded, 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := pullNow(t, s, image.Request{Name: "INVALID"})
	mustFail(t, "pull", err, "name is invalid")
	s.Close()
	if _, err := os.Stat(discarded); err != nil {
		t.Errorf("the pull went through the discarded layers: %v", err)
	}
	if err := s.Prune(nil); err != nil {
		t.Fatal(err)
	}
	checkLeftovers(t, s, folder)
}
