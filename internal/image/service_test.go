//go:build linux

package image_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/pull"
	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// runHere does what mezzo-fetch does, in this process.
func runHere(ctx context.Context, c image.Command, talk func(io.ReadWriter) error) error {
	ctx, cancel := context.WithCancel(ctx)
	ours, theirs := net.Pipe()
	context.AfterFunc(ctx, func() { _ = ours.Close() })
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		var job struct {
			image.Job
			From []string
			To   string
		}
		out := json.NewEncoder(theirs)
		err := json.NewDecoder(theirs).Decode(&job)
		go io.Copy(io.Discard, theirs) //nolint:errcheck // it ends with the pipe
		if err == nil && c.Args[2] == "copy" {
			err = unpack.Copy(job.From, job.To)
		} else if err == nil {
			err = pull.Pull(ctx, job.Job, func(string) {}, func(i *image.Image) error {
				defer func() { <-ctx.Done() }()
				return out.Encode(image.Update{Image: i})
			})
		}
		var last image.Update
		if err != nil {
			last.Error = err.Error()
		}
		_ = out.Encode(last)
	})
	return talk(ours)
}

// served is a service whose store is open.
type served struct {
	*image.Service
	t     *testing.T
	pulls atomic.Int32
	close func()
}

func newService() *image.Service {
	return image.NewService("boot", runHere, slog.New(slog.DiscardHandler))
}

func serve(t *testing.T, r isolator.OpenImagesRequest) *served {
	t.Helper()
	r.Settings.StallTimeout, r.Settings.MaxSize, r.Settings.MaxFiles = time.Minute, 1<<30, 1<<20
	ctx, cancel := context.WithCancel(t.Context())
	s, result, closed := &served{Service: newService(), t: t}, make(chan error, 2), make(chan struct{})
	go func() {
		defer close(closed)
		result <- s.OpenImages(ctx, r, func() { result <- nil }, func(time.Duration) { s.pulls.Add(1) })
	}()
	s.close = func() { cancel(); <-closed }
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Store().Settle)
	t.Cleanup(s.close)
	return s
}

func (s *served) prepare(container, name string, memory int64) (isolator.PreparedImage, error) {
	return s.PrepareImage(s.t.Context(), isolator.PrepareImageRequest{Container: container, Destination: "/", Name: name, Memory: memory}, func(string) {})
}

