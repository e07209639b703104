//go:build linux

package hostile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// crowd is a tenant with a lot of state on one agent: an executor that is nearly full, and thousands of tasks whose end it hasn't acknowledged.
type crowd struct {
	*cluster.Framework
	executor *cluster.Puppet
	agent    *cluster.Agent
	agentID  *mesos.AgentID
}

const liveTasks, endedTasks = 990, 6000

// repeatedCall is a tiny call that touches a lot of state.
type repeatedCall struct {
	name  string
	times int // before each step of the bystander
	send  func(m *crowd, n int)
}

// repeatedCalls returns the calls that a crowd repeats, one after another. The last three end its executor, its stream and its framework.
func repeatedCalls() []repeatedCall {
	live := func(n int) string { return fmt.Sprint("live", n%liveTasks) }
	return []repeatedCall{
		{"KILL", 200, func(m *crowd, n int) {
			m.try(&scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: &mesos.TaskID{Value: new(live(n))}}})
		}},
		{"RECONCILE", 1, func(m *crowd, _ int) {
			m.try(&scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}})
		}},
		{"UPDATE_FRAMEWORK", 50, func(m *crowd, _ int) {
			m.try(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{
				FrameworkInfo: m.Info, SuppressedRoles: m.Suppressed,
			}})
		}},
		{"the executor's UPDATE", 50, func(m *crowd, n int) { m.executor.Update(cluster.Status(live(n), mesos.TaskState_TASK_RUNNING)) }},
		{"the executor's SUBSCRIBE", 10, (*crowd).subscribeExecutor},
		{"SHUTDOWN", 200, func(m *crowd, _ int) {
			m.try(&scheduler.Call{Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{
				AgentId: m.agentID, ExecutorId: m.executor.Info.GetExecutorId(),
			}})
		}},
		{"SUBSCRIBE", 100, func(m *crowd, _ int) { m.subscribe() }},
		{"TEARDOWN", 1, func(m *crowd, _ int) { post(m.Framework, "/teardown", "frameworkId="+m.Info.GetId().GetValue()) }},
	}
}

// Whatever a tenant has on an agent, and however often it repeats a call about it, others can still launch and kill their tasks.
func TestRepeatedCalls(t *testing.T) {
	c := start(t, cluster.Site{Allocator: `config { allocation_interval = "10ms" }`, Agent: `executor_shutdown_grace_period = "2s"`})
	b, m := newBystander(t, c), newCrowd(t, c)
	limit := b.delayLimit()
	b.framework.StepBack()
	for i, call := range repeatedCalls() {
		id := fmt.Sprint(i)
		b.framework.Run(cluster.Sleeper(id + "-old"))
		next, stop := m.repeat(call)
		timed := func(do func()) time.Duration {
			next()
			began := time.Now()
			do()
			return time.Since(began).Round(time.Millisecond)
		}
		kill := func(id string) time.Duration {
			return timed(func() {
				b.framework.Kill(id, 0)
				b.framework.Await(id, mesos.TaskState_TASK_KILLED)
			})
		}
		first, launch, second := kill(id+"-old"), timed(func() { b.framework.Run(cluster.Sleeper(id)) }), kill(id)
		t.Logf("%s, %d times: a KILL took %v, a launch %v, and another KILL %v", call.name, stop(), first, launch, second)
		if slowest := max(first, launch, second); slowest > limit {
			t.Errorf("%s: the bystander waited for %v; the limit is %v", call.name, slowest, limit)
		}
	}
	if !strings.Contains(m.agent.Output(), "shutting down framework") {
		t.Error("TEARDOWN didn't reach the agent")
	}
	b.unharmed()
}

