package executorapi

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// One principal's executors must not fill the agent's connection to the master. Heartbeats stand for all calls, because they need no agent.
func TestExecutorsSendAtALimitedRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := New(nil, endpoint.NewCalls(), 0)
		send := func(principal string, size int) (waited time.Duration, err error) {
			body, _ := proto.Marshal(&executorv1.Call{
				Type: executorv1.Call_HEARTBEAT.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")},
				ExecutorId: &mesos.ExecutorID{Value: new("e")}, Message: &executorv1.Call_Message{Data: make([]byte, size)},
			})
			r, began := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)), time.Now()
			r.Header.Set("Content-Type", "application/x-protobuf")
			err = x.serve(httptest.NewRecorder(), r, auth.Principal{Name: principal + ofExecutors})
			return time.Since(began), err
		}
		var total time.Duration
		for range (sendBurst+sendRate)>>20 + 1 {
			waited, err := send("loud", 1<<20)
			if total += waited; err != nil {
				t.Fatal(err)
			}
		}
		if total.Round(100*time.Millisecond) != time.Second {
			t.Errorf("the burst and a second's worth of data took %v", total)
		}
		x.sent.Charge(auth.Principal{Name: "loud"}, 3*sendRate)
		if _, err := send("loud", 2*freeCall); err == nil {
			t.Error("a call was accepted far beyond the limit")
		}
		for principal, size := range map[string]int{"loud": 100, "other": 1 << 20} {
			if waited, err := send(principal, size); waited != 0 || err != nil {
				t.Errorf("sending %d bytes as %s: got error %v after %v, want no error and no wait", size, principal, err, waited)
			}
		}
	})
}

// refusing is an agent with a fixed state that refuses all calls.
type refusing struct {
	Agent

	state *agent.State
	api   *API
}

func (r *refusing) State() *agent.State { return r.state }

func (r *refusing) Post(ev agent.Event) {
	if call, ok := ev.(agent.ExecutorCall); ok {
		r.api.Answer(call.ID, agent.AnswerUnknown)
	}
}

// stateWith returns the state of an agent that has executor "e" of framework "f".
func stateWith(frameworkLabels, executorLabels, tasks int) *agent.State {
	labels := func(n int) *mesos.Labels {
		return &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, n)}
	}
	config := agent.Config{Info: &mesos.AgentInfo{Hostname: new("host")}, Random: rand.New(rand.NewPCG(1, 2))}
	a := agent.New(config, agent.Recovered{AgentID: "A"}, clock.Time{})
	say := func(msg *linkv1.ToAgent) { a.Step(clock.Time{}, agent.MasterMessage{Conn: "c", Msg: msg}) }
	a.Step(clock.Time{}, agent.Started{})
	a.Step(clock.Time{}, agent.MasterConnected{Conn: "c", Welcome: &linkv1.Welcome{}})
	say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: "A", Reregistered: true}}})
	f := &mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: new("f")}, Name: new(""), User: new("u"), Principal: new("p"), Labels: labels(frameworkLabels)}
	e := &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("e")}, Command: &mesos.CommandInfo{Value: new("true")}, Labels: labels(executorLabels)}
	for i := range tasks {
		run := &linkv1.RunTask{LaunchExecutor: i == 0}
		run.FrameworkInfo, _ = proto.Marshal(f)
		run.TaskInfo, _ = proto.Marshal(&mesos.TaskInfo{
			Name: new(""), TaskId: &mesos.TaskID{Value: new(fmt.Sprint(i))}, AgentId: &mesos.AgentID{Value: new("A")}, Executor: e,
		})
		say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: run}})
	}
	return a.State()
}

// All of these calls and descriptions are short, but only the ordinary ones are cheap for the agent.
func TestSubscriptionsCountAsTheirWork(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ frameworkLabels, executorLabels, tasks, updates int }{
		"ordinary": {10, 10, 1, 1}, "framework": {100, 0, 1, 0}, "executor": {0, 100, 1, 0}, "tasks": {0, 0, 20, 0}, "updates": {0, 0, 1, 50},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &refusing{state: stateWith(tt.frameworkLabels, tt.executorLabels, tt.tasks)}
			a.api = New(a, endpoint.NewCalls(), 0)
			a.api.sent.Charge(auth.Principal{Name: "p"}, sendBurst+sendRate)
			status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new("0")}, State: mesos.TaskState_TASK_RUNNING.Enum()}
			body, _ := proto.Marshal(&executorv1.Call{
				Type: executorv1.Call_SUBSCRIBE.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")}, ExecutorId: &mesos.ExecutorID{Value: new("e")},
				Subscribe: &executorv1.Call_Subscribe{UnacknowledgedUpdates: slices.Repeat([]*executorv1.Call_Update{{Status: status}}, tt.updates)},
			})
			r, began := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)), time.Now()
			r.Header.Set("Content-Type", "application/x-protobuf")
			err := a.api.serve(httptest.NewRecorder(), r, auth.Principal{Name: "p" + ofExecutors})
			if waited := time.Since(began); (waited == 0) != (name == "ordinary") {
				t.Errorf("%s: the call waited %v and got %v; all but the ordinary one should wait", name, waited, err)
			}
		})
	}
}
