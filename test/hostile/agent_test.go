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

	"github.com/mezzo-cluster/mezzo/host/link"
	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// rogue is an agent that was taken over: the master accepts it, and it says what it likes.
type rogue struct {
	client     *link.Client
	conn       string
	registered chan string // the agent's id
	register   *linkv1.Register
}

// Hello implements link.Agent.
func (r *rogue) Hello() *linkv1.Hello { return &linkv1.Hello{Version: "rogue"} }

// Welcomed implements link.Agent.
func (r *rogue) Welcomed(conn, _ string, _ uint64, _ *linkv1.Welcome) {
	r.conn = conn
	r.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: r.register}})
}

// Received implements link.Agent.
func (r *rogue) Received(_ string, msg *linkv1.ToAgent) {
	switch body := msg.GetBody().(type) {
	case *linkv1.ToAgent_Registered:
		r.registered <- body.Registered.GetAgentId()
	case *linkv1.ToAgent_Ping:
		r.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Pong{Pong: &linkv1.Pong{Number: body.Ping.GetNumber()}}})
	}
}

// Gone implements link.Agent.
func (r *rogue) Gone(string) {}

func (r *rogue) send(msg *linkv1.ToMaster) { r.client.Send(r.conn, msg) }

// newRogue registers a rogue agent, which claims to run tasks of the bystander's framework.
func newRogue(t *testing.T, b *bystander) *rogue {
	t.Helper()
	info := &mesos.AgentInfo{Hostname: proto.String("rogue"), Resources: []*mesos.Resource{cluster.Scalar("cpus", 1)}}
	framework := proto.CloneOf(b.framework.Info)
	framework.Id = b.framework.ID
	r := &rogue{registered: make(chan string, 1), register: &linkv1.Register{
		AgentInfo: encoded(t, info), Version: "rogue", HttpAddress: "127.0.0.1:1", Last: true,
		FrameworkInfos: [][]byte{encoded(t, framework)},
	}}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", b.c.MasterRuntime()+".agents/socket")
	}
	r.client = link.NewClient([]string{"master"}, dial, r, slog.New(slog.DiscardHandler))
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
func TestFloodFromAgent(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	r := newRogue(t, b)
	long, id := strings.Repeat("x", 4<<20), b.framework.ID.GetValue()
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: proto.String("none")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Message: &long}
	var resources [][]byte
	for i := range 50_000 {
		resources = append(resources, encoded(t, cluster.Scalar(fmt.Sprintf("resource-%060d", i), 1)))
	}
	for name, msg := range map[string]*linkv1.ToMaster{
		"messages": {Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{FrameworkId: id, Data: []byte(long)}}},
		"exits":    {Body: &linkv1.ToMaster_ExecutorExited{ExecutorExited: &linkv1.ExecutorExited{FrameworkId: id, ExecutorId: long}}},
		"totals":   {Body: &linkv1.ToMaster_ResourcesChanged{ResourcesChanged: &linkv1.ResourcesChanged{Resources: resources}}},
		"updates":  {Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: id, Status: encoded(t, status), Uuid: make([]byte, 16)}}},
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
	long := append([]byte(preface), frame(t, &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: &linkv1.Hello{Instance: strings.Repeat("x", 7<<20)}}})...)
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

// Two agents share a principal's rate. The test checks only a lower bound, so a slow machine can't fail it.
func TestAgentsShareAPrincipalsRate(t *testing.T) {
	b := newBystander(t, start(t, cluster.Site{}))
	agents := []*rogue{newRogue(t, b), newRogue(t, b)}
	message := &linkv1.FrameworkMessage{FrameworkId: "none", Principal: []byte(mallory.Principal), Data: make([]byte, 4<<20)}
	ctx, cancel := context.WithTimeout(t.Context(), cluster.Timeout)
	defer cancel()
	began := time.Now()
	for range 6 {
		for _, r := range agents {
			r.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: message}})
		}
		for _, r := range agents { // as executors do, or the agents would drop messages
			if err := r.client.AwaitRoom(ctx, mallory.Principal); err != nil {
				t.Fatal("wait for credit:", err)
			}
		}
	}
	if took := time.Since(began); took < time.Second {
		t.Errorf("the agents sent 48 MiB in %v; the limit is 32 MiB per second, after the first 8 MiB", took)
	}
}
