//go:build linux

package logins

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// posingAgent is a fake agent. It accepts tasks without running them, and requests whatever tokens a test tells it to.
type posingAgent struct {
	t      *testing.T
	client *hosttest.LinkClient

	mu       sync.Mutex
	conn, id string
	// report is what the agent sends when it registers again after losing its master.
	report *hosttest.Register
}

func startPosingAgent(t *testing.T, c *cluster.Cluster) *posingAgent {
	t.Helper()
	a := &posingAgent{t: t, report: &hosttest.Register{Version: "posing", HttpAddress: "127.0.0.1:1", Last: true}}
	a.report.AgentCapabilities = [][]byte{encode(&mesos.AgentInfo_Capability{Type: mesos.AgentInfo_Capability_HIERARCHICAL_ROLE.Enum()})}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", c.MasterRuntime()+".agents/socket")
	}
	a.client = hosttest.NewLinkClient([]string{"master"}, dial, a, slog.New(slog.DiscardHandler))
	var running sync.WaitGroup
	running.Go(func() { a.client.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return a
}

func (a *posingAgent) Hello() *hosttest.Hello {
	return &hosttest.Hello{Version: "posing", Instance: "posing", AgentId: a.ID()}
}

func (a *posingAgent) ID() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.id
}

func (a *posingAgent) Welcomed(conn, _ string, _ uint64, _ *hosttest.Welcome) {
	a.mu.Lock()
	defer a.mu.Unlock()
	info := &mesos.AgentInfo{Hostname: new("posing"), Resources: []*mesos.Resource{
		cluster.Scalar("cpus", 4), cluster.Scalar("mem", 4096), cluster.Scalar("disk", 4096),
	}}
	if a.id != "" {
		info.Id = &mesos.AgentID{Value: new(a.id)}
	}
	a.conn, a.report.AgentInfo = conn, encode(info)
	a.client.Send(conn, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: proto.CloneOf(a.report)}})
}

func (a *posingAgent) Received(conn string, msg *hosttest.ToAgent) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch run := msg.GetRunTask(); {
	case msg.GetRegistered() != nil:
		a.id = msg.GetRegistered().GetAgentId()
	case msg.GetPing() != nil:
		a.client.Send(conn, &hosttest.ToMaster{Body: &hosttest.ToMaster_Pong{Pong: &hosttest.Pong{Number: msg.GetPing().GetNumber()}}})
	case run != nil:
		framework, task := &mesos.FrameworkInfo{}, &mesos.TaskInfo{}
		_, _ = proto.Unmarshal(run.GetFrameworkInfo(), framework), proto.Unmarshal(run.GetTaskInfo(), task)
		a.report.FrameworkInfos = append(a.report.FrameworkInfos, run.GetFrameworkInfo())
		a.report.Tasks = append(a.report.Tasks, &hosttest.Task{
			FrameworkId: framework.GetId().GetValue(), TaskInfo: run.GetTaskInfo(), Proof: run.GetProof(), LatestState: int32(mesos.TaskState_TASK_RUNNING),
		})
		if run.GetLaunchExecutor() {
			a.report.Executors = append(a.report.Executors, &hosttest.Executor{
				FrameworkId: framework.GetId().GetValue(), ExecutorInfo: encode(task.GetExecutor()), Proof: run.GetExecutorProof(),
			})
		}
	}
}

func (*posingAgent) Gone(string) {}

func encode(m proto.Message) []byte {
	data, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	return data
}

// launch has a framework launch tasks on the agent, and waits until they have arrived.
func (a *posingAgent) launch(f *cluster.Framework, tasks ...*mesos.TaskInfo) {
	a.t.Helper()
	received := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.report.Tasks)
	}
	want := received() + len(tasks)
	if err := f.Accept(f.Offer(func(o *mesos.Offer) bool { return o.GetHostname() == "posing" }), tasks...); err != nil {
		a.t.Fatal(err)
	}
	cluster.Eventually(a.t, "the tasks arrive", func() error {
		if received() < want {
			return errors.New("the first has the status " + f.Latest(tasks[0].GetTaskId().GetValue()).String())
		}
		return nil
	})
}

// invent forges a task and an executor for the agent's next registration. It copies the first real task and executor, and
// changes their IDs. The copies keep the proof of launch that the master issued for the originals.
func (a *posingAgent) invent(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	task, info := proto.CloneOf(a.report.Tasks[0]), &mesos.TaskInfo{}
	executor, executorInfo := proto.CloneOf(a.report.Executors[0]), &mesos.ExecutorInfo{}
	_, _ = proto.Unmarshal(task.TaskInfo, info), proto.Unmarshal(executor.ExecutorInfo, executorInfo)
	info.TaskId.Value, executorInfo.ExecutorId.Value = &id, &id
	task.TaskInfo, executor.ExecutorInfo = encode(info), encode(executorInfo)
	a.report.Tasks, a.report.Executors = append(a.report.Tasks, task), append(a.report.Executors, executor)
}

// finish reports that a task has ended.
func (a *posingAgent) finish(f *cluster.Framework, task string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	status := cluster.Status(task, mesos.TaskState_TASK_FINISHED)
	status.AgentId = &mesos.AgentID{Value: new(a.id)}
	a.client.Send(a.conn, &hosttest.ToMaster{Body: &hosttest.ToMaster_Update{Update: &hosttest.StatusUpdate{
		FrameworkId: f.ID.GetValue(), ExecutorId: task, Status: encode(status), Uuid: status.Uuid, LatestState: int32(status.GetState()),
	}}})
}

// ask requests a token, and returns it or the master's refusal. Like a real agent, it retries after any other error.
func (a *posingAgent) ask(r hosttest.TokenRequest) (token string, refusal error) {
	a.t.Helper()
	cluster.Eventually(a.t, "the master decides about a token", func() error {
		got, err := a.client.Token(a.t.Context(), r)
		if token, refusal = got.JWT, err; errors.Is(err, hosttest.ErrTokenRefused) {
			return nil
		}
		return err
	})
	return token, refusal
}
