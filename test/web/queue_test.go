//go:build linux

package web

import (
	"fmt"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The cluster has no job scheduler.
func TestQueuePage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, NoIsolator: true})
	p := startBrowser(t).open(t, "http://"+c.Address)
	p.visit("/queue", "No framework has asked for room")
	f := cluster.Subscribe(t, c, cluster.With(func(info *mesos.FrameworkInfo) { info.Name = new("<b>simulation</b>") }))
	f.MustSend(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{
		Requests: []*mesos.Request{{Resources: []*mesos.Resource{cluster.Scalar("cpus", 640), cluster.Scalar("mem", 2048)}}},
	}})
	p.shows("<b>simulation</b> 640 CPUs · 2 GB")
	p.inspect("queue-frameworks")
}

// queue checks the queue page with a job that has to wait for a running job, which has a timeout.
func (s *listedScene) queue(p *page) {
	const batch = `{"name": %q, "type": "batch", "restart": {"timeout": "150m"}, "task": {"command": "exec sleep 1000", "port": [{"name": "p", "static": 31999}]}}`
	s.submit(p.t, fmt.Sprintf(`{"jobs": [`+batch+`]}`, "today"))
	p.visit("/jobs/today", "today Running")
	s.submit(p.t, fmt.Sprintf(`{"jobs": [`+batch+`]}`, "tomorrow"))
	p.visit("/queue", "shop 1 tomorrow", "in 2 h", "Frameworks")
	p.inspect("one-queue")
	p.click("tomorrow")
	p.shows("Number 1 in the queue:")
	s.submit(p.t, `{"stop": ["today", "tomorrow"]}`)
}
