package executorapi

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// backlogged is an agent that accepts all calls, but takes an hour to have room.
type backlogged struct {
	Agent

	api *API
}

func (b *backlogged) Post(agent.Event) { b.api.Answer(0, agent.AnswerAccepted) }

func (*backlogged) AwaitRoom(ctx context.Context) error {
	time.Sleep(time.Hour)
	return ctx.Err()
}

// Calls wait for the link as long as it takes, without a seat, and aren't refused.
func TestCallsWithDataWaitForRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, gate := &backlogged{}, admit.New(admit.Defaults())
		a.api = New(a, nil, 0)
		small, large := &executorv1.Call_Update{}, &executorv1.Call_Update{Status: &mesos.TaskStatus{Data: make([]byte, smallUpdate)}}
		for call, waits := range map[*executorv1.Call]time.Duration{
			{Type: executorv1.Call_MESSAGE.Enum()}: time.Hour,
			{Update: small}:                        0,
			{Update: large}:                        time.Hour,
			{Subscribe: &executorv1.Call_Subscribe{UnacknowledgedUpdates: []*executorv1.Call_Update{small}}}:        0,
			{Subscribe: &executorv1.Call_Subscribe{UnacknowledgedUpdates: []*executorv1.Call_Update{small, large}}}: time.Hour,
		} {
			began := time.Now()
			ticket, _ := gate.Admit(t.Context(), admit.Agents, "loud", 0)
			_, err := a.api.ask(ticket.Context(), &caller{principal: "loud"}, agent.ExecutorCall{Call: call})
			if _, seated := ticket.Seated(); time.Since(began) != waits || err != nil || seated != (waits == 0) {
				t.Errorf("%.80v: got %v after %v (seated: %v), want a wait of %v", call, err, time.Since(began), seated, waits)
			}
			ticket.Done()
		}
	})
}

// busy is an agent that always has room, and queues calls without answering them.
type busy struct {
	Agent

	queue chan agent.Event
}

func (b busy) Post(e agent.Event)            { b.queue <- e }
func (busy) AwaitRoom(context.Context) error { return nil }

func TestCallsWithDataDontTakeTheSameRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := busy{queue: make(chan agent.Event, 10)}
		x, message := New(a, nil, 0), &executorv1.Call{Type: executorv1.Call_MESSAGE.Enum()}
		send := func(ctx context.Context, principal string, call *executorv1.Call) {
			go x.ask(ctx, &caller{principal: principal}, agent.ExecutorCall{ID: x.newID(), Call: call}) //nolint:errcheck // only the queue matters
		}
		expect := func(want int, after string) {
			t.Helper()
			if synctest.Wait(); len(a.queue) != want {
				t.Fatalf("after %s, the agent has received %d calls, want %d", after, len(a.queue), want)
			}
		}
		ctx, hangUp := context.WithCancel(t.Context())
		send(ctx, "loud", message)
		expect(1, "the first message")
		hangUp()
		send(t.Context(), "loud", message)
		send(t.Context(), "loud", message)
		expect(1, "two more")
		send(t.Context(), "loud", &executorv1.Call{Update: &executorv1.Call_Update{}})
		send(t.Context(), "other", message)
		expect(3, "a small update and another principal's message")
		x.Answer(1, agent.AnswerAccepted)
		expect(4, "the answer to the first message")
	})
}
