package hook

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// stuckHook is an outbox whose hook answers at once for the framework "shop", and for others when it's released.
type stuckHook struct {
	Outbox
	release chan struct{}
	calls   atomic.Int32
	data    atomic.Int64 // the bytes of data that waited for the hook
	sent    chan *linkv1.ToMaster
}

func newStuckHook() *stuckHook {
	h := &stuckHook{release: make(chan struct{}), sent: make(chan *linkv1.ToMaster, 1000)}
	h.log = slog.New(slog.DiscardHandler)
	h.decorate = func(ctx context.Context, framework string, s *mesos.TaskStatus) error {
		h.data.Add(int64(len(s.GetData())))
		if framework != "shop" {
			h.calls.Add(1)
			select {
			case <-h.release:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		s.Message = new("changed")
		return nil
	}
	return h
}

func (h *stuckHook) post(msg *linkv1.ToMaster) {
	h.Add(msg, func(msg *linkv1.ToMaster) { h.sent <- msg })
}

// update posts an update of a framework whose principal is its first letter.
func (h *stuckHook) update(framework, executor string, data []byte) {
	status, _ := proto.Marshal(&mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Data: data, Uuid: []byte("uuid"),
	})
	h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{
		FrameworkId: framework, ExecutorId: executor, Principal: []byte(framework[:1]), Status: status,
	}}})
}

// executors returns the executors of the messages that were sent since the last call.
func (h *stuckHook) executors() (all []string) {
	for synctest.Wait(); len(h.sent) > 0; {
		msg := <-h.sent
		all = append(all, msg.GetUpdate().GetExecutorId()+msg.GetExecutorExited().GetExecutorId())
	}
	return all
}

func TestUpdatesDontWaitForThoseOfOtherPrincipals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newStuckHook()
		for i := range 500 {
			h.update(fmt.Sprint("mallory", i%50), "m", nil)
		}
		h.update("shop", "s", nil)
		if sent := h.executors(); !slices.Equal(sent, []string{"s"}) || h.calls.Load() != statusesAtOnce {
			t.Errorf("sent %q while the hook has %d calls", sent, h.calls.Load())
		}
		h.Flush() // the others give up on the hook
		if len(h.sent) != 500 || len(h.last) > 0 {
			t.Errorf("sent %d more updates, and kept %d frameworks", len(h.sent), len(h.last))
		}
	})
}

func TestMessagesKeepTheirOrderBehindHooks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newStuckHook()
		h.update("web", "first", nil)
		h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_ExecutorExited{ExecutorExited: &linkv1.ExecutorExited{FrameworkId: "web", ExecutorId: "exited"}}})
		h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Unregister{Unregister: &linkv1.Unregister{}}})
		h.update("shop", "last", nil)
		if sent := h.executors(); len(sent) > 0 {
			t.Errorf("sent %q too early", sent)
		}
		close(h.release)
		if sent := h.executors(); !slices.Equal(sent, []string{"first", "exited", "", "last"}) {
			t.Errorf("sent %q", sent)
		}
	})
}

// The updates before a registration are for a connection that has ended.
func TestRegistrationDoesntWaitForHooks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newStuckHook()
		h.update("mallory", "m", nil)
		h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{}}})
		h.update("shop", "s", nil)
		if sent := h.executors(); !slices.Equal(sent, []string{"", "s"}) {
			t.Errorf("sent %q, want the registration and the other tenant's update", sent)
		}
		h.Flush()
	})
}

func TestOperationsAndResourcesDontWaitForHooks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newStuckHook()
		h.update("mallory", "m", nil)
		var want []*linkv1.ToMaster
		for range 50 {
			want = append(want,
				&linkv1.ToMaster{Body: &linkv1.ToMaster_OperationUpdate{OperationUpdate: &linkv1.OperationUpdate{}}},
				&linkv1.ToMaster{Body: &linkv1.ToMaster_ResourcesChanged{ResourcesChanged: &linkv1.ResourcesChanged{}}})
		}
		for _, msg := range want {
			h.post(msg)
		}
		h.update("shop", "s", nil)
		h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Unregister{Unregister: &linkv1.Unregister{}}})
		synctest.Wait()
		for i, msg := range want {
			if len(h.sent) == 0 || <-h.sent != msg {
				t.Errorf("message %d is late or out of order", i)
				break
			}
		}
		if sent := h.executors(); !slices.Equal(sent, []string{"s"}) {
			t.Errorf("sent %q after the operations", sent)
		}
		close(h.release)
		if sent := h.executors(); !slices.Equal(sent, []string{"m", ""}) {
			t.Errorf("sent %q after the hook answered", sent)
		}
	})
}

func TestFrameworkIDDoesntTakeTheTurnsOfAPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newStuckHook()
		status, _ := proto.Marshal(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_DROPPED.Enum()})
		for range statusesAtOnce { // the updates of dropped tasks have no principal
			h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: "s", Status: status}}})
		}
		synctest.Wait()
		for _, principal := range []string{"s", ":s", "framework s"} { // the name in a token can contain any character
			u := &linkv1.StatusUpdate{FrameworkId: "shop", ExecutorId: "s", Principal: []byte(principal), Status: status}
			h.post(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: u}})
			if sent := h.executors(); !slices.Equal(sent, []string{"s"}) {
				t.Errorf("principal %q: sent %q", principal, sent)
			}
		}
		h.Flush()
	})
}

func TestDataDoesntWaitForHooks(t *testing.T) {
	t.Parallel()
	h, s := newStuckHook(), &mesos.TaskStatus{}
	h.update("shop", "s", []byte("the data"))
	err := proto.Unmarshal((<-h.sent).GetUpdate().GetStatus(), s)
	if err != nil || string(s.GetData()) != "the data" || s.GetMessage() != "changed" || string(s.GetUuid()) != "uuid" {
		t.Errorf("sent %v: %v", s, err)
	}
	if n := h.data.Load(); n > 0 {
		t.Errorf("%d bytes of data were copied for the hook", n)
	}
}
