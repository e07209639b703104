package scheduler

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"weak"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// answering is a master that handles each event at once.
type answering struct {
	stepped

	replies *change.Replies
	mu      sync.Mutex // unlike the real loop, the machine isn't safe for concurrent use
}

func (m *answering) State() *master.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machine.State()
}

func (m *answering) Enqueue(_ context.Context, event master.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.step(event)
	return nil
}

func (m *answering) step(event master.Event) {
	for _, effect := range m.machine.Step(loop.Time{}, event) {
		switch e := effect.(type) {
		case master.Commit:
			m.step(master.Committed{ID: e.ID})
		case master.SetTimer:
			if e.ID.Kind == master.TimerWork {
				m.step(master.TimerFired{ID: e.ID})
			}
		case master.Reply:
			m.replies.Reply(e)
		}
	}
}

// withOffer returns a master whose framework "f" holds the offer "m-O0" for the agent "m-S0".
func withOffer() *answering {
	m := &answering{stepped: stepped{machine: master.New(master.Config{ID: "m", Epoch: 1}, registry.NewState(), loop.Time{})}, replies: change.NewReplies()}
	total, _ := resource.Parse("cpus:1;mem:64", "*")
	info, _ := proto.Marshal(&mesos.AgentInfo{Hostname: new("h"), Resources: wire.ToMesos(total, wire.Format{RefinedReservations: true})})
	m.step(master.Started{})
	m.step(master.AllocatorReady{Generation: 1})
	m.step(master.AgentConnected{Conn: "c", Hello: &linkv1.Hello{Instance: "i"}})
	register := &linkv1.Register{AgentInfo: info, Version: "1", HttpAddress: "h:5051", Last: true}
	m.step(master.ReadAgentMessage("c", 1, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: register}}))
	m.subscribe("f")
	m.step(master.Allocations{Generation: 1, Batch: []allocator.Allocation{{ID: 1, Framework: "f", Role: "*", Agent: "m-S0", Resources: total}}})
	return m
}

// slowToRegister is an authorizer that allows everything, but makes frameworks wait. It records the framework name that it sees with a task.
type slowToRegister struct {
	authorizer.Authorizer

	proceed chan struct{}
	name    any
}

func (a *slowToRegister) Authorize(_ context.Context, r authorizer.Request) (authorizer.Answer, error) {
	if r.Action == authorizer.RegisterFramework {
		<-a.proceed
	} else if f, ok := r.Objects[0].Fields["framework"].(map[string]any); ok {
		a.name = f["name"]
	}
	return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, nil
}

// startCalls sends calls for the framework "f". It starts each one when the previous one blocks or ends. Use it in a synctest bubble.
func startCalls(t *testing.T, m *answering, policies authorizer.Authorizer, calls ...string) {
	t.Helper()
	e := New(Config{
		Master: m, Changes: change.NewSender(m, auth.NewAuditor(slog.New(slog.DiscardHandler)), m.replies, nil),
		Control: auth.NewControl(policies), Calls: endpoint.NewCalls(),
	})
	for _, call := range calls {
		r := httptest.NewRequest(http.MethodPost, Path, strings.NewReader(`{"framework_id": {"value": "f"}, `+call+`}`))
		r.Header.Set("Content-Type", endpoint.TypeJSON)
		r.Header.Set(streamHeader, "f")
		go func() {
			if err := e.Handle(httptest.NewRecorder(), r, auth.Anonymous); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
	}
}

const (
	renameCall = `"type": "UPDATE_FRAMEWORK", "update_framework": {"framework_info": {"id": {"value": "f"}, "user": "", "name": "new"}}`
	reviveCall = `"type": "REVIVE"`
	acceptCall = `"type": "ACCEPT", "accept": {"offer_ids": [{"value": "m-O0"}], "operations": [{"type": "LAUNCH", "launch": {"task_infos": [
		{"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": "m-S0"}}]}}]}`
)

// If an ACCEPT follows an UPDATE_FRAMEWORK, its tasks launch with the new description. Policies must see the new one, too.
func TestAcceptIsAuthorizedWithEarlierUpdate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		policies := &slowToRegister{proceed: make(chan struct{})}
		startCalls(t, withOffer(), policies, renameCall, reviveCall, acceptCall)
		close(policies.proceed)
		if synctest.Wait(); policies.name != "new" {
			t.Errorf("the policies saw the framework's name %q, want \"new\"", policies.name)
		}
	})
}

func TestWaitingCallsKeepNoOldDescription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, policies := withOffer(), &slowToRegister{proceed: make(chan struct{})}
		defer close(policies.proceed)
		long := strings.Replace(renameCall, "new", strings.Repeat("x", maxName), 1)
		startCalls(t, m, policies, long)
		policies.proceed <- struct{}{}
		synctest.Wait()
		old := weak.Make(&m.State().Framework("f").Encoded[0])
		startCalls(t, m, policies, renameCall, renameCall, reviveCall, acceptCall)
		policies.proceed <- struct{}{}
		synctest.Wait()
		if runtime.GC(); old.Value() != nil {
			t.Error("the replaced description is still in memory")
		}
	})
}

func TestUpdateHasItsConstraints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := withOffer()
		startCalls(t, m, nil, strings.TrimSuffix(renameCall, "}")+`, "offer_constraints": {"role_constraints": {"*": {"groups": [{"attribute_constraints": [
			{"selector": {"attribute_name": "rack"}, "predicate": {"text_matches": {"regex": "r[12]"}}}]}]}}}}`)
		if got := m.State().Framework("f").Constraints; len(got.GetRoleConstraints()) != 1 {
			t.Errorf("the framework has the constraints %v", got)
		}
	})
}
