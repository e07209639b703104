//go:build linux

package jobs

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// movingTag is a registry with one tag, whose images print the name of their release.
type movingTag struct {
	t     *testing.T
	image string
	// failure, unless it's 0, is the status of all requests for the tag.
	failure atomic.Int32
}

func newMovingTag(t *testing.T) *movingTag {
	m, store := &movingTag{t: t}, registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := int(m.failure.Load()); status != 0 && strings.HasSuffix(r.URL.Path, "/latest") {
			w.WriteHeader(status)
			return
		}
		store.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	m.image = server.Listener.Addr().String() + "/app"
	return m
}

// push moves the tag, and returns the new digest.
func (m *movingTag) push(release string) string {
	image := shellImage(m.t, v1.Config{Env: []string{"RELEASE=" + release}, Cmd: []string{"sh", "-c", "echo $RELEASE; exec sleep 1000"}})
	must(m.t, remote.Write(ok(name.ParseReference(m.image))(m.t), image))
	return ok(image.Digest())(m.t).String()
}

// printsRelease checks that a task has printed the name of a release.
func printsRelease(t *testing.T, logs func() cluster.Result, release string) {
	t.Helper()
	var r cluster.Result
	cluster.Eventually(t, "the task has output", func() error {
		if r = logs(); r.Stdout == "" {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	if r.Stdout != release+"\n" {
		t.Fatalf("the task runs %q, want %q", r.Stdout, release)
	}
}

func TestVersionsHaveDigests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	c.Start()
	u, tag := newUser(t, leader.Login{}, c.StartJobs()), newMovingTag(t)
	runs := func(n int, release, digest string) api.Status {
		t.Helper()
		s := u.serving("web", n)
		for _, i := range s.Instances {
			for _, id := range i.TaskIDs() {
				printsRelease(t, func() cluster.Result { return c.Mezzo("logs", id) }, release)
			}
		}
		if s.Images[tag.image] != digest {
			t.Fatalf("the job has the images %v, want %s", s.Images, digest)
		}
		return s
	}
	web := func(count int, more string) string {
		return fmt.Sprintf(`count = %d;  update { healthy_for = "0s" }
			task "main" {;  image = %q;  kill_timeout = "1s";  %s;  }
			task "side" {;  lifecycle = "sidecar";  image = %[2]q;  kill_timeout = "1s";  }`, count, tag.image, more)
	}
	one := tag.push("one")
	says(t, u.run("web", web(1, "")), 0)
	two := tag.push("two")
	says(t, u.mezzo("job", "scale", "web", "2"), 0) // the second agent has never had the image
	if s := runs(2, "one", one); s.Instances[0].Agent == s.Instances[1].Agent {
		t.Fatalf("both instances are on %s", s.Instances[0].Agent)
	}
	says(t, u.run("web", web(2, "")), 0, "--pull")
	says(t, u.mezzo("job", "restart", "web"), 0, "--pull")
	runs(2, "one", one)

	says(t, u.run("web", web(2, ""), "--pull"), 0)
	runs(2, "two", two)
	says(t, u.mezzo("job", "status", "web"), 0, tag.image+"@"+two)
	says(t, u.mezzo("job", "history", "web"), 0, tag.image+"@"+one, tag.image+"@"+two)
	says(t, u.mezzo("job", "rollback", "web", "1"), 0)
	runs(1, "one", one)

	always := web(1, "force_pull = true")
	says(t, u.run("web", always), 0)
	before := runs(1, "two", two)
	says(t, u.run("web", always), 0)
	for _, status := range []int32{http.StatusNotFound, http.StatusServiceUnavailable} {
		tag.failure.Store(status)
		says(t, u.run("web", always), 1, "stays as it is")
	}
	if now := runs(1, "two", two); now.Number != before.Number {
		t.Errorf("version %d has replaced version %d", now.Number, before.Number)
	}
	says(t, u.mezzo("job", "scale", "web", "2"), 0)
	runs(2, "two", two)

	tag.failure.Store(0)
	three := tag.push("three")
	file := cluster.Write(t, t.TempDir(), "web.hcl", "job \"web\" {\n"+strings.ReplaceAll(web(2, ""), ";  ", "\n")+"\n}")
	says(t, u.mezzo("job", "plan", "--pull", file), 0, three[:30])
	says(t, u.mezzo("job", "restart", "web"), 0)
	runs(2, "three", three)
}

func TestGroupHasOneDigestForEachTag(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	u, tag := newUser(t, leader.Login{}, c.StartJobs()), newMovingTag(t)
	service := fmt.Sprintf(`update { healthy_for = "0s" };  task {;  image = %q;  kill_timeout = "1s";  }`, tag.image)
	one := tag.push("one")
	says(t, u.run("shop/web", service), 0)
	two := tag.push("two")
	for name, want := range map[string]string{"shop/worker": one, "other/web": two} {
		says(t, u.run(name, service), 0)
		if got := u.serving(name, 1).Images[tag.image]; got != want {
			t.Errorf("%s has %s, want %s", name, got, want)
		}
	}
	once := slices.Concat([]string{"job", "exec-once"}, u.flags, []string{"shop/web", "--", "sh", "-c", "test $RELEASE = one"})
	says(t, cluster.Command(t, "mezzo", once...), 0)

	// A client can't choose a digest, whether in the field or in labels.
	unknown := tag.push("unknown")
	tag.push("two")
	task := job.Task{
		Image: tag.image, ImageDigest: unknown, Labels: map[string]string{jobproto.ImageDigestLabel: unknown, jobproto.ByDigestLabel: unknown},
	}
	must(t, u.client.Post(t.Context(), "/v1/jobs", job.Submission{Jobs: []job.Spec{{Name: "chosen", Task: task}}}, new(job.Receipt)))
	id := u.serving("chosen", 1).Instances[0].ID
	printsRelease(t, func() cluster.Result { return c.Mezzo("logs", id) }, "two")
}

func TestDigestIsNoWayAroundPolicies(t *testing.T) {
	t.Parallel()
	s, tag := startSharedSite(t), newMovingTag(t)
	s.join("")
	teams := "admins = [\"operator\"]\nteam \"web\" {\n members = [\"alice\"]\n images = [%q]\n}"
	says(t, s.apply(fmt.Sprintf(teams, tag.image), "--yes"), 0)
	run := func(image string, count int) cluster.Result {
		text := fmt.Sprintf("job \"web\" {\n count = %d\n update { healthy_for = \"0s\" }\n task { image = %q }\n}", count, image)
		return s.as("alice", "job", "run", cluster.Write(t, t.TempDir(), "job.hcl", text))
	}
	forbidden := tag.push("forbidden")
	tag.push("one")
	says(t, run(tag.image, 0), 0)
	tag.push("two")
	says(t, run(tag.image, 1), 0)
	printsRelease(t, func() cluster.Result { return s.as("alice", "logs", "web") }, "one")
	says(t, run(tag.image+"@"+forbidden, 1), 1, "may not use the image")

	direct := []string{
		"run", "--image", tag.image, "--label", jobproto.ImageDigestLabel + "=" + forbidden, "--label", jobproto.ByDigestLabel + "=" + forbidden,
		"--", "sh", "-c", "echo $RELEASE",
	}
	if got := says(t, s.as("alice", direct...), 0); got != "two\n" {
		t.Errorf("the task with the labels runs %q", got)
	}
}
