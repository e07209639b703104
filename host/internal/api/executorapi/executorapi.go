// Package executorapi serves Mesos's executor API, with which custom executors get their tasks from the agent and report what
// becomes of them. It checks calls and passes them to the agent's state machine, which decides about them.
//
// It imports host/internal/agent for the state and the events, host/internal/api/endpoint and host/internal/api/stream.
package executorapi

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

const (
	path  = "/api/v1/executor"
	realm = "mesos-agent-executor"
	// patience is how long a call waits for the agent to recover, and how long an update waits for acknowledgements. poll is the delay before
	// an update's first retry.
	patience, poll = 5 * time.Second, 10 * time.Millisecond
)

// Agent is the agent's state machine.
type Agent interface {
	// State returns the published state. It is nil until the agent has recovered.
	State() *agent.State
	// Recovered returns a channel that is closed once there is a state.
	Recovered() <-chan struct{}
	// Post queues an event. It may be called once there is a state.
	Post(agent.Event)
	// AwaitRoom waits while too much data is waiting for the master. It returns an error if ctx ends first. It may be
	// called once there is a state.
	AwaitRoom(ctx context.Context) error
}

// API is the executor API of an agent. It is safe for concurrent use.
type API struct {
	agent             Agent
	calls             *endpoint.Calls
	sending           turn.Lines // by principal; see awaitRoom
	heartbeatInterval time.Duration

	mu      sync.Mutex
	last    agent.CallID
	answers map[agent.CallID]func(agent.Answer)
	streams map[agent.CallID]*stream.Stream
}

// New returns the executor API of an agent. It shares calls with the agent's other APIs.
func New(a Agent, calls *endpoint.Calls, heartbeatInterval time.Duration) *API {
	return &API{
		agent: a, calls: calls, heartbeatInterval: heartbeatInterval,
		answers: map[agent.CallID]func(agent.Answer){}, streams: map[agent.CallID]*stream.Stream{},
	}
}

// Route returns the API's route. The credentials of users don't count there. A token is checked even if none is required.
func (x *API) Route(requireToken func() bool) endpoint.Route {
	return endpoint.Route{
		Path: path, Methods: []string{http.MethodPost}, Realm: realm, Class: endpoint.In(admit.Agents), Handler: x.serve,
		Also: func(r *http.Request) (auth.Principal, error) { return x.authenticate(r, requireToken) },
	}
}

// Handler returns a handler with only this API, which always requires a token.
func (x *API) Handler(gate *admit.Gate) http.Handler {
	mux := endpoint.NewMux(auth.NoAuthentication{}, "slave(1)")
	mux.Gate = gate
	mux.Handle(x.Route(func() bool { return true }))
	return mux
}

func (x *API) serve(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	call := &executorv1.Call{}
	done, err := x.calls.Read(r, who, call)
	if err != nil {
		return err
	}
	defer done()
	if err := validate(call); err != nil {
		return err
	}
	if call.GetType() == executorv1.Call_SUBSCRIBE {
		return x.subscribe(w, r, who, call, done)
	}
	if call.GetType() != executorv1.Call_HEARTBEAT {
		if err := x.forward(r.Context(), who, call); err != nil {
			return err
		}
	}
	endpoint.Empty(w, http.StatusAccepted)
	return nil
}

// caller identifies the executor of a waiting call. An agent.Executor would keep all of its tasks in memory, even after they've ended.
type caller struct{ principal, container string }

// find returns the executor that a call is from, and its framework.
func (x *API) find(who auth.Principal, call *executorv1.Call) (*agent.Executor, *agent.Framework, error) {
	var e *agent.Executor
	f := x.agent.State().Framework(call.GetFrameworkId().GetValue())
	if f != nil {
		e = f.Executor(call.GetExecutorId().GetValue())
	}
	switch own := who.Claims[claimContainer]; {
	case own != "" && (e == nil || e.Container != own): // first, so that it learns nothing about others
		return nil, nil, endpoint.Errorf(http.StatusForbidden, "The token belongs to another executor")
	case f == nil:
		return nil, nil, endpoint.BadRequest("Framework cannot be found")
	case e == nil:
		return nil, nil, refusal(agent.AnswerUnknown)
	}
	return e, f, nil
}

