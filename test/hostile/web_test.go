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

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Pages of the web UI and terminals that nobody reads don't keep others out.
func TestUnreadPages(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	open := func(who cluster.Login, path string, header http.Header) int {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Address+path, nil)
		req.Header = header
		req.SetBasicAuth(who.Principal, who.Secret)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return 0
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp.StatusCode
	}
	b.endures(func() {
		last := 0
		for i := range 200 {
			views := url.Values{"view": {fmt.Sprint("topology?resource=x&at=", i-9), fmt.Sprint("tasks?page=", i-9, "&q=", strings.Repeat("x", 10_000))}}
			last = open(mallory, "/ui/live?"+views.Encode(), http.Header{})
			open(mallory, "/ui/input?agent=none", http.Header{
				"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {strings.Repeat("A", 22) + "=="},
			})
		}
		if other := open(shop, "/ui/live?view=tasks", http.Header{}); last != http.StatusTooManyRequests || other != http.StatusOK {
			t.Errorf("the last page of mallory got %d, and that of another tenant %d", last, other)
		}
	})
}

// A page that shows an earlier time doesn't keep the tasks of that time in memory. A tenant could open one for each set of large tasks.
func TestPagesAboutThePast(t *testing.T) {
	c := start(t, cluster.Site{Master: "max_completed_tasks_per_framework = 0\n"})
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	before, tasks := liveHeap(t, c), []string{"a", "b", "c", "d"}
	for _, id := range tasks {
		f.Run(cluster.Shell(id, "exec sleep 1000", large))
	}
	open := func(view, until string) {
		page, seen := stall(t, c.Address, "/ui/live?view="+url.QueryEscape(view), "").Body, ""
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
		if grown := liveHeap(t, c) - before; grown > 2*largeTask {
			return fmt.Errorf("its heap has grown by %d MB", grown>>20)
		}
		return nil
	})
}

// liveHeap returns the size of the master's heap after a collection, in bytes.
func liveHeap(t *testing.T, c *cluster.Cluster) int {
	t.Helper()
	reply := cluster.Ask(t, http.MethodGet, c.Address, "/debug/pprof/heap?gc=1&debug=1", "", nil, c.Site.Operator.Header()...)
	_, rest, _ := strings.Cut(string(reply.Body), "# HeapAlloc = ")
	number, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.Atoi(number)
	if err != nil {
		t.Fatalf("read the heap profile: %v", err)
	}
	return n
}
