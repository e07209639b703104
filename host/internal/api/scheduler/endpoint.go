package scheduler

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"uuid"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Path is the path of the scheduler API.
const Path = "/api/v1/scheduler"

// streamHeader is the header with the ID of a subscription. It is in the response to SUBSCRIBE and in all other calls.
const streamHeader = "Mesos-Stream-Id"

// Config configures an Endpoint.
type Config struct {
	Master change.Master
	// Changes sends calls to the state machine.
	Changes *change.Sender
	Control *auth.Control
	Logins  *replica.Decoded[user.Logins]
	// Decorate is nil without hooks.
	Decorate Decorator
	// Tracer is nil if tracing is off.
	Tracer *telemetry.Tracer
	// Calls reads the calls of clients.
	Calls     *endpoint.Calls
	Throttles Throttles
	// Gate is for work besides that of a call's own ticket. It may be nil.
	Gate *admit.Gate
	Log  *slog.Logger
}

// Endpoint serves the scheduler API. It is safe for concurrent use.
type Endpoint struct {
	Config
	streams *Streams
	queues  *callQueues
	refused refusals
	// acknowledged counts the single ACKNOWLEDGE calls, and handled is how many of them the state machine is known to have got to.
	acknowledged, handled atomic.Int64
}

// New returns an Endpoint.
func New(c Config) *Endpoint {
	return &Endpoint{Config: c, queues: newCallQueues(), streams: NewStreams()}
}

// Streams returns the open event streams. The state machine's events are sent there.
func (e *Endpoint) Streams() *Streams { return e.streams }

// Counts returns how many calls a framework has made and how many events were sent to it.
func (e *Endpoint) Counts(framework string) Counts { return e.streams.counts.get(framework) }

// AddRefused adds the malformed calls that were refused to Mesos's metrics for invalid calls.
func (e *Endpoint) AddRefused(into map[string]float64) { e.refused.addTo(into) }

// Handle answers a call. Only the leader may serve it.
func (e *Endpoint) Handle(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	// Without the second header, we answer 415, as Mesos does.
	if r.Header.Get("Content-Type") == endpoint.TypeRecordIO && r.Header.Get("Message-Content-Type") != "" {
		return e.acknowledgeSeveral(w, r, who)
	}
	call := &scheduler.Call{}
	done, err := e.Calls.Read(r, who, call)
	if err != nil {
		return err
	}
	if err = e.check(who, call); err == nil {
		err = endpoint.Enter(r.Context(), classOf(call))
	}
	if err != nil {
		done()
		return err
	}
	if call.GetType() == scheduler.Call_SUBSCRIBE {
		return e.subscribe(w, r, who, call.GetSubscribe(), done)
	}
	defer done()
	return e.call(w, r, who, call)
}

// classOf returns a call's class at the gate. A call must enter it before it joins its queue, or it could wait for the seats of calls that
// wait for it.
func classOf(call *scheduler.Call) admit.Class {
	switch call.GetType() {
	case scheduler.Call_ACKNOWLEDGE, scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS:
		return admit.Agents
	case scheduler.Call_SUBSCRIBE:
		return admit.Streams
	default:
		return admit.Changes
	}
}

// check refuses calls that are invalid whatever the master's state. It may change the principal in the call; see disown.
func (e *Endpoint) check(who auth.Principal, call *scheduler.Call) error {
	if err := validate(call); err != nil {
		e.refused.count(call.GetType())
		return err
	}
	if who.Name == "" && !who.IsAnonymous() {
		return endpoint.Errorf(http.StatusForbidden, "The authenticated principal has claims but no value; schedulers need a value")
	}
	disown(who, call)
	return nil
}

// disown replaces the principal that a framework without credentials claims. Many send one although they can't sign in.
func disown(who auth.Principal, call *scheduler.Call) {
	if who.Name != auth.GuestName {
		return
	}
	for _, info := range []*mesos.FrameworkInfo{call.GetSubscribe().GetFrameworkInfo(), call.GetUpdateFramework().GetFrameworkInfo()} {
		if info != nil {
			info.Principal = &who.Name
		}
	}
}

// subscribe serves a subscription until it ends. It calls done once the call has failed, or the master has answered it. The call keeps its
// seats until then, even if the client hangs up. Otherwise, a tenant could fill the master's queue with heavy calls.
func (e *Endpoint) subscribe(w http.ResponseWriter, r *http.Request, who auth.Principal, call *scheduler.Call_Subscribe,
	done func(),
) error {
	info := call.GetFrameworkInfo()
	media, err := endpoint.AcceptMedia(r)
	if err == nil {
		err = e.checkSubscriber(r, who, info)
	}
	if err != nil {
		done()
		return err
	}
	id := master.StreamID(uuid.New().String())
	events := stream.Open(r.Context())
	sub := e.streams.begin(id, events, &reconciler{endpoint: e, ctx: r.Context(), events: events, who: who})
	err = e.sendSubscribe(r, who, call, id, sub.answered)
	if done(); err != nil {
		e.streams.end(id)
		return err
	}
	e.forgetCounts()
	w.Header().Set(streamHeader, string(id))
	e.offerSeveral(w, info.GetPrincipal())
	err = events.Serve(r.Context(), w, media)
	framework := e.streams.end(id)
	if err == nil {
		return nil
	}
	e.Log.Debug("event stream ended", "framework", framework, "stream", id, "error", err)
	if framework != "" {
		e.closed(framework, id)
	}
	// The header has been sent, so all that we can do is break the connection.
	panic(http.ErrAbortHandler)
}

