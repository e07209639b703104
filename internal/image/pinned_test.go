//go:build linux

package image_test

import (
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (s *served) request(r isolator.PrepareImageRequest) (isolator.PreparedImage, error) {
	r.Container, r.Destination, r.Memory = "c", "/", 256<<20
	return s.PrepareImage(s.t.Context(), r, func(string) {})
}

// gets checks that a request results in the image with a digest.
func (s *served) gets(r isolator.PrepareImageRequest, digest string) {
	s.t.Helper()
	if p, err := s.request(r); err != nil || p.Image.Digest != digest {
		s.t.Fatalf("%+v: got %s and the error %v, want %s", r, p.Image.Digest, err, digest)
	}
}

func digestOf(t *testing.T, digest func() (v1.Hash, error)) string {
	t.Helper()
	hash, err := digest()
	if err != nil {
		t.Fatal(err)
	}
	return hash.String()
}

func TestPinnedImageOutlastsItsTag(t *testing.T) {
	t.Parallel()
	h, first, second := newHub(t), build(t, "one"), build(t, "two")
	tag, one, two := h.pushImage("app", first), digestOf(t, first.Digest), digestOf(t, second.Digest)
	s := serve(t, storeIn(t))
	s.gets(isolator.PrepareImageRequest{Name: tag}, one)
	h.pushImage("app", second)

	s.gets(isolator.PrepareImageRequest{Name: tag, LookUp: true}, two)
	s.gets(isolator.PrepareImageRequest{Name: tag}, one) // a lookup changes nothing
	s.gets(isolator.PrepareImageRequest{Name: tag, Digest: two}, two)
	s.gets(isolator.PrepareImageRequest{Name: tag}, two)

	fresh := serve(t, storeIn(t))
	_, err := fresh.request(isolator.PrepareImageRequest{Name: tag, Digest: one})
	mustFail(t, "a digest that the agent has never seen under the tag", err, one, "another image")
	fresh.gets(isolator.PrepareImageRequest{Name: tag, Digest: one, ByDigest: true}, one)
	_, err = fresh.request(isolator.PrepareImageRequest{Name: tag, Digest: one})
	mustFail(t, "a digest that another task has pulled", err, one, "another image")
	fresh.gets(isolator.PrepareImageRequest{Name: tag}, two)

	h.Close()
	s.gets(isolator.PrepareImageRequest{Name: tag, Digest: one, Refresh: true}, one)
}

func TestArchiveIsPinnedByItsContent(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	save := func(i v1.Image) string {
		if err := tarball.WriteToFile(filepath.Join(folder, "app:latest.tar"), name.MustParseReference("app"), i); err != nil {
			t.Fatal(err)
		}
		return digestOf(t, i.ConfigName)
	}
	agent := func() *served {
		r := storeIn(t)
		r.Settings.Registry = folder
		return serve(t, r)
	}
	s, one := agent(), save(build(t, "one"))
	s.gets(isolator.PrepareImageRequest{Name: "app", Digest: one}, one)
	two := save(build(t, "two"))
	s.gets(isolator.PrepareImageRequest{Name: "app", Digest: two}, two)
	s.gets(isolator.PrepareImageRequest{Name: "app", Digest: one}, one)
	_, err := agent().request(isolator.PrepareImageRequest{Name: "app", Digest: one, ByDigest: true})
	mustFail(t, "an archive that was replaced", err, one, "another image")
}

func TestImageForSeveralPlatformsIsPinnedByItsIndex(t *testing.T) {
	t.Parallel()
	h, ours, other := newHub(t), build(t, "ours"), build(t, "other")
	entry := func(i v1.Image, arch string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: i, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}}
	}
	index, tag := mutate.AppendManifests(empty.Index, entry(other, "s390x"), entry(ours, runtime.GOARCH)), h.host+"/app"
	ref, err := name.ParseReference(tag)
	if err == nil {
		err = remote.WriteIndex(ref, index)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := []string{digestOf(t, index.Digest), digestOf(t, ours.Digest)}
	check := func(r isolator.PrepareImageRequest) {
		t.Helper()
		if p, err := serve(t, storeIn(t)).request(r); err != nil || !slices.Equal([]string{p.Index, p.Image.Digest}, want) {
			t.Errorf("%+v: got %s, %s and the error %v, want %s", r, p.Index, p.Image.Digest, err, want)
		}
	}
	check(isolator.PrepareImageRequest{Name: tag, LookUp: true})
	check(isolator.PrepareImageRequest{Name: tag})
	serve(t, storeIn(t)).gets(isolator.PrepareImageRequest{Name: tag, Digest: digestOf(t, other.Digest)}, want[1])
	h.push("app", "newer")
	check(isolator.PrepareImageRequest{Name: tag, Digest: want[0], ByDigest: true})
}
