// Package framework is for writing schedulers. You decide what runs where. It subscribes, follows the leader, acknowledges
// updates, repeats calls, and asks the master about whatever a broken connection may have lost.
//
//	f := framework.New(masters, framework.Config{Info: framework.Info("hello")})
//	launched := false
//	err := f.Run(ctx, framework.Handlers{
//		Offer: func(o *framework.Offer) {
//			launched = launched || o.Launch(framework.Task("hello", "echo hello", 0.1, 32))
//		},
//		Update: func(s *mesos.TaskStatus) {
//			if framework.IsTerminal(s.GetState()) {
//				f.Teardown()
//			}
//		},
//	})
//
// Every launch leads to an update, even if the call was lost. Other updates can come twice, but a task's end comes once, as long
// as you don't reuse task IDs.
//
// The package uses only Mesos's v1 scheduler API. It imports sdk/leader and nothing of the plugin contracts.
package framework

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Config describes a framework.
type Config struct {
	// Info is sent as it is; see [Info]. If it has an ID, the framework resumes with its tasks.
	Info *mesos.FrameworkInfo
	// Suppressed are the roles that get no offers until Revive.
	Suppressed []string
	// Constraints limit which agents are offered.
	Constraints *scheduler.OfferConstraints
	// ExplicitAcknowledgements means that you call Acknowledge and AcknowledgeOperation, for example once an update is stored.
	// Until then, it's repeated. By default, an update is acknowledged when its handler returns.
	ExplicitAcknowledgements bool
	// ExplicitReconciliation means that you keep track of tasks and operations. The framework then doesn't ask about them,
	// doesn't repeat kills, and passes on every update.
	ExplicitReconciliation bool
	// Log gets the problems that have no handler. The default is slog's.
	Log *slog.Logger
}

// Handlers are called one at a time, on the goroutine of Run. Each may be nil.
//
// If the handlers fall behind by 16 MiB of executors' messages and large status updates, further ones are dropped. Agents repeat those updates.
// If an offer is rescinded while it waits for a handler, the handlers get neither the offer nor the RESCIND.
type Handlers struct {
	// Subscribed is called for each subscription. Earlier offers are no longer valid then.
	Subscribed func(*scheduler.Event_Subscribed)
	// Disconnected is called once when the master is lost, or can't be reached at the start. Run keeps trying.
	Disconnected func(error)
	// Offer is called for each offer. What it doesn't use is declined when it returns. To keep offers for later, take them from
	// Event instead.
	Offer func(*Offer)
	// Update is called for each status update of a task.
	Update func(*mesos.TaskStatus)
	// Operation is called for each status update of an operation that has an ID.
	Operation func(*mesos.OperationStatus)
	// Event gets the events that have no other handler, except for HEARTBEAT and ERROR.
	Event func(*scheduler.Event)
	// Rejected is called for a call that the master didn't take, and that isn't repeated. The tasks and operations of such an
	// ACCEPT also get an update, and its offers are declined.
	Rejected func(*scheduler.Call, error)
}

// Framework is a scheduler's connection to a cluster. It's safe for concurrent use.
//
// Its calls don't block. They wait until there is a subscription, and are sent in order; there are two exceptions:
// acknowledgements can overtake other calls, and launches on different agents can overtake each other. Don't change a message
// after you have passed it to a call.
type Framework struct {
	masters  *leader.Client
	config   Config
	handlers Handlers
	tracker  *tracker // nil with ExplicitReconciliation
	calls    *queue[*scheduler.Call]
	acks     *queue[*scheduler.Call]
	inbox    *queue[func()] // what Run's goroutine has to do
	unread   Backlog
	offers   UnhandledOffers

	mu        sync.Mutex
	subscribe *scheduler.Call_Subscribe // for the next subscription
	request   []*mesos.Request          // the master forgets it when a subscription ends
}

// New returns a framework without connecting.
func New(masters *leader.Client, c Config) *Framework {
	c.Log = cmp.Or(c.Log, slog.Default())
	f := &Framework{
		masters: masters, config: c, calls: newQueue[*scheduler.Call](), acks: newQueue[*scheduler.Call](), inbox: newQueue[func()](),
		subscribe: proto.CloneOf(&scheduler.Call_Subscribe{FrameworkInfo: c.Info, SuppressedRoles: c.Suppressed, OfferConstraints: c.Constraints}),
	}
	if !c.ExplicitReconciliation {
		f.tracker = newTracker(f.calls)
	}
	return f
}

// ID returns the framework's ID. It's empty until a new framework has subscribed.
func (f *Framework) ID() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.subscribe.GetFrameworkInfo().GetId().GetValue()
}

var errTornDown = errors.New("the framework was torn down")

