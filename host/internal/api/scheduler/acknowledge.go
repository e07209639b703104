package scheduler

import (
	"context"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const (
	// acknowledgementsHeader is in the response to SUBSCRIBE. It says how many ACKNOWLEDGE calls one request may have. Mesos takes
	// one, and the request costs many times more than the call.
	acknowledgementsHeader = "Mezzo-Max-Acknowledgements"
	maxAcknowledgements    = 250
)

// maxUnhandled is how many acknowledgements can be accepted before the state machine has got to them.
const maxUnhandled = 500

// acknowledge is like send, but returns as soon as the call is queued: nothing about its result is in the response, and an agent repeats an
// update whose acknowledgement gets lost. Once in a while it waits for the reply, so that acknowledgements can't fill the loop's queue.
func (e *Endpoint) acknowledge(r *http.Request, c caller, stream master.StreamID, call *scheduler.Call) error {
	queued := e.queues.join(c.who.Name, c.framework, scheduler.Call_ACKNOWLEDGE)
	defer queued.done()
	if err := e.Throttles.wait(r.Context(), c.principal, scheduler.Call_ACKNOWLEDGE); err != nil {
		return err
	}
	*call = scheduler.Call{Type: call.Type, Acknowledge: call.GetAcknowledge()} // it outlives its ticket, and other fields can be large
	number := e.acknowledged.Add(1)
	early := number-e.handled.Load() <= maxUnhandled
	framework, principal := c.framework, c.who.Name // so that Event doesn't move c to the heap
	err := e.Changes.Send(context.WithoutCancel(r.Context()), change.Change{
		Wait: queued.wait, Queued: queued.done, Unanswered: early,
		Event: func(reply master.ReplyID) master.Event {
			return master.Call{Framework: framework, Stream: stream, Call: call, Principal: principal, Reply: reply}
		},
	})
	if !early {
		e.handled.Store(number)
	}
	return err
}

// offerSeveral tells a framework that it may send several acknowledgements at once. With a rate limit, its other calls would have to
// wait for all of them.
func (e *Endpoint) offerSeveral(w http.ResponseWriter, principal string) {
	if !e.Throttles.limits(principal) {
		w.Header().Set(acknowledgementsHeader, strconv.Itoa(maxAcknowledgements))
	}
}

// acknowledgeSeveral answers a request whose records are ACKNOWLEDGE calls. If one is invalid, none takes effect.
func (e *Endpoint) acknowledgeSeveral(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	var calls []*scheduler.Call
	done, err := e.Calls.ReadSeveral(r, who, maxAcknowledgements, func() proto.Message {
		calls = append(calls, &scheduler.Call{})
		return calls[len(calls)-1]
	})
	if err != nil {
		return err
	}
	defer done()
	for _, call := range calls {
		if err := e.check(who, call); err != nil {
			return err
		}
		if call.GetType() != scheduler.Call_ACKNOWLEDGE || call.GetFrameworkId().GetValue() != calls[0].GetFrameworkId().GetValue() {
			return endpoint.Invalid(call, "a request with records can only have ACKNOWLEDGE calls of one framework")
		}
	}
	state, err := e.Changes.State()
	if err != nil {
		return err
	}
	framework := state.Framework(calls[0].GetFrameworkId().GetValue())
	stream, err := subscribed(r, who, framework, calls[0])
	if err != nil {
		return err
	}
	for _, call := range calls {
		e.streams.counts.call(framework.ID, call)
	}
	c := caller{who, framework.ID, framework.Principal}
	err = e.sendSeveral(r, c, stream, calls)
	e.streams.counts.processed(c.framework, len(calls))
	return accepted(w, err)
}

// sendSeveral is like send.
func (e *Endpoint) sendSeveral(r *http.Request, c caller, stream master.StreamID, calls []*scheduler.Call) error {
	queued := e.queues.join(c.who.Name, c.framework, scheduler.Call_ACKNOWLEDGE)
	defer queued.done()
	for range calls {
		if err := e.Throttles.wait(r.Context(), c.principal, scheduler.Call_ACKNOWLEDGE); err != nil {
			return err
		}
	}
	return e.Changes.Send(context.WithoutCancel(r.Context()), change.Change{
		Who: c.who, Wait: queued.wait, Queued: queued.done,
		Event: func(reply master.ReplyID) master.Event {
			return master.Call{Framework: c.framework, Stream: stream, Call: calls[0], More: calls[1:], Principal: c.who.Name, Reply: reply}
		},
	})
}
