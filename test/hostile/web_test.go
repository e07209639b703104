//go:build linux

package hostile

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A page that shows an earlier time doesn't keep the tasks of that time in memory. A tenant could open one for each set of large tasks.
func TestPagesAboutThePast(t *testing.T) {
	c := start(t, cluster.Site{Master: "max_completed_tasks_per_framework = 0\n"})
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	before, tasks := liveHeap(t, c, c.Address), []string{"a", "b", "c", "d"}
	for _, id := range tasks {
		f.Run(cluster.Shell(id, "exec sleep 1000", large))
	}
	open := func(view, until string) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Address+"/ui/live?view="+url.QueryEscape(view), nil)
		req.SetBasicAuth(mallory.Principal, mallory.Secret)
		resp, err := http.DefaultClient.Do(req) //nolint:bodyclose // it ends with the test
		if err != nil {
			t.Fatal(err)
		}
		page, seen := resp.Body, ""
		for b := make([]byte, 4096); !strings.Contains(seen, until); {
			n, err := page.Read(b)
			if seen += string(b[:n]); err != nil {
				t.Fatalf("%s: %v after %s", view, err, seen)
			}
		}
		go func() { _, _ = io.Copy(io.Discard, page) }()
	}
	open("tasks", `"total":4`)
	open("topology?at=9999999999999", `"id":"d"`)
	killAll(f, tasks)
	cluster.Eventually(t, "the master frees the tasks", func() error {
		if grown := liveHeap(t, c, c.Address) - before; grown > 2*largeTask {
			return fmt.Errorf("its heap has grown by %d MB", grown>>20)
		}
		return nil
	})
}

// liveHeap returns the size of a daemon's heap after a collection, in bytes.
func liveHeap(t *testing.T, c *cluster.Cluster, address string) int {
	t.Helper()
	reply := cluster.Ask(t, http.MethodGet, address, "/debug/pprof/heap?gc=1&debug=1", "", nil, c.Site.Operator.Header()...)
	_, rest, _ := strings.Cut(reply.Body, "# HeapAlloc = ")
	number, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.Atoi(number)
	if err != nil {
		t.Fatalf("read the heap profile: %v", err)
	}
	return n
}

// largeTask is roughly the size of the largest task description, in bytes.
const largeTask = 3900 << 10

// large gives a task the longest name, which is twice as long in JSON.
func large(t *mesos.TaskInfo) { t.Name = new(strings.Repeat(`"`, largeTask)) }

func killAll(f *cluster.Framework, tasks []string) {
	for _, id := range tasks {
		f.Kill(id, 0)
	}
	for _, id := range tasks {
		f.Await(id, mesos.TaskState_TASK_KILLED)
	}
}
