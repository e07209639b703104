package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// frozen is a master whose state never changes.
type frozen struct{ state *master.State }

func (f frozen) State() *master.State { return f.state }

func (f frozen) Enqueue(context.Context, master.Event) error { return effect.ErrStopped }

// withTasks returns the state of a master with an agent that has reregistered with n tasks, and other agents without any.
// Each task has two updates.
func withTasks(b testing.TB, n, others int) *master.State {
	b.Helper()
	now := loop.Time{Wall: time.Now()}
	m := master.New(master.Config{ID: masterID, Epoch: 1, Info: &mesos.MasterInfo{Id: proto.String(masterID)}}, registry.NewState(), now)
	step := func(e master.Event) {
		for _, effect := range m.Step(now, e) {
			if c, ok := effect.(master.Commit); ok {
				m.Step(now, master.Committed{ID: c.ID})
			}
		}
	}
	must := func(m proto.Message) []byte {
		data, err := proto.Marshal(m)
		if err != nil {
			b.Fatal(err)
		}
		return data
	}
	total, err := resource.Parse("cpus:100000;mem:100000000", resource.DefaultRole)
	if err != nil {
		b.Fatal(err)
	}
	agent := masterID + "-S0"
	framework := must(&mesos.FrameworkInfo{User: proto.String("root"), Name: proto.String("f"), Id: &mesos.FrameworkID{Value: proto.String("F")}, Principal: proto.String("alice")})
	register := &linkv1.Register{
		AgentInfo: must(&mesos.AgentInfo{Id: &mesos.AgentID{Value: &agent}, Hostname: proto.String("h"), Resources: wire.ToMesos(total, wire.Format{})}),
		Version:   "1", FrameworkInfos: [][]byte{framework}, Last: true, HttpAddress: "127.0.0.1:5051",
	}
	used, err := resource.Parse("cpus:0.1;mem:32", resource.DefaultRole)
	if err != nil {
		b.Fatal(err)
	}
	for i := range n {
		id := fmt.Sprintf("task-%06d", i)
		task := &linkv1.Task{
			FrameworkId: "F", ExecutorId: id, LatestState: int32(mesos.TaskState_TASK_RUNNING),
			TaskInfo: must(&mesos.TaskInfo{
				Name: &id, TaskId: &mesos.TaskID{Value: &id}, AgentId: &mesos.AgentID{Value: &agent},
				Command:   &mesos.CommandInfo{Value: proto.String("sleep 1000")},
				Resources: wire.ToMesos(used.Allocate("*"), wire.Format{RefinedReservations: true, AllocationInfo: true}),
			}),
		}
		for _, s := range []mesos.TaskState{mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING} {
			task.Statuses = append(task.Statuses, must(&mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: &id}, State: s.Enum(), Uuid: make([]byte, 16), Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(),
				Timestamp: proto.Float64(1795229553.586219), ContainerStatus: &mesos.ContainerStatus{
					ContainerId: &mesos.ContainerID{Value: proto.String("f7c3235a-657b-40ff-b34f-81796c5f578e")},
					NetworkInfos: []*mesos.NetworkInfo{{IpAddresses: []*mesos.NetworkInfo_IPAddress{{
						Protocol: mesos.NetworkInfo_IPv4.Enum(), IpAddress: proto.String("127.0.0.1"),
					}}}},
				},
			}))
		}
		register.Tasks = append(register.Tasks, task)
	}
	step(master.Started{})
	step(master.AgentConnected{Conn: "c"})
	step(master.ReadAgentMessage("c", 1, &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: &linkv1.Hello{Version: "1", AgentId: agent}}}))
	step(master.ReadAgentMessage("c", 1, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: register}}))
	for i := range others {
		conn, host := master.ConnID(fmt.Sprint(i)), fmt.Sprint("h", i)
		step(master.AgentConnected{Conn: conn, Hello: &linkv1.Hello{Instance: host}})
		step(master.ReadAgentMessage(conn, 1, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{
			AgentInfo: must(&mesos.AgentInfo{Hostname: &host}), Last: true,
		}}}))
	}
	for m.Unfinished() {
		step(master.TimerFired{ID: master.TimerID{Kind: master.TimerWork}})
	}
	got := 0
	for range m.State().Tasks("") {
		got++
	}
	if got != n {
		b.Fatalf("got %d tasks, want %d", got, n)
	}
	return m.State()
}

