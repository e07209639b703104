//go:build linux || windows

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// ExecutorPath is where an agent serves the executor API.
const ExecutorPath = "/api/v1/executor"

// DefaultExecutor returns the executor of a task group. It has 0.1 CPUs and 32 MB.
func DefaultExecutor(id string) *mesos.ExecutorInfo {
	return &mesos.ExecutorInfo{
		Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: &id},
		Resources: []*mesos.Resource{Scalar("cpus", 0.1), Scalar("mem", 32), Scalar("disk", 32)},
	}
}

// CustomExecutor returns an executor that is a line of shell.
func CustomExecutor(id, line string) *mesos.ExecutorInfo {
	e := DefaultExecutor(id)
	e.Type, e.Command = mesos.ExecutorInfo_CUSTOM.Enum(), &mesos.CommandInfo{Value: &line}
	return e
}

// In gives a task to a custom executor. Its command becomes its data, where the example executors expect it.
func In(e *mesos.ExecutorInfo) Change {
	return func(t *mesos.TaskInfo) { t.Executor, t.Data, t.Command = e, []byte(t.GetCommand().GetValue()), nil }
}

// Roomy waits for an offer with at least one CPU. It declines smaller ones, so that the allocator merges them.
func (f *Framework) Roomy() *mesos.Offer {
	f.T.Helper()
	return f.roomyOn(nil)
}

// roomyOn is like Roomy, but only takes offers from the given agent. If a is nil, any agent will do.
func (f *Framework) roomyOn(a *Agent) *mesos.Offer {
	f.T.Helper()
	fits := func(o *mesos.Offer) bool {
		here := a == nil || strings.HasSuffix(a.Address, fmt.Sprint(":", o.GetUrl().GetAddress().GetPort()))
		return here && Amount(o, "cpus") >= 1 && Amount(o, "disk") >= 1000
	}
	var found *mesos.Offer
	Eventually(f.T, "a large offer comes", func() error {
		if found = f.TakeOffer(fits); found == nil {
			f.declineAll()
			return errors.New("none yet")
		}
		return nil
	})
	return found
}

// LaunchIn launches tasks in a custom executor.
func (f *Framework) LaunchIn(e *mesos.ExecutorInfo, tasks ...*mesos.TaskInfo) {
	f.T.Helper()
	for _, t := range tasks {
		In(e)(t)
	}
	if err := f.Accept(f.Roomy(), tasks...); err != nil {
		f.T.Fatal(err)
	}
}

// LaunchGroup launches a task group.
func (f *Framework) LaunchGroup(e *mesos.ExecutorInfo, tasks ...*mesos.TaskInfo) {
	f.T.Helper()
	o := f.Roomy()
	for _, t := range tasks {
		t.AgentId = o.GetAgentId()
	}
	f.MustSend(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds: []*mesos.OfferID{o.GetId()}, Filters: &mesos.Filters{RefuseSeconds: proto.Float64(0)},
		Operations: []*mesos.Offer_Operation{{
			Type:        mesos.Offer_Operation_LAUNCH_GROUP.Enum(),
			LaunchGroup: &mesos.Offer_Operation_LaunchGroup{Executor: e, TaskGroup: &mesos.TaskGroupInfo{Tasks: tasks}},
		}},
	}})
}

// ShutDown shuts down the executor that a status is from.
func (f *Framework) ShutDown(s *mesos.TaskStatus) {
	f.T.Helper()
	f.MustSend(&scheduler.Call{
		Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{AgentId: s.GetAgentId(), ExecutorId: s.GetExecutorId()},
	})
}

// ExecutorEnds waits for the FAILURE event of an executor, and fails the test unless it has this wait status.
func (f *Framework) ExecutorEnds(id string, status int32) {
	f.T.Helper()
	e := f.AwaitEvent("executor "+id+" ends", func(e *scheduler.Event) bool { return e.GetFailure().GetExecutorId().GetValue() == id })
	if got := e.GetFailure().GetStatus(); got != status {
		f.T.Errorf("executor %s has the wait status %d, want %d", id, got, status)
	}
}

// Puppet is a custom executor whose process only sleeps. The test makes its calls, with its token.
type Puppet struct {
	Info  *mesos.ExecutorInfo
	Token string

	f      *Framework
	agent  *Agent
	events *recordio.Reader
	hangUp func()
}

