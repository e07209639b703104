//go:build linux

package hostile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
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
	before, tasks := liveHeap(t, c, c.Address), []string{"a", "b", "c", "d"}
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

// widePage subscribes frameworks that each add almost 40 KB to their page: in JSON, each < takes six bytes.
func widePage(t *testing.T, c *cluster.Cluster, n int) (all []*cluster.Framework) {
	var roles []string
	for i := range 50 {
		roles = append(roles, fmt.Sprint("mallory/", i, strings.Repeat("<", 110)))
	}
	for range n {
		f := cluster.Subscribe(t, c, as(mallory), cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE), cluster.With(func(f *mesos.FrameworkInfo) {
			f.Role, f.Roles = nil, roles //nolint:staticcheck // as() sets the deprecated field
		}))
		f.StepAside()
		all = append(all, f)
	}
	return all
}

// watch opens a page with some views, and returns its stream.
func watch(t *testing.T, c *cluster.Cluster, who cluster.Login, views ...string) *bufio.Reader {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Address+"/ui/live?"+url.Values{"view": views}.Encode(), nil)
	req.SetBasicAuth(who.Principal, who.Secret)
	resp, err := http.DefaultClient.Do(req) //nolint:bodyclose // it ends with the test
	if err != nil {
		t.Error(err)
		return bufio.NewReader(http.NoBody)
	}
	return bufio.NewReader(resp.Body)
}

// A tenant can't fill the master's memory with versions of large pages, by reading only their beginning.
func TestLargePages(t *testing.T) {
	c := start(t, cluster.Site{})
	b, frameworks := newBystander(t, c), widePage(t, c, 50)
	b.endures(func() {
		for round := range 18 {
			var views []string
			for i := range 10 {
				views = append(views, fmt.Sprint("frameworks?n=", round%6, i))
			}
			for page, i := watch(t, c, mallory, views...), 0; i < 10; i++ { // half of the events, each with an empty line
				_, _ = page.ReadString('\n')
			}
			for _, f := range frameworks[:len(frameworks)*(round%6/5)] { // their rows are rendered again
				f.Revive()
				f.Suppress()
			}
		}
		if got, err := watch(t, c, shop, "frameworks").ReadString('\n'); !strings.Contains(got, `"parts"`) {
			t.Errorf("another tenant's page has %q, %v", got, err)
		}
	})
}

// A page that a tenant doesn't read can't keep the tenant's earlier frameworks and tasks in the master's memory.
func TestPageOfAnOldState(t *testing.T) {
	c := start(t, cluster.Site{})
	widePage(t, c, 50)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	page := watch(t, c, mallory, slices.Repeat([]string{"frameworks"}, 10)...)
	info := proto.CloneOf(f.Info)
	info.Id = f.ID
	for n := range 300 {
		info.Labels = labels(30_000 + n%2)
		err := f.Send(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info}})
		if refused, ok := errors.AsType[*cluster.RefusalError](err); !ok || refused.Status != http.StatusOK {
			t.Fatal(err)
		}
	}
	for range 2 * 10 { // each event has an empty line
		if _, err := page.ReadString('\n'); err != nil {
			return
		}
	}
	t.Error("the page is still open")
}