func frozenMaster(state *master.State, policies authorizer.Authorizer) http.Handler {
	return api.NewMaster(api.MasterConfig{
		Common: api.Common{Control: auth.NewControl(policies)}, Master: frozen{state}, Replies: change.NewReplies(),
		Leadership: &leadership{now: endpoint.Leader{Self: true, Ready: true}},
	})
}

// However many agents there are, a summary decides about each task only twice: once for the agents, once for the
// frameworks.
func TestSummaryIsProportional(t *testing.T) {
	t.Parallel()
	const tasks, agents = 200, 2500 // more tasks than the master takes in one step
	var asked atomic.Int64
	policies := &policy{
		filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
			return &authorizer.FilterAnswer{NeedsBatch: a == authorizer.ViewTask, Predicate: authorizer.Always(), Revision: "r1"}
		},
		deny: func(authorizer.Subject, authorizer.Action, map[string]any) string {
			asked.Add(1)
			return ""
		},
	}
	w := httptest.NewRecorder()
	frozenMaster(withTasks(t, tasks, agents), policies).ServeHTTP(w, httptest.NewRequest("GET", "/state-summary", nil))
	if n := strings.Count(w.Body.String(), `"hostname":"h`); w.Code != 200 || n != agents+1 {
		t.Fatalf("got %d with %d agents", w.Code, n)
	}
	if n := asked.Load(); n != 2*tasks {
		t.Errorf("the authorizer was asked about %d tasks, want %d", n, 2*tasks)
	}
}

func benchmarkRead(b *testing.B, tasks int, policies authorizer.Authorizer, method, path, body, accept string) {
	handler := frozenMaster(withTasks(b, tasks, 0), policies)
	b.ResetTimer()
	var size int64
	for b.Loop() {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Accept", accept)
		w := &discard{header: http.Header{}}
		handler.ServeHTTP(w, r)
		if w.status > 200 {
			b.Fatal(w.status)
		}
		size = w.size
	}
	b.SetBytes(size)
}

func BenchmarkGetState500(b *testing.B) {
	for _, accept := range []string{"application/json", "application/x-protobuf"} {
		b.Run(accept, func(b *testing.B) {
			benchmarkRead(b, 500, nil, "POST", "/api/v1", `{"type":"GET_STATE"}`, accept)
		})
	}
}

func BenchmarkGetState50000(b *testing.B) {
	benchmarkRead(b, 50_000, nil, "POST", "/api/v1", `{"type":"GET_STATE"}`, "application/x-protobuf")
}

func BenchmarkLegacyState500(b *testing.B) { benchmarkRead(b, 500, nil, "GET", "/state", "", "") }

func BenchmarkGetTasks100000OfOneUser(b *testing.B) {
	p := authorizer.Compare(authorizer.Eq, authorizer.Field("framework", "principal"), authorizer.Const(authorizer.StringValue("bob")))
	benchmarkRead(b, 100_000, &policy{filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		if a != authorizer.ViewTask {
			return nil
		}
		return &authorizer.FilterAnswer{Predicate: p, Revision: "r1"}
	}}, "POST", "/api/v1", `{"type":"GET_TASKS"}`, "application/json")
}

// discard is a response that counts the bytes written to it.
type discard struct {
	header http.Header
	size   int64
	status int
}

func (d *discard) Header() http.Header { return d.header }

func (d *discard) WriteHeader(status int) { d.status = status }

func (d *discard) Write(p []byte) (int, error) {
	d.size += int64(len(p))
	return io.Discard.Write(p)
}
