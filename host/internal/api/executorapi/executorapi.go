// Package executorapi serves Mesos's executor API, with which custom executors get their tasks from the agent and report what
// becomes of them. It checks calls and passes them to the agent's state machine, which decides about them.
//
// It imports host/internal/agent for the state and the events, host/internal/api/endpoint and host/internal/api/stream.
package executorapi

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

const (
	path  = "/api/v1/executor"
	realm = "mesos-agent-executor"
	// patience is how long a call waits for the agent to recover, and how long an update waits for room. poll is the delay before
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
	// AwaitRoom waits while too much of a principal's data is waiting for the master. It returns an error if ctx ends first. It may be
	// called once there is a state.
	AwaitRoom(ctx context.Context, principal string) error
}

// API is the executor API of an agent. It is safe for concurrent use.
type API struct {
	agent             Agent
	calls             *endpoint.Calls
	asking            *endpoint.Allowance
	sending           turn.Lines // see awaitRoom
	sent              *auth.Meter
	heartbeatInterval time.Duration

	mu      sync.Mutex
	last    agent.CallID
	answers map[agent.CallID]func(agent.Answer)
	streams map[agent.CallID]*stream.Stream
	pools   map[string]*stream.Pool // by principal
}

// New returns the executor API of an agent. It shares calls with the agent's other APIs.
func New(a Agent, calls *endpoint.Calls, heartbeatInterval time.Duration) *API {
	return &API{
		agent: a, calls: calls, asking: endpoint.NewAllowance(maxAsking), sent: auth.NewMeter(sendRate, sendBurst), heartbeatInterval: heartbeatInterval,
		answers: map[agent.CallID]func(agent.Answer){}, streams: map[agent.CallID]*stream.Stream{}, pools: map[string]*stream.Pool{},
	}
}

// Handler returns a handler with only this API. The executors of one principal can have openRequests together. A token is checked
// even if none is required.
func (x *API) Handler(requireToken func() bool, openRequests int, budget *endpoint.Budget) http.Handler {
	mux := endpoint.NewMux(tokens{x, requireToken}, "slave(1)")
	mux.LimitOpen(openRequests, budget)
	mux.PayWithout(ofExecutors)
	mux.Handle(endpoint.Route{Path: path, Methods: []string{http.MethodPost}, Realm: realm, Handler: x.serve})
	return mux
}

// Route returns Handler as a route of the agent's API. It has no realm there, because the credentials of users don't count.
func (x *API) Route(requireToken func() bool, openRequests int, budget *endpoint.Budget) endpoint.Route {
	h := x.Handler(requireToken, openRequests, budget)
	return endpoint.Route{Path: path, Handler: func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
		h.ServeHTTP(w, r)
		return nil
	}}
}

func (x *API) serve(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if who.Claims[claimRecovering] != "" {
		return endpoint.Unavailable(time.Second, "Agent has not finished recovery")
	}
	call, principal := &executorv1.Call{}, strings.TrimSuffix(who.Name, ofExecutors)
	size, done, err := x.calls.ReadSized(r, auth.Principal{Name: principal}, call)
	if err != nil {
		return err
	}
	defer done()
	if err := validate(call); err != nil {
		return err
	}
	if call.GetType() == executorv1.Call_SUBSCRIBE {
		return x.subscribe(w, r, who, call, int(size), done)
	}
	if err := x.awaitRate(r.Context(), principal, proto.Size(call)); err != nil {
		return err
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
		if answer != agent.AnswerFull || time.Now().After(until) || backoff.Sleep(ctx, wait) != nil {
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

// subscribe serves an event stream. size is the decoded size of the call. It calls done when it no longer needs the call.
func (x *API) subscribe(w http.ResponseWriter, r *http.Request, who auth.Principal, call *executorv1.Call, size int, done func()) error {
	media, err := endpoint.AcceptMedia(r)
	if err != nil {
		return err
	}
	found, f, err := x.find(who, call)
	if err != nil {
		return err
	}
	e := &caller{found.Principal, found.Container}
	if err := x.awaitSubscription(r.Context(), found, f, size); err != nil {
		return err
	}
	id := x.newID()
	s, leave := x.open(id, e.principal)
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
