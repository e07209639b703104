//go:build linux

package hostile

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// rogue is an agent that was taken over: the master accepts it, and it says what it likes.
type rogue struct {
	client     *hosttest.LinkClient
	conn       string
	registered chan string // the agent's id
	register   *hosttest.Register
}

// Hello implements hosttest.LinkAgent.
func (r *rogue) Hello() *hosttest.Hello { return &hosttest.Hello{Version: "rogue"} }

// Welcomed implements hosttest.LinkAgent.
func (r *rogue) Welcomed(conn, _ string, _ uint64, _ *hosttest.Welcome) {
	r.conn = conn
	r.send(&hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: r.register}})
}

// Received implements hosttest.LinkAgent.
func (r *rogue) Received(_ string, msg *hosttest.ToAgent) {
	switch body := msg.GetBody().(type) {
	case *hosttest.ToAgent_Registered:
		r.registered <- body.Registered.GetAgentId()
	case *hosttest.ToAgent_Ping:
		r.send(&hosttest.ToMaster{Body: &hosttest.ToMaster_Pong{Pong: &hosttest.Pong{Number: body.Ping.GetNumber()}}})
	}
}

// Gone implements hosttest.LinkAgent.
func (r *rogue) Gone(string) {}

func (r *rogue) send(msg *hosttest.ToMaster) { r.client.Send(r.conn, msg) }

// newRogue registers a rogue agent, which claims to run tasks of the bystander's framework.
func newRogue(t *testing.T, b *bystander) *rogue {
	t.Helper()
	info := &mesos.AgentInfo{Hostname: proto.String("rogue"), Resources: []*mesos.Resource{cluster.Scalar("cpus", 1)}}
	framework := proto.CloneOf(b.framework.Info)
	framework.Id = b.framework.ID
	r := &rogue{registered: make(chan string, 1), register: &hosttest.Register{
		AgentInfo: encoded(t, info), Version: "rogue", HttpAddress: "127.0.0.1:1", Last: true,
		FrameworkInfos: [][]byte{encoded(t, framework)},
	}}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", b.c.MasterRuntime()+".agents/socket")
	}
	r.client = hosttest.NewLinkClient([]string{"master"}, dial, r, slog.New(slog.DiscardHandler))
	ctx, stop := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() {
		defer close(over)
		r.client.Run(ctx)
	}()
	t.Cleanup(func() { stop(); <-over })
	select {
	case id := <-r.registered:
		t.Log("the rogue agent is", id)
	case <-time.After(cluster.Timeout):
		t.Fatal("the rogue agent didn't register")
	}
	return r
}

func encoded(t *testing.T, m proto.Message) []byte {
	t.Helper()
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// An agent can't end a framework's event stream by sending it too much, even if the framework has no task there.
func TestLongMessagesFromAgent(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	r := newRogue(t, b)
	long, id := strings.Repeat("x", 4<<20), b.framework.ID.GetValue()
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: proto.String("none")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Message: &long}
	var resources [][]byte
	for i := range 50_000 {
		resources = append(resources, encoded(t, cluster.Scalar(fmt.Sprintf("resource-%060d", i), 1)))
	}
	for name, msg := range map[string]*hosttest.ToMaster{
		"messages": {Body: &hosttest.ToMaster_Message{Message: &hosttest.FrameworkMessage{FrameworkId: id, Data: []byte(long)}}},
		"exits":    {Body: &hosttest.ToMaster_ExecutorExited{ExecutorExited: &hosttest.ExecutorExited{FrameworkId: id, ExecutorId: long}}},
		"totals":   {Body: &hosttest.ToMaster_ResourcesChanged{ResourcesChanged: &hosttest.ResourcesChanged{Resources: resources}}},
		"updates":  {Body: &hosttest.ToMaster_Update{Update: &hosttest.StatusUpdate{FrameworkId: id, Status: encoded(t, status), Uuid: make([]byte, 16)}}},
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			b.endures(func() {
				for range 40 {
					r.send(msg)
				}
				time.Sleep(time.Second)
			})
		})
	}
}

// An agent can't fill the master's memory before it has registered.
func TestLongHello(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	long := append([]byte(preface), frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Hello{Hello: &hosttest.Hello{Instance: strings.Repeat("x", 7<<20)}}})...)
	b.endures(func() {
		for range 80 {
			conn, err := net.Dial("unix", c.MasterRuntime()+".agents/socket")
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			if _, err := conn.Write(long); err == nil {
				t.Error("the master has read a long Hello")
			}
		}
	})
}