// Run subscribes and handles events. It subscribes again whenever the master is lost. Call it once.
//
// It returns nil after Teardown, and a *RefusedError if the master ends the framework or another scheduler takes it over. It
// also returns if the first subscription fails for a reason that won't go away, such as wrong credentials.
//
// When ctx ends, Run sends the calls that are waiting and returns ctx's cause. The tasks keep running for the failover timeout.
func (f *Framework) Run(ctx context.Context, h Handlers) error {
	f.handlers = h
	pause := backoff.Backoff{First: 50 * time.Millisecond, Last: time.Second}
	for first, ever := true, false; ; first = false {
		subscribed, err := f.connect(ctx)
		_, refused := errors.AsType[*RefusedError](err)
		switch ever = ever || subscribed; {
		case errors.Is(err, errTornDown), refused && ever && f.tearingDown(): // the answer to TEARDOWN can get lost
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case refused, !ever && !isTemporary(err):
			return err
		case subscribed || first:
			pause.Reset()
			f.disconnected(err)
		}
		if pause.Wait(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// connect makes one subscription and serves it until it ends.
func (f *Framework) connect(ctx context.Context) (subscribed bool, _ error) {
	// The stream outlives ctx: the last calls need it.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	defer running.Wait()
	defer end(nil)
	keep := context.AfterFunc(ctx, func() { end(nil) })
	s, err := Subscribe(life, f.masters, f.subscribe)
	if keep(); err != nil {
		return false, err
	}
	f.mu.Lock()
	resumed := f.subscribe.FrameworkInfo.GetId().GetValue() != ""
	f.subscribe.FrameworkInfo.Id = s.Subscribed.GetFrameworkId()
	if len(f.request) > 0 {
		f.sendRequest()
	}
	f.mu.Unlock()
	if f.tracker != nil {
		running.Go(func() { f.tracker.run(life, resumed) })
	}
	f.inbox.push(func() { f.handle(&scheduler.Event{Type: scheduler.Event_SUBSCRIBED.Enum(), Subscribed: s.Subscribed}) })
	running.Go(func() { end(f.receive(life, s)) })
	running.Go(func() { end(f.sendCalls(life, s)) })
	running.Go(func() { f.sendAcknowledgements(life, s) })
	f.dispatch(ctx, life)
	flush(life, f.calls, f.acks)
	return true, context.Cause(life)
}

// receive reads events until the stream ends. It doesn't wait for handlers, because masters hang up on slow readers.
func (f *Framework) receive(ctx context.Context, s *Subscription) error {
	defer s.Close()
	for {
		e, err := s.Next()
		if err != nil && s.leaving.Load() {
			_ = backoff.Sleep(ctx, flushTime) // the master closes the stream before it answers TEARDOWN
		}
		if err != nil {
			return err
		}
		f.enqueue(e)
	}
}

// enqueue passes an event on to Run's goroutine.
func (f *Framework) enqueue(e *scheduler.Event) {
	if e.GetType() == scheduler.Event_HEARTBEAT || !f.offers.Admit(e) {
		return
	}
	if done, ok := f.unread.Admit(e); ok {
		f.inbox.push(func() {
			if f.offers.Take(e) {
				f.handle(e)
			}
			done()
		})
	}
}

// dispatch calls handlers until ctx ends, or the subscription has ended and all its events are handled.
func (f *Framework) dispatch(ctx, life context.Context) {
	either, cancel := context.WithCancel(life)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	for {
		waiting := f.inbox.wait(either)
		if len(waiting) == 0 || ctx.Err() != nil {
			return
		}
		waiting[0]()
		f.inbox.drop(1)
	}
}

func (f *Framework) handle(e *scheduler.Event) {
	h, status, operation := f.handlers, e.GetUpdate().GetStatus(), e.GetUpdateOperationStatus().GetStatus()
	if status != nil && f.tracker != nil && f.tracker.foreign(status) {
		return
	}
	news := f.tracker == nil || f.tracker.received(e)
	switch {
	case !news && (!f.config.ExplicitAcknowledgements || len(status.GetUuid())+len(operation.GetUuid().GetValue()) == 0):
	case e.Subscribed != nil && h.Subscribed != nil:
		h.Subscribed(e.Subscribed)
	case e.Offers != nil && (h.Offer != nil || h.Event == nil):
		f.answer(e.Offers.GetOffers())
	case status != nil && h.Update != nil:
		h.Update(status)
	case operation != nil && h.Operation != nil:
		h.Operation(operation)
	case h.Event != nil:
		h.Event(e)
	}
	if !f.config.ExplicitAcknowledgements {
		f.Acknowledge(status)
		f.AcknowledgeOperation(operation)
	}
}

func (f *Framework) disconnected(err error) {
	if f.handlers.Disconnected == nil {
		f.config.Log.Warn("not connected to a master; trying again", "error", err)
		return
	}
	f.handlers.Disconnected(err)
}
