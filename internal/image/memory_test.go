//go:build linux

package image_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/random"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Nothing watches this process's memory, so the pull itself has to refuse what doesn't fit. Layers don't count.
func TestManifestsThatFillMemory(t *testing.T) {
	t.Parallel()
	h, s := newHub(t), open(t, t.TempDir())
	large, err := random.Image(6<<20, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pullNow(t, s, image.Request{Name: h.pushImage("large", large), Memory: memory.Min}); err != nil {
		t.Error(err)
	}
	for name, text := range map[string]string{
		"wide": `{"schemaVersion":2,"layers":[` + strings.Repeat("{},", 100_000) + `{}]}`,
		"long": strings.Repeat(" ", 10<<20),
	} {
		h.answer(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
			_, _ = io.WriteString(w, text)
			return true
		})
		_, err := pullNow(t, s, image.Request{Name: h.host + "/" + name, Memory: memory.Min})
		mustFail(t, name, err, "needs more than 24 MiB of memory")
	}
}

// The agent keeps, shows and logs each line of progress.
func TestLongProgress(t *testing.T) {
	t.Parallel()
	h, mirror := newHub(t), newHub(t)
	mirror.answer(func(w http.ResponseWriter, r *http.Request) bool {
		http.Redirect(w, r, "http://other.example/"+strings.Repeat("x", 100_000), http.StatusFound)
		return true
	})
	s := open(t, t.TempDir(), func(c *image.Config) { c.Sources.Mirrors = map[string]string{h.host: mirror.host} })
	longest := 0
	_, err := s.Pull(t.Context(), "c", image.Request{Name: h.push("app", "a")}, func(line string) { longest = max(longest, len(line)) })
	if err != nil || longest > 2000 {
		t.Errorf("the longest line has %d bytes: %v", longest, err)
	}
}