// checkSubscriber refuses a SUBSCRIBE that can't have a stream. It fills in the framework's principal.
func (e *Endpoint) checkSubscriber(r *http.Request, who auth.Principal, info *mesos.FrameworkInfo) error {
	if len(r.Header.Values(streamHeader)) > 0 {
		return endpoint.BadRequest("Subscribe calls should not include the '%s' header", streamHeader)
	}
	err := bindPrincipal(who, info)
	if err != nil {
		refuse(r, scheduler.Call_SUBSCRIBE, subscriber(info), "the framework names another principal, "+auth.ID(info.GetPrincipal()))
	}
	return err
}

// refuse gets a call an audit record. Mesos answers some refusals with 400, which otherwise leaves none.
func refuse(r *http.Request, call scheduler.Call_Type, object, reason string) {
	audit.NameAction(r.Context(), call.String())
	audit.NameObject(r.Context(), object)
	audit.Refuse(r.Context(), reason)
}

// forgetCounts removes the counts of frameworks that are gone. New frameworks come only with SUBSCRIBE, so it is enough
// to do this then, and only sometimes: it visits all frameworks.
func (e *Endpoint) forgetCounts() {
	if state := e.Master.State(); state != nil && e.streams.counts.due() {
		e.streams.counts.keep(func(id string) bool { return state.Framework(id) != nil })
	}
}

// bindPrincipal makes sure that a framework's principal is the authenticated one.
func bindPrincipal(who auth.Principal, info *mesos.FrameworkInfo) error {
	switch {
	case who.Name == "":
	case info.GetPrincipal() == "":
		info.Principal = &who.Name
	case info.GetPrincipal() != who.Name:
		return endpoint.BadRequest("Authenticated principal '%s' does not match principal '%s' set in `FrameworkInfo`",
			who.Name, info.GetPrincipal())
	}
	return nil
}

// sendSubscribe passes a SUBSCRIBE to the state machine, and waits until answered is closed.
func (e *Endpoint) sendSubscribe(r *http.Request, who auth.Principal, sub *scheduler.Call_Subscribe, id master.StreamID, answered <-chan struct{}) error {
	info := sub.GetFrameworkInfo()
	queued := e.queues.join(who.Name, info.GetId().GetValue(), scheduler.Call_SUBSCRIBE)
	defer queued.done()
	if err := e.Throttles.wait(r.Context(), info.GetPrincipal(), scheduler.Call_SUBSCRIBE); err != nil {
		return err
	}
	event := master.Subscribe{Stream: id, Info: info, AskedUser: info.GetUser(), Suppressed: sub.GetSuppressedRoles(), Principal: who.Name}
	return e.Changes.Send(r.Context(), change.Change{
		Who: who, Address: r.RemoteAddr, Name: scheduler.Call_SUBSCRIBE.String(), Object: subscriber(info),
		Authorize: func(ctx context.Context) (d change.Decision, err error) {
			if event.Denied, d.Revision, err = e.maySubscribe(ctx, who, info); event.Denied != "" {
				d.Denied = []string{event.Denied}
			} else if err == nil {
				event.Constraints, err = e.compile(ctx, who, sub.GetOfferConstraints())
			}
			return d, err
		},
		Offers: true, Wait: queued.wait, Unanswered: true, Handled: func() { queued.done(); <-answered },
		Event: func(master.ReplyID) master.Event { return event },
	})
}

// compile compiles offer constraints. That keeps a CPU busy, so it needs a seat among the reads.
func (e *Endpoint) compile(ctx context.Context, who auth.Principal, in *scheduler.OfferConstraints) (out master.Constraints, err error) {
	if in == nil {
		return out, nil
	}
	seat, err := e.Gate.Await(ctx, admit.Reads, who.Name, 0)
	if err != nil {
		return out, err
	}
	defer seat.Done()
	return master.CompileConstraints(in), nil
}

