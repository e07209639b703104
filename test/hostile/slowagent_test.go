//go:build linux

package hostile

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	simulated "github.com/mezzo-cluster/mezzo/host/sim/crowd"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Queued messages are limited separately for each agent certificate or address. A tenant must not be able to fill all those queues at once.
func TestMessagesToManySlowAgents(t *testing.T) {
	const agents, messages, size = 12, 8, 4<<20 - 8<<10
	address := cluster.FreeAddress(t)
	c := start(t, cluster.Site{Master: fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
	var all simulated.Crowd
	var stalled atomic.Bool
	for i := range agents {
		info := &mesos.AgentInfo{Hostname: new(fmt.Sprint("simulated", i)), Resources: []*mesos.Resource{cluster.Scalar("cpus", 1), cluster.Scalar("mem", 32)}}
		err := all.Add(t.Context(), simulated.Registration(i, info), []string{address}, func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dialAs(i)(ctx, address)
			return stallingConn{conn, &stalled, t.Context().Done()}, err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	healthy := f.Puppet(c.Agents[0], "x")
	home := healthy.Run().GetAgentId()
	var ids []*mesos.AgentID
	for range agents {
		o := f.Offer(func(o *mesos.Offer) bool { return strings.HasPrefix(o.GetHostname(), "simulated") })
		task := cluster.Shell(o.GetHostname(), "sleep", cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 32)))
		if err := f.Accept(o, task); err != nil {
			t.Fatal(err)
		}
		f.Await(o.GetHostname(), mesos.TaskState_TASK_RUNNING)
		ids = append(ids, o.GetAgentId())
	}

	stalled.Store(true)
	before, data := c.Master.PeakMemory(), make([]byte, size)
	send := func(to *mesos.AgentID, data []byte) {
		message := &scheduler.Call_Message{AgentId: to, ExecutorId: &mesos.ExecutorID{Value: new("x")}, Data: data}
		if err := f.Send(&scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: message}); err != nil {
			t.Fatal(err)
		}
	}
	// A single slow agent must leave room for messages to the others.
	for range 2 * messages {
		send(ids[0], data)
	}
	send(home, data[:1<<20])
	healthy.Await(executorv1.Event_MESSAGE)

	for i := range agents * messages {
		send(ids[i%agents], data)
	}
	grown := c.Master.PeakMemory() - before
	t.Logf("master +%d MB", grown)
	if grown > maxMemory {
		t.Errorf("the master took %d MB more memory; the limit is %d MB", grown, maxMemory)
	}
}

// stallingConn stops reading once stalled is set.
type stallingConn struct {
	net.Conn

	stalled *atomic.Bool
	over    <-chan struct{}
}

func (c stallingConn) Read(b []byte) (int, error) {
	if c.stalled.Load() {
		<-c.over
	}
	return c.Conn.Read(b)
}
