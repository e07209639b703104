//go:build linux

package jobs

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/awkward"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// slowRegistry is a private registry whose downloads can be held up.
type slowRegistry struct {
	host    string
	gate    sync.RWMutex
	waiting chan struct{}
}

func newSlowRegistry(t *testing.T, tags ...string) *slowRegistry {
	t.Helper()
	r, store := &slowRegistry{waiting: make(chan struct{}, 1)}, registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	open := httptest.NewServer(store)
	defer open.Close()
	for n, tag := range tags {
		image := awkward.WithNoise(shellImage(t, v1.Config{Cmd: []string{"sleep", "1000"}}), int64(1000+n))
		must(t, remote.Write(ok(name.ParseReference(open.Listener.Addr().String()+"/app:"+tag))(t), image))
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if _, password, _ := request.BasicAuth(); password != "pass" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if strings.Contains(request.URL.Path, "/blobs/") {
			select {
			case r.waiting <- struct{}{}:
			default:
			}
			r.gate.RLock()
			defer r.gate.RUnlock()
		}
		store.ServeHTTP(w, request)
	}))
	t.Cleanup(server.Close)
	r.host = server.Listener.Addr().String()
	return r
}

// hold blocks all downloads, calls start, and waits for a download to begin. It then calls the meanwhile function, and
// unblocks the downloads when that function returns.
func (r *slowRegistry) hold(t *testing.T, start, meanwhile func()) {
	t.Helper()
	r.gate.Lock()
	defer r.gate.Unlock()
	if len(r.waiting) > 0 {
		<-r.waiting
	}
	start()
	cluster.Eventually(t, "a download begins", func() error {
		if len(r.waiting) == 0 {
			return io.ErrNoProgress
		}
		return nil
	})
	meanwhile()
}

func TestImagesArePulledAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2, Resources: "cpus:4;mem:1024"})
	c.Start()
	scheduler := c.StartJobs()
	u, r := newUser(t, leader.Login{}, scheduler), newSlowRegistry(t, "1", "2")
	login := c.Cmd(t, append([]string{"image", "login", r.host, "--username", "user"}, u.flags...)...)
	login.Stdin = strings.NewReader("pass\n")
	must(t, login.Run())
	pulling := func(s api.Status) bool { return strings.HasPrefix(s.Waiting, "pulling image "+r.host+"/app:2 on ") }

	// The service takes all CPUs of its agent.
	db := func(tag string) string {
		return fmt.Sprintf(`at_most_one = true;  update { healthy_for = "0s" }
			task {;  image = "%s/app:%s";  cpus = 4;  kill_timeout = "1s";  }`, r.host, tag)
	}
	says(t, u.run("db", db("1")), 0)
	first := u.serving("db", 1).Instances[0]
	untouched := func(s api.Status) {
		t.Helper()
		if len(s.Instances) != 1 || s.Instances[0].ID != first.ID || !s.Instances[0].Serving() {
			t.Fatalf("the first instance doesn't serve anymore: %+v", s)
		}
	}
	says(t, u.run("db", db("typo")), 1, "app:typo", "back to version 1")
	untouched(u.serving("db", 1))
	withoutLogin := strings.Replace(db("2"), "cpus = 4;", `cpus = 4;  secret "login" {;  plugin = true;  pull = true;  };`, 1)
	says(t, u.run("db", withoutLogin), 1, "secret", "back to version")
	untouched(u.serving("db", 1))

	r.hold(t, func() { says(t, u.run("db", db("2"), "--detach"), 0) }, func() {
		before := u.await("db", "pulling", pulling)
		untouched(before)
		scheduler.Kill()
		scheduler.Start()
		untouched(u.await("db", "pulling again", func(s api.Status) bool { return pulling(s) && s.Pulling != before.Pulling }))
	})
	s := u.await("db", "updated", func(s api.Status) bool { return s.Deployment.Phase == job.Succeeded && s.Updated == 1 })
	if s.Instances[0].Agent != first.Agent {
		t.Errorf("the new instance runs on %s, but %s has pulled its image", s.Instances[0].Agent, first.Agent)
	}
	says(t, c.Mezzo("ps", "--all"), 0, "Pull.db", "FINISHED")
	says(t, u.mezzo("job", "stop", "db"), 0)

	// Only one of the gang's agents has the image, and the gang needs all of both agents' resources.
	gang := fmt.Sprintf(`type = "batch";  gang = true;  count = 2
		task {;  image = "%s/app:2";  command = "true";  cpus = 4;  mem = 1024;  }`, r.host)
	r.hold(t, func() { says(t, u.run("train", gang, "--detach"), 0) }, func() {
		s := u.await("train", "pulling on the other agent", func(s api.Status) bool { return pulling(s) && s.Pulling.Agent != first.Agent })
		if len(s.Instances)+len(s.Ended) > 0 {
			t.Fatalf("the gang has started without its image: %+v", s)
		}
	})
	u.await("train", "done", func(s api.Status) bool { return s.LastRun().Phase == job.Succeeded })
}

func TestTeamAtItsLimitPullsAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	u, r := newUser(t, leader.Login{}, c.StartJobs()), newSlowRegistry(t, "1")
	login := c.Cmd(t, append([]string{"image", "login", r.host, "--username", "user"}, u.flags...)...)
	login.Stdin = strings.NewReader("pass\n")
	must(t, login.Run())
	const db = `at_most_one = true;  update { healthy_for = "0s" }
		task {;  image = "%s/app:%s";  cpus = 1;  mem = 128;  kill_timeout = "1s";  }`
	says(t, u.run("db", fmt.Sprintf(db, r.host, "1")), 0)
	first := u.serving("db", 1).Instances[0]
	says(t, c.Mezzo("quota", "set", "*", "--limit", "cpus:1;mem:128", "--force"), 0)

	says(t, u.run("db", fmt.Sprintf(db, r.host, "typo")), 1, "app:typo", "back to version 1")
	if now := u.serving("db", 1).Instances[0]; now.ID != first.ID {
		t.Errorf("%s has replaced %s", now.ID, first.ID)
	}
}