func (e *Endpoint) call(w http.ResponseWriter, r *http.Request, who auth.Principal, call *scheduler.Call) error {
	state, err := e.Changes.State()
	if err != nil {
		return err
	}
	framework := state.Framework(call.GetFrameworkId().GetValue())
	id, err := subscribed(r, who, framework, call)
	if err != nil {
		return err
	}
	if call.GetType() == scheduler.Call_UNKNOWN {
		return endpoint.Errorf(http.StatusNotImplemented, "Calls of type UNKNOWN are not implemented")
	}
	e.streams.counts.call(framework.ID, call)
	c := caller{who, framework.ID, framework.Principal}
	switch {
	case call.GetType() == scheduler.Call_ACKNOWLEDGE && r.Header.Get(telemetry.TraceHeader) == "":
		err = e.acknowledge(r, c, id, call)
	case call.GetType() == scheduler.Call_RECONCILE && isLarge(state, c.framework, call.GetReconcile()):
		err = e.reconcile(r, c, id, call.GetReconcile())
	default:
		err = e.sendTraced(r, c, id, call)
	}
	e.streams.counts.processed(c.framework, 1)
	if call.GetType() == scheduler.Call_UPDATE_FRAMEWORK {
		if err == nil {
			endpoint.Empty(w, http.StatusOK)
		}
		return err
	}
	return accepted(w, err)
}

// accepted answers a call that was sent with the given result. As in Mesos, it's accepted even if the framework has been removed or
// has subscribed again in the meantime.
func accepted(w http.ResponseWriter, err error) error {
	if answer := (*endpoint.Error)(nil); errors.As(err, &answer) && answer.Status != http.StatusServiceUnavailable {
		err = nil
	}
	if err == nil {
		endpoint.Empty(w, http.StatusAccepted)
	}
	return err
}

// send passes a call to the state machine and waits for the reply. The framework's next call waits until this one is queued,
// or after an UPDATE_FRAMEWORK, until the reply. Once a call has passed the rate limit, it takes effect even if the client disconnects.
func (e *Endpoint) send(r *http.Request, c caller, id master.StreamID, call *scheduler.Call) error {
	queued := e.queues.join(c.who.Name, c.framework, call.GetType())
	defer queued.done()
	if err := e.Throttles.wait(r.Context(), c.principal, call.GetType()); err != nil {
		return err
	}
	if call.GetType() == scheduler.Call_ACCEPT { // policies must see the description that the tasks are launched with
		queued.awaitUpdates()
	}
	kind := typeOf(call)
	event := master.Call{Framework: c.framework, Stream: id, Call: call, Principal: c.who.Name}
	if call.GetAccept() != nil && len(c.who.Groups)+len(c.who.Claims) > 0 {
		event.Caller, _ = json.Marshal(auth.Principal{Groups: c.who.Groups, Claims: c.who.Claims}) // only strings
	}
	sent := change.Change{
		Who: c.who, Address: r.RemoteAddr, Name: call.GetType().String(), Offers: kind.offers, Wait: queued.wait,
		Authorize: func(ctx context.Context) (d change.Decision, err error) {
			if kind.authorize != nil {
				d.Revision, err = kind.authorize(e, ctx, c, &event)
			}
			for _, part := range event.Denied {
				d.Denied = append(d.Denied, part.Reason)
			}
			if err == nil && d.Denied == nil && call.GetType() == scheduler.Call_UPDATE_FRAMEWORK {
				event.Constraints, err = e.compile(ctx, c.who, call.GetUpdateFramework().GetOfferConstraints())
			}
			return d, err
		},
		Event: func(reply master.ReplyID) master.Event {
			event.Reply = reply
			return event
		},
	}
	if call.GetType() != scheduler.Call_UPDATE_FRAMEWORK { // the state machine keeps their order, and can handle many in one round
		sent.Queued = queued.done
	}
	if kind.object != nil {
		sent.Object = kind.object(call)
	}
	return e.Changes.Send(context.WithoutCancel(r.Context()), sent)
}

// subscribed checks that a call belongs to the framework's current subscription, and returns its stream.
func subscribed(r *http.Request, who auth.Principal, f *master.Framework, call *scheduler.Call) (master.StreamID, error) {
	foreign := f != nil && who.Name != "" && who.Name != f.Principal
	if foreign {
		refuse(r, call.GetType(), "framework "+auth.ID(f.ID), "the framework belongs to another principal")
	}
	if f == nil || foreign { // don't tell strangers that it exists
		return "", endpoint.BadRequest("Framework cannot be found")
	}
	if !f.Connected {
		audit.Dismiss(r.Context()) // that's no matter of rights, and usual after a failover
		return "", endpoint.Errorf(http.StatusForbidden, "Framework is not subscribed")
	}
	given := r.Header.Values(streamHeader)
	if len(given) == 0 {
		return "", endpoint.BadRequest("All non-subscribe calls should include the '%s' header", streamHeader)
	}
	if master.StreamID(given[0]) != f.Stream {
		return "", endpoint.BadRequest("The stream ID '%.128s' included in this request didn't match the stream ID "+
			"currently associated with framework ID %s", given[0], call.GetFrameworkId().GetValue())
	}
	return f.Stream, nil
}

// closed tells the state machine that a stream has ended.
func (e *Endpoint) closed(framework string, id master.StreamID) {
	// The request's context may be done by now, but the state machine needs the event anyway.
	err := e.Master.Enqueue(context.Background(), master.StreamClosed{Framework: framework, Stream: id})
	if err != nil { // the state machine has stopped, and all streams with it
		e.Log.Debug("state machine stopped before it learned of a closed stream", "framework", framework, "error", err)
	}
}
