//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An allocator can wait for the agents that a new master expects back, and can have offers rescinded. It gets REQUEST calls.
func TestAllocatorWaitsAndRescinds(t *testing.T) {
	t.Parallel()
	plugin := buildTestPlugin(t, "allocator-rescinds")
	c := cluster.Start(t, cluster.Site{Agents: 2, NoIsolator: true})
	c.Master.Kill()
	c.Agents[1].Kill()
	block := fmt.Sprintf("plugin \"allocator\" \"rescinds\" {\n  binary = %q\n  sha256 = %q\n}\n", plugin, cluster.Checksum(t, plugin))
	cluster.Write(t, c.Dir, "master.hcl", strings.Replace(c.MasterConfig(), c.Plugin("allocator", "drf", ""), block, 1))
	c.Master.Start()
	f := cluster.NewFramework(t, c)
	t.Cleanup(f.Disconnect)
	cluster.Eventually(t, "the framework subscribes", f.Subscribe)
	cluster.Eventually(t, "the allocator waits for one agent", func() error {
		if said := c.Mezzo("explain", f.ID.GetValue(), "-o", "wide").String(); !strings.Contains(said, "expected back: 1") {
			return errors.New(said)
		}
		return nil
	})
	c.Agents[1].Start()
	anyOffer := func(*mesos.Offer) bool { return true }
	held := f.Offer(anyOffer).GetId().GetValue()

	newcomer := cluster.Subscribe(t, c)
	f.AwaitEvent("the offer is rescinded", func(e *scheduler.Event) bool { return e.GetRescind().GetOfferId().GetValue() == held })
	o := newcomer.Offer(anyOffer)
	f.MustSend(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{
		Requests: []*mesos.Request{{Resources: []*mesos.Resource{cluster.Scalar("cpus", 1)}}},
	}})
	awaitRescinded(newcomer, o)
	for _, path := range []string{"/shares", "/usage"} {
		if r := cluster.Ask(t, http.MethodGet, c.Address, path, "", nil); r.Status != http.StatusNotImplemented {
			t.Errorf("%s, which this allocator lacks: got %d %s", path, r.Status, r.Body)
		}
	}
}
