//go:build linux

package jobs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// withInstances starts a scheduler that has a job with running instances for each count. Its master admits everybody, and never
// answers a subscription, so they stay without any agents.
func withInstances(t *testing.T, counts ...int) victim {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	v := victim{T: t, Jobs: (&cluster.Cluster{T: t, Address: master.Listener.Addr().String()}).NewJobs(`team "default" {}`)}
	says(t, cluster.Command(t, "mezzo", "job", "scheduler", "restore", v.Config, cluster.Write(t, t.TempDir(), "backup", string(backup))), 0)
	v.Start()
	t.Cleanup(v.Kill)
	cluster.Eventually(t, "the scheduler leads", func() error {
		if r, err := cluster.Request("POST", v.Address, "/v1/jobs", "application/json", []byte("{}")); err != nil || r.Status != http.StatusOK {
			return fmt.Errorf("%v %s", err, r.Body)
		}
		return nil
	})
	return v
}

func longRequest(path string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nA: " + strings.Repeat("a", 15_000) + "\r\n\r\n"
}

// stall sends a request, and reads only the first byte of the response.
func (v victim) stall(path string) net.Conn {
	conn := v.hold(1, v.Address, longRequest(path))
	_, err := conn.Read(make([]byte, 1))
	must(v.T, err)
	return conn
}

// replaceSecrets fills the room for secrets, with several requests at once.
func (v victim) replaceSecrets() {
	var sending sync.WaitGroup
	for n := range 4 {
		body, _ := json.Marshal(job.Submission{Secrets: map[string][]byte{
			"a": bytes.Repeat([]byte{byte(n)}, 1_900_000), fmt.Sprint("b", n%2): make([]byte, 1_000_000),
		}})
		sending.Go(func() {
			if r, err := cluster.Request("POST", v.Address, "/v1/jobs", "application/json", body); err != nil || r.Status != http.StatusOK {
				v.Errorf("set secrets: %v %s", err, r.Body)
			}
		})
	}
	sending.Wait()
}

// replaceVersions purges n groups of large jobs, and submits as many as fit. It returns how many groups that is.
func (v victim) replaceVersions(n int) (groups int) {
	const perGroup = 55 // with their secret, almost as much as one request can add
	stop := job.Submission{Purge: true, Secrets: map[string][]byte{"s": make([]byte, 60_000)}}
	for i := range n * perGroup {
		stop.Stop = append(stop.Stop, fmt.Sprintf("g%d-%d", i/perGroup, i%perGroup))
	}
	body, _ := json.Marshal(stop)
	if status := v.send("POST", "/v1/jobs", string(body)); status != http.StatusOK {
		v.Fatalf("purge: status %d", status)
	}
	task := `"count":0,"task":{"command":"` + strings.Repeat("x", 60_000) + `","secret":[{"name":"s","env":"S"}]}`
	for v.submit(fmt.Sprint("g", groups), perGroup, task) {
		groups++
	}
	return groups
}

// A team fills all of its limits at once, and replaces what it has while its clients don't read.
func TestMemoryAtAllLimits(t *testing.T) {
	t.Parallel()
	v := withInstances(t, 10_000, 4000)
	for range 64 {
		v.stall("/v2/events")
	}
	for _, path := range []string{"/v1/endpoints/web-0", "/v1/endpoints/web-1"} {
		var service struct{ Tag string }
		must(t, cluster.GetJSON(v.Address, path, &service))
		v.hold(210, v.Address, longRequest(path+"?tag="+service.Tag))
	}
	slow := v.stall("/v1/jobs/web-0")
	groups := v.replaceVersions(0)
	v.replaceSecrets()
	if again := v.replaceVersions(groups); again == 0 || again != groups {
		t.Errorf("%d groups of jobs fit at first, and then %d", groups, again)
	}
	if peak := v.PeakMemory(); peak > 200 {
		t.Errorf("the scheduler took %d MB", peak)
	}
	_ = slow.SetDeadline(time.Now().Add(cluster.Timeout))
	if rest, _ := io.ReadAll(slow); bytes.HasSuffix(rest, []byte("\r\n0\r\n\r\n")) {
		t.Error("a slow client could keep an old state in memory")
	}
}
