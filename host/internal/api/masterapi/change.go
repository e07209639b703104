package masterapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// target is what a call changes.
type target struct {
	// name describes it in the audit log.
	name string
	// object is what policies decide about.
	object auth.Object
	// needs is what policies decide about instead, if the change is about several objects.
	needs []view.Permission
	// unknown is the response to callers who may not see the object. It is the same as for an object that doesn't exist.
	unknown error
	// mustSee is set if callers who may not see the object may not change it either, whatever else they are allowed.
	mustSee bool
	// hidden is set if nobody may see the object, or if it may not exist. Only callers who may change it learn whether it
	// does.
	hidden bool
	// plan, if it isn't nil, prepares the event once the caller is authorized. Such changes are made one at a time, and
	// are a lot of work for the allocator.
	plan func(*master.State) error
	// event returns the event that changes it. principal is the caller's name. The function must not refer to the
	// policy objects, so that they can be freed after authorization.
	event func(principal string, reply master.ReplyID) master.Event
}

// submit returns a handler for the form of a call.
func (e *Endpoints) submit(c call) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		params, err := endpoint.Form(r)
		if err != nil {
			return err
		}
		return e.carryOut(w, r, who, c, func(s *master.State) (*target, error) { return c.form(s, params) })
	}
}

// carryOut changes what find returns, and responds once the state machine has accepted the change. Until the change is authorized, it counts
// as a read: the objects for policies, such as a decoded task or all machines in the schedule, can be thousands of times as large as the call.
func (e *Endpoints) carryOut(w http.ResponseWriter, r *http.Request, who auth.Principal, c call, find func(*master.State) (*target, error)) error {
	if err := endpoint.Enter(r.Context(), admit.Reads); err != nil {
		return err
	}
	s, err := e.Changes.State()
	if err != nil {
		return err
	}
	t, err := find(s)
	if err != nil {
		return err
	}
	name := c.kind.String()
	if c.kind == operator.Call_UNKNOWN {
		name = strings.ToUpper(strings.TrimPrefix(c.path, "/"))
	}
	send := change.Change{
		Who: who, Address: r.RemoteAddr, Name: name, Object: t.name,
		Authorize: func(ctx context.Context) (change.Decision, error) {
			d, err := e.authorize(ctx, who, c.action, t)
			t.object, t.needs = nil, nil // the call may have to wait again
			if err == nil && d.Refusal == nil {
				err = endpoint.Enter(r.Context(), admit.Changes)
			}
			return d, err
		},
		Event: func(reply master.ReplyID) master.Event { return t.event(who.Name, reply) },
	}
	if t.plan != nil {
		var done func()
		send.Wait, done = e.inTurn(t.plan)
		send.Offers = true
		defer done()
	}
	if err = e.Changes.Send(r.Context(), send); err == nil {
		endpoint.Empty(w, cmp.Or(c.status, http.StatusOK))
	}
	return err
}

// inTurn returns a function that waits until no other change with a plan is being made, and then calls plan with the
// latest state. done ends the turn, if it has begun.
func (e *Endpoints) inTurn(plan func(*master.State) error) (wait func(context.Context) error, done func()) {
	end := func() {}
	return func(ctx context.Context) error {
		select {
		case e.planning <- struct{}{}:
			end = func() { <-e.planning }
		case <-ctx.Done():
			return ctx.Err()
		}
		s, err := e.Changes.State()
		if err != nil {
			return err
		}
		return plan(s)
	}, func() { end() }
}

func (e *Endpoints) authorize(ctx context.Context, who auth.Principal, action authorizer.Action, t *target) (change.Decision, error) {
	revision, err := e.check(ctx, who, action, t)
	d := change.Decision{Revision: revision}
	var denied *auth.DeniedError
	switch {
	case errors.As(err, &denied):
		d.Denied, d.Refusal = []string{denied.Error()}, endpoint.AccessError(denied)
	case err != nil || !t.mustSee:
		return d, err
	}
	seen := false
	if !t.hidden {
		if seen, err = e.sees(ctx, who, t.object); err != nil {
			return d, err
		}
	}
	if !seen {
		d.Denied, d.Refusal = append(d.Denied, "not authorized to see the "+string(t.object.Kind())), t.unknown
	}
	return d, nil
}

// check returns an error unless the caller may make the change.
func (e *Endpoints) check(ctx context.Context, who auth.Principal, action authorizer.Action, t *target) (revision string, err error) {
	if t.object != nil {
		return e.Control.Check(ctx, who, action, t.object)
	}
	for _, need := range t.needs {
		v, err := e.Control.Decide(ctx, who, need.Action, need.Objects...)
		if err != nil {
			return "", err
		}
		revision = v.Revision
		if i, reason := v.Denied(); i >= 0 {
			return revision, e.Control.Deny(who, need.Action, reason)
		}
	}
	return revision, nil
}

// sees reports whether the caller may see a framework, or a task and its framework. Everybody may see other objects.
func (e *Endpoints) sees(ctx context.Context, who auth.Principal, object auth.Object) (bool, error) {
	switch o := object.(type) {
	case *auth.Framework:
		return e.Control.Sees(ctx, who, authorizer.ViewFramework, o)
	case *auth.Task:
		if seen, err := e.Control.Sees(ctx, who, authorizer.ViewFramework, o.Framework); !seen {
			return false, err
		}
		return e.Control.Sees(ctx, who, authorizer.ViewTask, o)
	}
	return true, nil
}