func newCrowd(t *testing.T, c *cluster.Cluster) *crowd {
	t.Helper()
	m := &crowd{Framework: cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging), agent: c.Agents[0]}
	m.executor = m.Puppet(m.agent, "e")
	m.agentID = m.executor.Run().GetAgentId()
	tiny := cluster.Resources(cluster.Scalar("mem", 0.001))
	var tasks []*mesos.TaskInfo
	for n := range liveTasks {
		tasks = append(tasks, cluster.Shell(fmt.Sprint("live", n), "", tiny))
	}
	m.LaunchIn(m.executor.Info, tasks...)
	for range liveTasks {
		s := cluster.Status(m.executor.Await(executorv1.Event_LAUNCH).GetLaunch().GetTask().GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
		s.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: slices.Repeat([]*mesos.NetworkInfo{{}}, 950)} // short, but slow to decode
		if r := m.executor.Update(s); r.Status != http.StatusAccepted {
			t.Fatalf("%+v", r)
		}
	}
	refused := func(t *mesos.TaskInfo) { // only the agent notices that there is no parent
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{{
			Mode: mesos.Volume_RO.Enum(), ContainerPath: new("p"), Source: &mesos.Volume_Source{
				Type:        mesos.Volume_Source_SANDBOX_PATH.Enum(),
				SandboxPath: &mesos.Volume_Source_SandboxPath{Type: mesos.Volume_Source_SandboxPath_PARENT.Enum(), Path: new("p")},
			},
		}}}
	}
	for n := 0; n < endedTasks; {
		for tasks = nil; len(tasks) < 1000; n++ {
			tasks = append(tasks, cluster.Shell(fmt.Sprint(n), "true", tiny, refused))
		}
		m.Launch(tasks...)
		if s := m.End(fmt.Sprint(n-1), "ERROR"); s.GetSource() != mesos.TaskStatus_SOURCE_AGENT {
			t.Fatalf("the agent doesn't have the task: %v", s)
		}
	}
	m.StepAside()
	m.Info.Id, m.Suppressed = m.ID, []string{mallory.Principal}
	m.Disconnect() // it would record every event
	m.AwaitClosed()
	m.Stream = m.subscribe()
	return m
}

// repeat sends a call as fast as possible, until stop is called. next waits until it has been answered call.times more times.
func (m *crowd) repeat(call repeatedCall) (next func(), stop func() (sent int64)) {
	var all sync.WaitGroup
	var begun, answered atomic.Int64
	var over atomic.Bool
	for range min(call.times+1, 8) {
		all.Go(func() {
			for !over.Load() && m.T.Context().Err() == nil {
				call.send(m, int(begun.Add(1)))
				answered.Add(1)
			}
		})
	}
	m.T.Cleanup(all.Wait)
	next = func() {
		want := answered.Load() + int64(call.times)
		cluster.Eventually(m.T, call.name+" is answered", func() error {
			if n := answered.Load(); n < want {
				return fmt.Errorf("only %d times", n)
			}
			return nil
		})
	}
	return next, func() int64 {
		over.Store(true)
		all.Wait()
		return answered.Load()
	}
}

// try sends a call that must be valid. It's safe for concurrent use.
func (m *crowd) try(call *scheduler.Call) {
	var refused *cluster.RefusalError
	if errors.As(m.Send(call), &refused) && refused.Status != http.StatusOK {
		m.T.Error(refused)
	}
}

// subscribe subscribes again, throws the events away, and returns the stream's ID.
func (m *crowd) subscribe() string {
	resp, err := m.Post(m.T.Context(), &scheduler.Call{ //nolint:bodyclose // discard does it
		FrameworkId: m.Info.GetId(), Type: scheduler.Call_SUBSCRIBE.Enum(),
		Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: m.Info, SuppressedRoles: m.Suppressed},
	}, "")
	if err != nil {
		return ""
	}
	go discard(resp)
	return resp.Header.Get("Mesos-Stream-Id")
}

func (m *crowd) subscribeExecutor(int) {
	body, _ := proto.Marshal(&executorv1.Call{
		FrameworkId: m.Info.GetId(), ExecutorId: m.executor.Info.GetExecutorId(),
		Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{},
	})
	req, _ := http.NewRequestWithContext(m.T.Context(), http.MethodPost, "http://"+m.agent.Address+cluster.ExecutorPath, bytes.NewReader(body))
	req.Header = http.Header{"Content-Type": {cluster.Protobuf.Media}, "Authorization": {"Bearer " + m.executor.Token}}
	if resp, err := keepingAlive.Do(req); err == nil { //nolint:bodyclose // discard does it
		go discard(resp)
	}
}

func discard(resp *http.Response) {
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
}
