//go:build linux

package jobs

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// answerWithoutPolicies answers a question as a master without an authorizer does.
func answerWithoutPolicies(w http.ResponseWriter, r *http.Request) {
	var q remoteauth.EncodedQuestion
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	decisions := slices.Repeat([]remoteauth.Decision{{Allowed: true}}, max(len(q.Objects), len(q.Tasks)))
	_ = json.NewEncoder(w).Encode(remoteauth.Answer{Decisions: decisions, Filter: new(authorizer.Always()), CacheSeconds: 1})
}

// withInstances starts a scheduler, and gives its first team one job per element of counts. Each element is that job's
// number of running instances. The fake master admits everybody and never answers a subscription, so the instances keep
// their state even though there are no agents.
func withInstances(t *testing.T, counts ...int) victim {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == remoteauth.AuthorizePath {
			answerWithoutPolicies(w, r)
			return
		}
		if r.URL.Path == "/" {
			http.NotFound(w, r)
			return
		}
		if r.URL.Path != "/auth/session" {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}
		fmt.Fprint(w, `{"required":false}`)
	}))
	t.Cleanup(master.Close)
	var state job.Change
	for n, count := range counts {
		spec := job.Spec{Name: fmt.Sprint("web-", n), Count: &count, Task: job.Task{Command: "x", Ports: []job.Port{{Name: "http"}}}}
		spec.Meta = map[string]string{job.AppKey: fmt.Sprintf(`{"id":"/%s","cmd":"x"}`, spec.Name)}
		must(t, spec.Normalize())
		state.Jobs = append(state.Jobs, &job.Job{
			Name: spec.Name, Versions: []*job.Version{{Number: 1, Revision: 1, Spec: spec}}, Stable: 1, Deployment: job.Deployment{Phase: job.Succeeded},
		})
		for i := range count {
			state.Instances = append(state.Instances, &job.Instance{
				ID: fmt.Sprint(spec.Name, ".abcdefgh-", i), Job: spec.Name, Version: 1, Revision: 1, Index: i, Agent: fmt.Sprintf("%040d", i), Address: "127.0.0.1",
				Phase: job.Running, Message: strings.Repeat("m", 500), Ports: []job.BoundPort{{Name: "http", Number: 1, Protocol: "tcp"}},
			})
		}
	}
	backup, err := json.Marshal(map[string]any{"mezzo_jobs": 2, "teams": map[string]job.Change{"default": state}})
	must(t, err)
	v := victim{T: t, Jobs: (&cluster.Cluster{T: t, Address: master.Listener.Addr().String()}).NewJobs("team \"default\" {}\nteam \"other\" {}")}
	says(t, cluster.Command(t, "mezzo", "job", "scheduler", "restore", v.Config, cluster.Write(t, t.TempDir(), "backup", string(backup))), 0)
	v.Start()
	t.Cleanup(v.Kill)
	for _, team := range []string{"default", "other"} {
		cluster.Eventually(t, "the scheduler leads", func() error { return v.succeeds("POST", "/v1/jobs?team="+team, "{}") })
	}
	return v
}

func (v victim) succeeds(method, path, body string) error {
	r, err := cluster.Request(method, v.Address, path, "application/json", []byte(body))
	if err == nil && r.Status != http.StatusOK {
		err = fmt.Errorf("%s %s: %d %s", method, path, r.Status, r.Body)
	}
	return err
}

func get(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n" }

// One team floods the scheduler with read, write and streaming requests at once. Most of its clients never read the response.
func TestFloodOfOneTeam(t *testing.T) { //nolint:paralleltest // it keeps the CPUs busy, and measures time
	v := withInstances(t, 10_000)
	before := v.PeakMemory()
	var flooding sync.WaitGroup
	defer flooding.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var served atomic.Int64
	secret, _ := json.Marshal(job.Submission{Secrets: map[string][]byte{"a": make([]byte, 2<<20)}})
	for n := range 100 {
		method, path, body := "GET", "/v2/tasks", []byte(nil)
		if n%2 == 0 {
			method, path, body = "POST", "/v1/jobs", secret
		}
		flooding.Go(func() {
			for ctx.Err() == nil {
				r, _ := http.NewRequestWithContext(ctx, method, "http://"+v.Address+path, bytes.NewReader(body))
				if answer, err := http.DefaultClient.Do(r); err == nil {
					_, _ = io.Copy(io.Discard, answer.Body)
					answer.Body.Close()
					served.Add(1)
				}
			}
		})
	}
	var slowest time.Duration
	stretch := cluster.Stretch(t)
	for n := 0; n < 50 || served.Load() < 50; n++ {
		if n < 50 {
			for _, path := range slices.Repeat([]string{"/v1/jobs/web-0", "/v1/endpoints/web-0", "/v2/events", "/v2/events"}, 20) {
				v.hold(v.Address, get(path)) // 4,000 in all, which is more than the scheduler allows
			}
		}
		for method, body := range map[string]string{"GET": "", "POST": fmt.Sprintf(`{"jobs":[{"name":"a","count":0,"task":{"command":"%d"}}]}`, n)} {
			began := time.Now()
			must(t, v.succeeds(method, "/v1/jobs?team=other", body))
			slowest = max(slowest, time.Since(began))
		}
	}
	if t.Logf("the other team's slowest call took %s", slowest); slowest >= stretch(time.Second) {
		t.Error("want less than a second, on a machine without other work")
	}
	v.checkGrowth(before)
}

// A client reads a long listing in pieces, while its team's state changes between the pieces.
func TestSlowReaderGetsAllTasks(t *testing.T) {
	t.Parallel()
	v := withInstances(t, 10_000, 10_000, 10_000)
	answer, err := http.ReadResponse(bufio.NewReader(v.hold(v.Address, get("/v2/tasks"))), nil)
	must(t, err)
	defer answer.Body.Close()
	var text bytes.Buffer
	for n := 0; err == nil; n++ {
		secret, _ := json.Marshal(job.Submission{Secrets: map[string][]byte{"a": bytes.Repeat([]byte{byte(n)}, 2<<20)}})
		must(t, v.succeeds("POST", "/v1/jobs", string(secret)))
		_, err = io.CopyN(&text, answer.Body, 1<<20)
	}
	var all struct{ Tasks []struct{} }
	if must(t, json.Unmarshal(text.Bytes(), &all)); len(all.Tasks) != 30_000 {
		t.Errorf("got %d tasks", len(all.Tasks))
	}
}
