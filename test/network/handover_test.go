//go:build linux

package network

import (
	"fmt"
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

// The kernel remembers where it has sent a client's packets. That must end with the mapping, or the port's next owner never hears from the client.
func TestFlowsEndWithMapping(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("flows", 97)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	f := cluster.Subscribe(t, c)
	const port = 31987
	server := func(id string, changes ...cluster.Change) *mesos.TaskInfo {
		const script = `$s = IO::Socket::INET->new(Proto => "udp", LocalPort => 31987); $s->send($ARGV[0], 0, $peer) while $peer = $s->recv($_, 9)`
		return cluster.Program(id, []string{"/usr/bin/perl", "-MIO::Socket::INET", "-e", script, id}, changes...)
	}
	udp := func(t *mesos.TaskInfo) { t.Container.NetworkInfos[0].PortMappings[0].Protocol = new("udp") }
	f.Run(server("first", joining("flows"), publishing(port, port), udp))
	f.Await("first", mesos.TaskState_TASK_RUNNING)
	client, err := net.Dial("udp", "10.97.0.1:31987")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	hear := func(want string) {
		cluster.Eventually(t, want+" answers", func() error {
			_ = client.SetDeadline(time.Now().Add(200 * time.Millisecond))
			_, _ = client.Write([]byte("hello")) // Read fails too
			answer := make([]byte, 9)
			if n, err := client.Read(answer); string(answer[:n]) != want {
				return fmt.Errorf("got %q (%w)", answer[:n], err)
			}
			return nil
		})
	}
	hear("first")
	f.Kill("first", 0)
	f.Await("first", mesos.TaskState_TASK_KILLED)
	if err := f.Accept(offerWithPort(f, port), server("next", withPort(port))); err != nil {
		t.Fatal(err)
	}
	hear("next")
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
