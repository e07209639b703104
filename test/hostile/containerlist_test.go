//go:build linux

package hostile

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A list of containers keeps their tasks in memory. So the agent aborts an unread list once the tenant has launched many new tasks.
func TestUnreadListsOfContainersEnd(t *testing.T) {
	for _, read := range [][3]string{{http.MethodGet, "/containers"}, {http.MethodPost, "/api/v1", `{"type":"GET_CONTAINERS"}`}} {
		c := start(t, cluster.Site{})
		f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
		e := cluster.CustomExecutor("long", "exec sleep 1000")
		e.Name = new(strings.Repeat(`"`, largeTask)) // the response doesn't fit into the kernel's buffers
		f.LaunchIn(e, cluster.Sleeper("long"))
		cluster.Eventually(t, "the executor is listed", func() error {
			if reply := cluster.Ask(t, http.MethodGet, c.Agents[0].Address, "/containers", "", nil, mallory.Header()...); len(reply.Body) < len(e.GetName()) {
				return fmt.Errorf("the list is %s", reply.Body)
			}
			return nil
		})
		// Unlike stall, this has a buffer of the usual size, so the rest is read quickly.
		r, _ := http.NewRequestWithContext(t.Context(), read[0], "http://"+c.Agents[0].Address+read[1], strings.NewReader(read[2]))
		r.Header = http.Header{"Authorization": mallory.Header()[1:], "Content-Type": {"application/json"}, "Accept-Encoding": {"identity"}}
		unread, err := (&http.Client{Transport: &http.Transport{DialContext: cluster.Dial, DisableKeepAlives: true}}).Do(r)
		if err != nil || unread.StatusCode != http.StatusOK {
			t.Fatal(read, unread, err)
		}
		f.Run(cluster.Shell("large", "exec sleep 1000", large))
		f.Run(cluster.Sleeper("next"))
		if n, err := io.Copy(io.Discard, unread.Body); err == nil {
			t.Errorf("%s: the response has survived, with %d bytes", read, n)
		}
		_ = unread.Body.Close()
	}
}
