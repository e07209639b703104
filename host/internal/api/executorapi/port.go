package executorapi

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

func (x *API) newID() agent.CallID {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last++
	return x.last
}

// ask passes an executor's call to the agent and waits for the answer.
func (x *API) ask(ctx context.Context, from *caller, call agent.ExecutorCall) (agent.Answer, error) {
	leave, err := x.awaitRoom(ctx, from.principal, call.Call)
	if err != nil {
		return 0, err
	}
	answer := make(chan agent.Answer, 1)
	x.mu.Lock()
	x.answers[call.ID] = func(a agent.Answer) {
		leave() // only now, even if the executor has hung up
		answer <- a
	}
	x.mu.Unlock()
	x.agent.Post(call)
	select {
	case a := <-answer:
		return a, nil
	case <-ctx.Done():
		return 0, interrupted()
	}
}

func interrupted() error { return endpoint.Unavailable(time.Second, "The agent is busy or stopping") }

// open adds an event stream until leave is called.
func (x *API) open(ctx context.Context, id agent.CallID) (s *stream.Stream, leave func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.streams[id] = stream.Open(ctx)
	return x.streams[id], func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.streams, id)
	}
}

func (x *API) stream(id agent.CallID) *stream.Stream {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.streams[id]
}

// Answer passes the agent's answer to the call that waits for it. Like Send and Close, it never blocks.
func (x *API) Answer(id agent.CallID, answer agent.Answer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if waiting := x.answers[id]; waiting != nil {
		delete(x.answers, id)
		waiting(answer)
	}
}

// Send queues an event. An executor that reads too slowly first loses messages, and then its stream.
func (x *API) Send(id agent.CallID, e *executorv1.Event) {
	switch s := x.stream(id); {
	case s == nil:
	case e.GetMessage() != nil:
		s.SendLosable(e)
	default:
		s.Send(e)
	}
}

// Close ends a stream after the events that were sent to it.
func (x *API) Close(id agent.CallID) {
	if s := x.stream(id); s != nil {
		s.Close()
	}
}
