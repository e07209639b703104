//go:build linux

package network

import (
	"io"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// If an executor outlives a task whose port it has mapped, it doesn't get the traffic of the port's next owner.
func TestMappedPortOfEndedTask(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("lingering", 94)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator, Agent: `executor_shutdown_grace_period = "2s"`})
	f := cluster.Subscribe(t, c)
	const port = 31994
	e := cluster.CustomExecutor("stays", filepath.Join(cluster.Suite.Bin, "executor")+" & exec busybox nc -ll -p 80 -e echo executor")
	e.Container = cluster.Shell("", "", joining("lingering"), publishing(port, 80)).GetContainer()
	f.LaunchIn(e, cluster.Shell("first", "true", withPort(port)))
	f.End("first", "RUNNING FINISHED")
	if err := f.Accept(offerWithPort(f, port), cluster.Shell("next", "exec busybox nc -ll -p 31994 -e echo next", withPort(port))); err != nil {
		t.Fatal(err)
	}
	var answer []byte
	cluster.Eventually(t, "the port answers", func() error {
		conn, err := net.DialTimeout("tcp", "10.94.0.1:31994", time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		answer, err = io.ReadAll(conn)
		return err
	})
	if string(answer) != "next\n" {
		t.Errorf("the port answers %q", answer)
	}
}

// offerWithPort declines offers until one has the port.
func offerWithPort(f *cluster.Framework, port uint64) *mesos.Offer {
	for {
		o := f.Roomy()
		for _, r := range o.GetResources() {
			if slices.ContainsFunc(r.GetRanges().GetRange(), func(x *mesos.Value_Range) bool { return x.GetBegin() <= port && port <= x.GetEnd() }) {
				return o
			}
		}
		f.Decline(o, 0)
	}
}