func (s *served) mustPrepare(container, name string) isolator.PreparedImage {
	s.t.Helper()
	p, err := s.prepare(container, name, 256<<20)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

func storeIn(t *testing.T) isolator.OpenImagesRequest {
	return isolator.OpenImagesRequest{Settings: isolator.ImageSettings{Folder: t.TempDir()}}
}

// A call may pull or copy an image only if it has a memory limit, which shows that the call went through the agent's queue.
func TestServiceDownloadsOnlyWithMemory(t *testing.T) {
	t.Parallel()
	for backend, cached := range map[string]error{"overlay": nil, "copy": sdk.Errorf(sdk.NotFound, "")} {
		r, name := storeIn(t), newHub(t).push("app", "etc/passwd")
		r.Settings.Backend = backend
		s := serve(t, r)
		if _, err := s.prepare("first", name, 0); sdk.CodeOf(err) != sdk.NotFound {
			t.Errorf("%s: without memory: %v", backend, err)
		}
		s.mustPrepare("first", name)
		p := s.mustPrepare("first", name) // a retry, as if the first response had been lost
		if string(p.Passwd) != "etc/passwd" || p.Unreadable != "" || !slices.Equal(p.Image.Entrypoint, []string{"/run"}) || p.Mount.Destination != "/" {
			t.Errorf("%s: got %+v", backend, p)
		}
		if _, err := s.prepare("second", name, 0); (err == nil) != (cached == nil) || sdk.CodeOf(err) != sdk.CodeOf(cached) {
			t.Errorf("%s: a cached image without memory: %v", backend, err)
		}
		volume := isolator.PrepareImageRequest{Container: "first", Destination: "/v", Name: name, Memory: 256 << 20}
		if v, err := s.PrepareImage(t.Context(), volume, nil); err != nil || v.Image.Entrypoint != nil || !slices.Equal(v.Layers, p.Layers) {
			t.Errorf("%s: a volume needs no configuration, and has %+v: %v", backend, v, err)
		}
		if s.close(); s.pulls.Load() != 1 {
			t.Errorf("%s: %d pulls were reported", backend, s.pulls.Load())
		}
	}
}

// After a restart, the service keeps the images that containers use. It learns of them from the containers' folders or from the agent.
func TestServiceKeepsImagesAcrossRestarts(t *testing.T) {
	t.Parallel()
	r, h := storeIn(t), newHub(t)
	s, used := serve(t, r), map[string]isolator.PreparedImage{}
	for _, id := range []string{"new", "old", "forgotten"} {
		used[id] = s.mustPrepare(id, h.push(id, id))
	}
	if err := newService().OpenImages(t.Context(), r, func() { t.Fatal("two services have the store") }, nil); sdk.CodeOf(err) != sdk.Unavailable {
		t.Errorf("a second service: %v", err)
	}
	s.close()
	notes, _ := filepath.Glob(r.Settings.Folder + "/containers/old/*/image.json")
	if err := os.Remove(notes[0]); err != nil {
		t.Fatal(err)
	}
	old := used["old"]
	r.Containers = []string{"new", "old"}
	r.Held = []isolator.HeldImage{{Name: old.Image.Name, Digest: old.Image.Digest, Layers: old.Layers, Containers: []string{"old"}}}
	s = serve(t, r)
	for left := r.Containers; ; left = left[1:] {
		if err := s.PruneImages(t.Context(), isolator.PruneImagesRequest{}); err != nil {
			t.Fatal(err)
		}
		for id, p := range used {
			for _, folder := range []string{image.LayerFolder(r.Settings.Folder, p.Layers[0]), filepath.Join(r.Settings.Folder, "containers", id)} {
				if _, err := os.Stat(folder); (err == nil) != slices.Contains(left, id) {
					t.Errorf("with containers %v, the folder of %s: %v", left, id, err)
				}
			}
		}
		if len(left) == 0 {
			break
		}
		if err := s.ReleaseImages(t.Context(), isolator.ReleaseImagesRequest{Container: left[0]}); err != nil {
			t.Fatal(err)
		}
	}
}

// A pull can be retried if it was interrupted because the plugin was replaced, but not if the registry refused it.
func TestServiceErrors(t *testing.T) {
	t.Parallel()
	r, h := storeIn(t), newHub(t)
	s, name := serve(t, r), h.push("app", "a")
	if _, err := s.prepare("c", h.host+"/missing", 256<<20); sdk.CodeOf(err) != sdk.FailedPrecondition {
		t.Errorf("a missing image: %v", err)
	}
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		layer := r.Method == http.MethodGet && h.isLayer(path.Base(r.URL.Path))
		if layer {
			s.close()
		}
		return layer
	})
	for range 2 { // during the pull, and afterward
		if _, err := s.prepare("c", name, 256<<20); sdk.CodeOf(err) != sdk.Unavailable {
			t.Errorf("a closed store: %v", err)
		}
	}
	s.close()
	h.answer(nil)
	serve(t, r).mustPrepare("c", name)
}

func TestServiceWithBrokenStore(t *testing.T) {
	t.Parallel()
	s, r := &served{Service: newService(), t: t}, isolator.OpenImagesRequest{Settings: isolator.ImageSettings{Folder: filepath.Join(t.TempDir(), "file")}}
	if err := os.WriteFile(r.Settings.Folder, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	opening := s.OpenImages(t.Context(), r, nil, nil)
	if _, err := s.prepare("c", "127.0.0.1:1/app", 0); sdk.CodeOf(err) != sdk.FailedPrecondition || err.Error() != opening.Error() {
		t.Errorf("got %v after %v", err, opening)
	}
	if err := s.ReleaseImages(t.Context(), isolator.ReleaseImagesRequest{Container: "c"}); err != nil {
		t.Errorf("the container's clean-up would never end: %v", err)
	}
}
