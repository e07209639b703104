//go:build linux

package image_test

import (
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

func TestRenewKeepsTheImage(t *testing.T) {
	t.Parallel()
	h, folder := newHub(t), t.TempDir()
	s, r := open(t, folder), image.Request{Name: h.push("app:1", "a")}
	first := mustPull(t, s, r.Name)
	if _, needed := s.Renewal(r, s.Cached("c", r)); needed {
		t.Error("a new description needs renewal")
	}
	paths, _ := filepath.Glob(folder + "/images/*.json")
	old := `{"name":"` + r.Name + `","digest":"` + first.Digest + `","layers":["` + strings.Join(first.Layers, `","`) + `"]}`
	if err := os.WriteFile(paths[0], []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	h.push("app:1", "b")
	h.answer(func(_ http.ResponseWriter, r *http.Request) bool {
		if h.isLayer(path.Base(r.URL.Path)) {
			t.Errorf("the registry gets %s %s", r.Method, r.URL)
		}
		return false
	})
	renewal, needed := s.Renewal(r, s.Cached("c", r))
	if !needed || s.Cached("c", renewal) != nil {
		t.Fatal("the old description counts as complete")
	}
	if _, err := pullNow(t, s, renewal); err != nil {
		t.Fatal(err)
	}
	if i := s.Cached("c", renewal); i == nil || i.Digest != first.Digest || len(i.Entrypoint) == 0 {
		t.Errorf("the renewed image is %+v", i)
	}

	h.answer(nil)
	newer := mustPull(t, s, r.Name)
	if _, err := pullNow(t, s, renewal); err == nil || s.Cached("c", r).Digest != newer.Digest {
		t.Errorf("a late renewal has moved the tag back: %v", err)
	}
}
