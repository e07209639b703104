package scheduler

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// step handles an event, and all commits that follow from it.
func (m *stepped) step(ev master.Event) {
	for _, effect := range m.machine.Step(clock.Time{}, ev) {
		if commit, ok := effect.(master.Commit); ok {
			m.step(master.Committed{ID: commit.ID})
		}
	}
}

// widespread returns a master with a subscribed framework that has a task on each agent.
func widespread(info *mesos.FrameworkInfo, agents int) *stepped {
	encode := func(m proto.Message) []byte {
		data, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(m) // only missing fields could fail it
		return data
	}
	known := registry.NewState()
	for i := range agents {
		known.Agents[fmt.Sprint(i)] = registry.Agent{Info: encode(&mesos.AgentInfo{Hostname: new(fmt.Sprint(i))})}
	}
	m := &stepped{machine: master.New(master.Config{ID: "m", Epoch: 1}, known, clock.Time{})}
	m.step(master.Started{})
	m.step(master.Subscribe{Stream: "stream", Info: info, Principal: info.GetPrincipal()})
	for i := range agents {
		id := fmt.Sprint(i)
		agent := &mesos.AgentID{Value: &id}
		m.step(master.AgentConnected{Conn: master.ConnID(id), Hello: &linkv1.Hello{Instance: id, AgentId: id}})
		m.step(master.ReadAgentMessage(master.ConnID(id), 1, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{
			AgentInfo: encode(&mesos.AgentInfo{Id: agent, Hostname: &id}), FrameworkInfos: [][]byte{encode(info)}, Last: true,
			Tasks: []*linkv1.Task{{
				FrameworkId: info.GetId().GetValue(), LatestState: int32(mesos.TaskState_TASK_RUNNING),
				TaskInfo: encode(&mesos.TaskInfo{Name: &id, TaskId: &mesos.TaskID{Value: &id}, AgentId: agent}),
			}},
		}}}))
	}
	return m
}

// Each agent with a task gets a copy of a framework's description, so a small call can cause a lot of traffic.
func TestDescriptionsAreSentAtALimitedRate(t *testing.T) {
	t.Parallel()
	const agents, size, calls = 100, 30_000, 40
	info := &mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: new("f")}, User: new("u"), Name: new("n"), Principal: new("owner")}
	m := widespread(info, agents)
	for _, tt := range []struct {
		principal string
		call      scheduler.Call_Type
		waits     bool
	}{
		{"owner", scheduler.Call_UPDATE_FRAMEWORK, true}, {"owner", scheduler.Call_SUBSCRIBE, true}, {"stranger", scheduler.Call_SUBSCRIBE, false},
	} {
		large := proto.CloneOf(info)
		large.Principal, large.Hostname = &tt.principal, new(strings.Repeat("x", size))
		call := &scheduler.Call{Type: &tt.call, FrameworkId: info.GetId(), Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: large}}
		call.UpdateFramework = &scheduler.Call_UpdateFramework{FrameworkInfo: large}
		synctest.Test(t, func(t *testing.T) {
			least := time.Duration((calls-1)*agents*size-broadcastBurst) * time.Second / broadcastRate
			if took := repeat(t, m, tt.principal, call, calls); tt.waits && took < least || !tt.waits && took > 0 {
				t.Errorf("%d calls of type %s by the %s took %v", calls, tt.call, tt.principal, took)
			}
		})
	}
}

// repeat makes a call several times, and returns how long that takes. The master doesn't carry it out.
func repeat(t *testing.T, m *stepped, principal string, call *scheduler.Call, times int) time.Duration {
	t.Helper()
	replies, queued := change.NewReplies(), 0
	e := New(Config{
		Master: m, Changes: change.NewSender(refusing{m, &queued}, auth.NewAuditor(slog.New(slog.DiscardHandler)), replies, nil),
		Control: auth.NewControl(nil), Calls: endpoint.NewCalls(),
	})
	who, began := auth.Principal{Name: principal}, time.Now()
	for range times {
		r := httptest.NewRequest(http.MethodPost, Path, nil)
		if r.Header.Set(streamHeader, "stream"); call.GetType() == scheduler.Call_SUBSCRIBE {
			_ = e.sendSubscribe(r, who, call.GetSubscribe(), "other", func() {}) // see refusing
		} else {
			_ = e.call(httptest.NewRecorder(), r, who, call)
		}
	}
	if queued != times {
		t.Errorf("%d of %d calls have reached the master", queued, times)
	}
	return time.Since(began)
}

// refusing is a master that only counts events.
type refusing struct {
	*stepped
	queued *int
}

func (m refusing) Enqueue(context.Context, master.Event) error {
	*m.queued++
	return context.Canceled
}
