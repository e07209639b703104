//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func randomImage(t *testing.T, size int64) v1.Image {
	image, err := random.Image(size, 1)
	must(t, err)
	return image
}

// push sends an image without a tag, and returns its digest.
func (u *user) push(name string, image v1.Image) string {
	u.t.Helper()
	_, err := u.client.PushImage(u.t.Context(), api.Push{Name: name, Image: image})
	must(u.t, err)
	digest, err := image.Digest()
	must(u.t, err)
	return digest.String()
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// testsWord returns a job that succeeds if its image's WORD variable equals the parameter WANT.
func testsWord(image string) string {
	return fmt.Sprintf(`type = "batch";  parameter "WANT" {};  task {;  image = %q;  command = "[ $WORD = $WANT ]";  }`, image)
}

func TestSchedulersKeepImages(t *testing.T) {
	t.Parallel()
	_, all, logins := startUploadSite(t)
	n := newUser(t, logins["operator"], all...).leader()
	first, second, third := all[n], all[(n+1)%3], all[(n+2)%3]
	ml, shop := newUser(t, logins["ml"], second, third), newUser(t, logins["shop"], second, third)
	layers, err := randomImage(t, 6<<20).Layers() // over the size limit for other requests
	must(t, err)
	one, err := mutate.AppendLayers(shellImage(t, v1.Config{Env: []string{"WORD=one"}}), layers...)
	must(t, err)
	two, err := mutate.Config(one, v1.Config{Env: []string{"WORD=two"}})
	must(t, err)

	t.Log("a follower takes an image while a scheduler is down, and a job keeps what its tag has meant")
	third.Kill()
	must(t, ml.client.TagImage(t.Context(), "app", ml.push("app", one)))
	says(t, ml.run("app", testsWord("images.mezzo/ml/app")), 0)
	if sent, err := ml.client.PushImage(t.Context(), api.Push{Name: "other", Image: two}); err != nil || sent == 0 || sent > 10_000 {
		t.Fatalf("a new config and manifest took %d bytes: %v", sent, err)
	}
	digest := ml.push("app", two)
	must(t, ml.client.TagImage(t.Context(), "app", digest))

	t.Log("the leader dies, and the scheduler that was down copies the images unasked")
	first.Kill()
	third.Start()
	cluster.Eventually(t, "it has two layers, and two configs and manifests", func() error {
		files := uploadsOf(third, "ml.images")
		if len(files) != 6 || slices.ContainsFunc(files, func(f string) bool { return strings.HasPrefix(filepath.Base(f), "partial") }) {
			return fmt.Errorf("it has %v", files)
		}
		return nil
	})
	for _, file := range uploadsOf(third, "ml.images") {
		if data, err := os.ReadFile(file); err != nil || strings.Contains(string(data), "WORD=") {
			t.Errorf("%s isn't encrypted: %v", file, err)
		}
	}
	says(t, ml.mezzo("job", "dispatch", "app", "WANT=one"), 0, "succeeded")
	says(t, ml.run("app", testsWord("images.mezzo/ml/app")), 0)
	must(t, ml.client.RemoveImage(t.Context(), "app"))
	says(t, ml.mezzo("job", "dispatch", "app", "WANT=two"), 0, "succeeded")
	says(t, ml.mezzo("job", "rollback", "app"), 0)
	says(t, ml.mezzo("job", "dispatch", "app", "WANT=one"), 0, "succeeded")
	says(t, ml.run("app", testsWord("images.mezzo/ml/app")), 1, "don't have image images.mezzo/ml/app:latest", "mezzo image push")
	refused(t, ml.client.RemoveImage(t.Context(), "app"), "not found")

	first.Start() // while a scheduler is down, the others can't be sure that an image is missing
	newUser(t, logins["operator"], all...).leader()
	imagesArePrivate(t, shop, logins["shop"], second, two)
}

// imagesArePrivate checks that the team shop can't get an image that belongs to the team ml.
func imagesArePrivate(t *testing.T, shop *user, login leader.Login, s *cluster.Jobs, image v1.Image) {
	t.Log("another team can't use the image or a layer, by any name")
	digest, err := image.Digest()
	must(t, err)
	manifest, err := image.Manifest()
	must(t, err)
	layer := manifest.Layers[1].Digest.String()
	says(t, shop.run("copy", testsWord("images.mezzo/ml/app@"+digest.String())), 1, "team shop can't use the image app of team ml")
	says(t, shop.run("copy", testsWord("images.mezzo/shop/app@"+digest.String())), 1, "don't have image")
	var receipt job.UploadReceipt
	if must(t, shop.client.Post(t.Context(), "/v1/uploads/"+layer, job.UploadOffer{Image: "app", Size: 1}, &receipt)); receipt.Stored {
		t.Error("the other team's layer counts as stored")
	}
	must(t, shop.client.TagImage(t.Context(), "own", shop.push("own", randomImage(t, 100))))
	refused(t, shop.client.TagImage(t.Context(), "app", shop.push("app", withoutLayers{image})), "or not all of it")

	forged := login
	forged.Principal, forged.SecretFile = "(image)", cluster.Write(t, t.TempDir(), "token", digest.String()+".00")
	for u, want := range map[*user]string{shop: "", newUser(t, forged, s): "no valid token"} {
		refused(t, u.client.Get(t.Context(), "/v2/ml/app/manifests/"+digest.String(), new(any)), want)
		for _, path := range []string{"/v2/ml/app/blobs/", "/v2/shop/app/blobs/", "/uploads/ml.images/"} {
			refused(t, u.client.Get(t.Context(), path+manifest.Config.Digest.String(), new(any)), want)
		}
		refused(t, u.client.Post(t.Context(), "/v2/shop/app/blobs/uploads/?from=ml/app&mount="+layer, nil, new(any)), want)
	}
	if _, err := os.Stat(filepath.Join(s.DataDir, "uploads", "shop.images", strings.Replace(layer, ":", "-", 1))); err == nil {
		t.Error("the other team has the layer")
	}
}

// withoutLayers is an image as seen by a client that has its manifest and config, but not its layers.
type withoutLayers struct{ v1.Image }

func (withoutLayers) Layers() ([]v1.Layer, error) { return nil, nil }

func TestPoliciesDecideAboutImages(t *testing.T) {
	t.Parallel()
	s, image := startGovernedSite(t), randomImage(t, 100)
	push := func(who, name string, spec *job.Spec) error {
		_, err := s.userOf(who).client.PushImage(t.Context(), api.Push{Name: name, Image: image, Job: spec})
		return err
	}
	alice, ci := s.userOf("alice"), s.userOf("ci")
	refused(t, push("vera", "site", nil), "upload files for image site")
	refused(t, push("ci", "other", nil), "upload files for image other")
	refused(t, push("alice", "No Name", nil), "in lower case")
	digest := ci.push("site", image)
	must(t, ci.client.TagImage(t.Context(), "site:v1", digest))
	s.hasRecord("ci", "UPLOAD", "team shop: image site, upload "+digest, "allowed")
	s.hasRecord("ci", "TAG_IMAGE", "team shop: image site, tag v1 "+digest, "allowed")
	must(t, alice.client.TagImage(t.Context(), "other", digest))
	refused(t, ci.client.TagImage(t.Context(), "other", digest), "push image other")
	refused(t, ci.client.RemoveImage(t.Context(), "site:v1"), "remove image site")
	for u, want := range map[*user]int{ci: 1, alice: 2} {
		if list, err := u.client.Images(t.Context()); err != nil || len(list.Tags) != want || list.Tags[0].Size == 0 || list.Quota != 20<<30 {
			t.Errorf("got %+v and %v, want %d tags", list, err, want)
		}
	}

	t.Log("an outsider can't tell which tags exist")
	submit := func(tag string) string {
		body := fmt.Sprintf(`{"jobs": [{"name": "a", "task": {"image": "images.mezzo/shop/site:%s"}}]}`, tag)
		return s.expect("bob", "POST /v1/jobs", body, http.StatusForbidden, "") + s.expect("bob", "POST /v1/plan", body, http.StatusForbidden, "")
	}
	if exists, missing := submit("v1"), submit("v2"); exists != missing {
		t.Errorf("the answers differ: %q and %q", exists, missing)
	}

	t.Log("a rule about jobs sees the job that has the image")
	s.addRules(`deny contains "name an owner" if { input.action == "run_job"; not input.object.labels.owner }`)
	s.await("alice", "POST /v1/uploads/"+digest, `{"image": "site", "size": 1}`, http.StatusForbidden)
	spec := &job.Spec{Name: "site", Task: job.Task{Image: "images.mezzo/shop/site@" + digest}}
	refused(t, push("alice", "site", spec), "name an owner")
	spec.Task.Labels = map[string]string{"owner": "alice"}
	must(t, push("alice", "site", spec))
}