// Puppet launches a Puppet with one task. Both have this id.
func (f *Framework) Puppet(a *Agent, id string, changes ...func(*mesos.ExecutorInfo)) *Puppet {
	f.T.Helper()
	p := &Puppet{f: f, agent: a, Info: CustomExecutor(id, `printf %s $MESOS_EXECUTOR_AUTHENTICATION_TOKEN >t; mv t token; exec sleep 100000`)}
	for _, change := range changes {
		change(p.Info)
	}
	if err := f.Accept(f.roomyOn(a), Shell(id, "", In(p.Info))); err != nil {
		f.T.Fatal(err)
	}
	Eventually(f.T, "executor "+id+" starts", func() error {
		r := Ask(f.T, http.MethodGet, a.Address, "/files/download?path="+url.QueryEscape(f.SandboxPath(id, "token")), "", nil, f.Login.Header()...)
		if p.Token = r.Body; r.Status != http.StatusOK {
			return fmt.Errorf("%d; the task: %v", r.Status, f.Latest(id))
		}
		return nil
	})
	return p
}

func (p *Puppet) encode(call *executorv1.Call) []byte {
	call.FrameworkId, call.ExecutorId = p.f.ID, p.Info.GetExecutorId()
	body, err := proto.Marshal(call)
	if err != nil {
		p.f.T.Error(err)
	}
	return body
}

// Call makes a call that doesn't open a stream. It's safe for concurrent use.
func (p *Puppet) Call(call *executorv1.Call) Reply {
	r, err := Request(http.MethodPost, p.agent.Address, ExecutorPath, Protobuf.Media, p.encode(call), "Authorization", "Bearer "+p.Token)
	if err != nil {
		r.Body = err.Error()
	}
	return r
}

// Update sends a status update.
func (p *Puppet) Update(s *mesos.TaskStatus) Reply {
	return p.Call(&executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: s}})
}

// Status returns a valid status from an executor.
func Status(task string, state mesos.TaskState) *mesos.TaskStatus {
	return &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &task}, State: &state, Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), Uuid: []byte(rand.Text()[:16]),
	}
}

// Subscribe opens the event stream until the test ends, and repeats some updates.
func (p *Puppet) Subscribe(repeated ...*mesos.TaskStatus) *executorv1.Event_Subscribed {
	p.f.T.Helper()
	call := &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{}}
	for _, s := range repeated {
		call.Subscribe.UnacknowledgedUpdates = append(call.Subscribe.UnacknowledgedUpdates, &executorv1.Call_Update{Status: s})
	}
	ctx, hangUp := context.WithCancel(p.f.T.Context())
	defer time.AfterFunc(4*Timeout, hangUp).Stop()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.agent.Address+ExecutorPath, bytes.NewReader(p.encode(call)))
	req.Header = http.Header{"Content-Type": {Protobuf.Media}, "Authorization": {"Bearer " + p.Token}}
	resp, err := (&http.Client{Transport: Client.Transport}).Do(req) //nolint:bodyclose // it ends with the test
	if err == nil && resp.StatusCode != http.StatusOK {
		err = Refusal("SUBSCRIBE", resp)
	}
	if err != nil {
		p.f.T.Fatal(err)
	}
	p.events, p.hangUp = recordio.NewReader(resp.Body, 16<<20), hangUp
	return p.Await(executorv1.Event_SUBSCRIBED).GetSubscribed()
}

// Await returns the next event of a type.
func (p *Puppet) Await(want executorv1.Event_Type) *executorv1.Event {
	p.f.T.Helper()
	defer time.AfterFunc(4*Timeout, p.hangUp).Stop()
	for {
		e := &executorv1.Event{}
		record, err := p.events.Next()
		if err = cmp.Or(err, JSON.Unmarshal(record, e)); err != nil {
			p.f.T.Fatalf("wait for %s: %v", want, err)
		}
		if e.GetType() == want {
			return e
		}
	}
}

// Run subscribes, waits for the first task, and reports it as running. It returns what the framework gets.
func (p *Puppet) Run() *mesos.TaskStatus {
	p.f.T.Helper()
	p.Subscribe()
	id := p.Await(executorv1.Event_LAUNCH).GetLaunch().GetTask().GetTaskId().GetValue()
	p.Update(Status(id, mesos.TaskState_TASK_RUNNING))
	return p.f.Await(id, mesos.TaskState_TASK_RUNNING)
}