// forward passes an UPDATE or a MESSAGE to the agent. An executor that is faster than its framework has to wait.
func (x *API) forward(ctx context.Context, who auth.Principal, call *executorv1.Call) error {
	found, _, err := x.find(who, call)
	if err != nil {
		return err
	}
	e := &caller{found.Principal, found.Container}
	for wait, until := poll, time.Now().Add(patience); ; wait *= 2 {
		answer, err := x.ask(ctx, e, agent.ExecutorCall{ID: x.newID(), Container: e.container, Call: call})
		if err != nil {
			return err
		}
		if answer != agent.AnswerFull || time.Now().After(until) {
			return refusal(answer)
		}
		if admit.From(ctx).Pause(); backoff.Sleep(ctx, wait) != nil || endpoint.Enter(ctx, admit.Agents) != nil {
			return refusal(answer)
		}
	}
}

func refusal(a agent.Answer) error {
	switch a {
	case agent.AnswerUnknown:
		return endpoint.BadRequest("Executor cannot be found")
	case agent.AnswerUnsubscribed:
		return endpoint.Errorf(http.StatusForbidden, "Executor is not subscribed")
	case agent.AnswerForeign:
		return endpoint.Errorf(http.StatusForbidden, "The task was not given to this executor")
	case agent.AnswerFull:
		return endpoint.Unavailable(time.Second, "Too many status updates wait for the framework's acknowledgement; send this one again later")
	default:
		return nil
	}
}

// subscribe serves an event stream. It calls done when it no longer needs the call.
func (x *API) subscribe(w http.ResponseWriter, r *http.Request, who auth.Principal, call *executorv1.Call, done func()) error {
	media, err := endpoint.AcceptMedia(r)
	if err != nil {
		return err
	}
	found, f, err := x.find(who, call)
	if err != nil {
		return err
	}
	e := &caller{found.Principal, found.Container}
	if err := endpoint.Enter(r.Context(), subscriptionClass(found, f)); err != nil {
		return err
	}
	id := x.newID()
	s, leave := x.open(r.Context(), id)
	defer leave()
	defer x.agent.Post(agent.ExecutorGone{Stream: id, Container: e.container})
	answer, err := x.ask(r.Context(), e, agent.ExecutorCall{ID: id, Container: e.container, Call: call})
	if err != nil && r.Context().Err() == nil { // the agent wasn't asked
		return err
	}
	if err == nil && answer != agent.AnswerAccepted {
		return refusal(answer)
	}
	done()
	x.serveEvents(r.Context(), w, s, media) // also if the executor has left, to give back the stream's memory
	return nil
}

// subscriptionClass returns the class of an executor's SUBSCRIBE. The call may be tiny, but the agent decodes the executor's and the framework's
// descriptions and sends them back, and may repeat a KILL for each task. If that's much work, it's a read, of which only a few run at a time.
func subscriptionClass(e *agent.Executor, f *agent.Framework) admit.Class {
	const taskCost, quick = 256, 16 << 10 // in bytes of descriptions
	if len(e.Info)+len(f.Info)+taskCost*(len(e.Queued)+len(e.Tasks)+len(e.Terminated)) > quick {
		return admit.Reads
	}
	return admit.Agents
}

// serveEvents writes a stream's events, and heartbeats, until either side ends it.
func (x *API) serveEvents(ctx context.Context, w http.ResponseWriter, s *stream.Stream, media endpoint.Media) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		for backoff.Sleep(ctx, x.heartbeatInterval) == nil {
			s.SendLosable(&executorv1.Event{Type: executorv1.Event_HEARTBEAT.Enum()})
		}
	}()
	_ = s.Serve(ctx, w, media) // the agent hears of the end, whatever the reason
}
