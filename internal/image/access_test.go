//go:build linux

package image_test

import (
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// without makes a registry deny that it has a layer, for one repository or all.
func (h *hub) without(repository string, i v1.Image) {
	layers, err := i.Layers()
	if err != nil {
		h.t.Fatal(err)
	}
	var blobs []string
	for _, l := range layers {
		digest, _ := l.Digest()
		blobs = append(blobs, digest.String())
	}
	h.answer(func(w http.ResponseWriter, r *http.Request) bool {
		hidden := strings.HasPrefix(r.URL.Path, "/v2/"+repository) && slices.Contains(blobs, path.Base(r.URL.Path))
		if hidden && r.Method == http.MethodHead && repository == "" {
			return true // says that it has the layer, which a thief's registry may do
		}
		if hidden {
			w.WriteHeader(http.StatusNotFound)
		}
		return hidden
	})
}

// Whoever knows the digests of somebody else's image can't get its layers from the agent.
func TestThief(t *testing.T) {
	t.Parallel()
	secret := build(t, "secret", "key")
	for name, steal := range map[string]func(owner, thief *hub) string{
		"own registry": func(_, thief *hub) string {
			name := thief.pushImage("loot", secret)
			thief.without("", secret)
			return name
		},
		"own repository": func(owner, _ *hub) string {
			name := owner.pushImage("thief/loot", secret)
			owner.without("thief/", secret)
			return name
		},
	} {
		owner, thief := newHub(t), newHub(t)
		private := owner.pushImage("team/private", secret)
		folder := t.TempDir()
		s := open(t, folder)
		own := image.Request{Name: private, DockerConfig: auth(owner.host, "me", "pass")}
		if _, err := pullNow(t, s, own); err != nil {
			t.Fatal(err)
		}
		loot := steal(owner, thief)
		for _, r := range []image.Request{{Name: loot}, {Name: loot, Refresh: true}, {Name: loot, DockerConfig: own.DockerConfig}} {
			_, err := pullNow(t, s, r)
			mustFail(t, name, err, "404")
		}
		if _, err := pullNow(t, s, own); err != nil {
			t.Errorf("%s: the owner can't use the image any more: %v", name, err)
		}
		checkLeftovers(t, s, folder)
	}
}

// A thief who asks for a layer while its owner downloads it doesn't get it either.
func TestThiefInTheQueue(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	secret := build(t, "secret")
	private, loot := h.pushImage("team/private", secret), h.pushImage("thief/loot", secret)
	h.without("thief/", secret)
	denied := h.instead
	reached, release := make(chan struct{}), make(chan struct{})
	h.answer(func(w http.ResponseWriter, r *http.Request) bool {
		if denied(w, r) {
			return true
		}
		if h.isLayer(path.Base(r.URL.Path)) {
			close(reached)
			<-release
		}
		return false
	})
	s := open(t, t.TempDir())
	owner, thief := make(chan error, 1), make(chan error, 1)
	pull := func(name string, result chan<- error, progress func(string)) {
		_, err := s.Pull(t.Context(), name, image.Request{Name: name}, progress)
		result <- err
	}
	go pull(private, owner, func(string) {})
	<-reached
	queued := make(chan struct{}, 10)
	go pull(loot, thief, func(string) { queued <- struct{}{} })
	<-queued
	close(release)
	if err := <-owner; err != nil {
		t.Error(err)
	}
	mustFail(t, "the thief", <-thief, "404")
}

// Layers that the agent has aren't downloaded again if the registry allows their use, also by a later agent.
func TestSharedLayers(t *testing.T) {
	t.Parallel()
	h, other := newHub(t), newHub(t)
	base, app, copied := h.push("base", "base"), h.push("app", "base", "app"), other.push("app", "base", "app")
	folder := t.TempDir()
	mustPull(t, open(t, folder), base)
	s := open(t, folder)
	mustPull(t, s, app)
	for _, r := range []image.Request{{Name: app, Refresh: true}, {Name: copied}, {Name: copied, Refresh: true}} {
		i, err := pullNow(t, s, r)
		if err != nil {
			t.Fatal(err)
		}
		if got := content(t, s, i); got != "app base" {
			t.Errorf("the container sees %q", got)
		}
	}
	for _, hub := range []*hub{h, other} {
		for digest, times := range hub.layers {
			if times != 1 {
				t.Errorf("%s: layer %s was downloaded %d times", hub.host, digest, times)
			}
		}
	}
}

// A tenant can't use up the disk's inodes by pulling a layer from one new repository after another.
func TestOriginsAreLimited(t *testing.T) {
	t.Parallel()
	h, folder, i := newHub(t), t.TempDir(), build(t, "base")
	s := open(t, folder)
	const most = 32
	for n := range most + 2 {
		mustPull(t, s, h.pushImage(fmt.Sprint("app", n), i))
	}
	if origins, _ := filepath.Glob(folder + "/*/*/from-*"); len(origins) != most {
		t.Errorf("the layer has %d origins, want %d", len(origins), most)
	}
	for digest, times := range h.layers {
		if times != 1 {
			t.Errorf("layer %s was downloaded %d times", digest, times)
		}
	}
}
