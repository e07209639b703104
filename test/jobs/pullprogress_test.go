//go:build linux

package jobs

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// heldImage serves a shellImage with another layer, which can't be downloaded until proceed is closed.
func heldImage(t *testing.T, proceed <-chan struct{}) string {
	t.Helper()
	layer, err := random.Layer(100, types.DockerLayer)
	must(t, err)
	digest, err := layer.Digest()
	must(t, err)
	image, err := mutate.AppendLayers(shellImage(t, v1.Config{}), layer)
	must(t, err)
	images := registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, digest.Hex) {
			select {
			case <-proceed:
			case <-t.Context().Done():
			}
		}
		images.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/app:1")
	must(t, err)
	must(t, remote.Write(ref, image))
	return ref.String()
}

func TestJobRunShowsPull(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	for range 2 { // the second run is an update, so a separate task pulls the image first
		proceed := make(chan struct{})
		image := heldImage(t, proceed)
		text := fmt.Sprintf(`job "web" {
			task {
				image   = %q
				command = "exec sleep 1000"
			}
			at_most_one = true
			update { healthy_for = "0s" }
		}`, image)
		run := u.inBackground("job", "run", cluster.Write(t, t.TempDir(), "job.hcl", text))
		run.await("web: pulling " + image)
		if status := says(t, u.mezzo("job", "status", "web", "-o", "json"), 0); strings.Contains(status, "pull_progress") {
			t.Errorf("the status is %s", status)
		}
		close(proceed)
		if out := run.end(); !strings.Contains(out, " MB") {
			t.Errorf("the output is %q", out)
		}
	}
}
