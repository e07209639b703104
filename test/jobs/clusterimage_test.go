//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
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
