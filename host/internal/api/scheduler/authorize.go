package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// maySubscribe checks whether a framework may subscribe. denied is the reason why not, or empty if it may. err is set
// if there was no decision.
func (e *Endpoint) maySubscribe(ctx context.Context, who auth.Principal, info *mesos.FrameworkInfo) (denied, revision string, err error) {
	if state := e.Master.State(); state != nil {
		if f := state.Framework(info.GetId().GetValue()); f != nil {
			if f.Principal != info.GetPrincipal() {
				return "Framework belongs to another principal", "", nil
			}
			if !f.Recovered {
				info.User = proto.String(f.User) // a framework's user can't change
			}
		}
	}
	return e.mayRegister(ctx, who, info)
}

// subscriber describes a framework that subscribes, for the audit log.
func subscriber(info *mesos.FrameworkInfo) string {
	object := fmt.Sprintf("framework %q", info.GetName())
	if id := info.GetId().GetValue(); id != "" {
		object += " with ID " + auth.ID(id)
	}
	return object
}

// mayRegister checks whether a framework may use its roles, or whether it may have none. The results are those of
// maySubscribe.
func (e *Endpoint) mayRegister(ctx context.Context, who auth.Principal, info *mesos.FrameworkInfo) (denied, revision string, err error) {
	roles := auth.RolesOf(info)
	if len(roles) == 0 {
		roles = []string{""}
	}
	if len(roles) > master.MaxRoles { // the master refuses this, too, so don't keep the authorizer busy
		return "Too many roles", "", nil
	}
	objects := make([]auth.Object, len(roles))
	for i, role := range roles {
		objects[i] = &auth.Role{
			Name: role, Principal: info.GetPrincipal(), User: runas.Framework(info.GetUser()), FrameworkName: info.GetName(),
		}
	}
	v, err := e.Control.Decide(ctx, who, authorizer.RegisterFramework, objects...)
	if err != nil {
		return "", "", err
	}
	if i, reason := v.Denied(); i >= 0 {
		text := fmt.Sprintf("Not authorized to use role '%s'", roles[i])
		if roles[i] == "" {
			text = "Not authorized to subscribe without a role"
		}
		return denial(text, reason), v.Revision, nil
	}
	return "", v.Revision, nil
}

// mayUpdate checks whether a framework may use the roles of an UPDATE_FRAMEWORK.
func (e *Endpoint) mayUpdate(ctx context.Context, c caller, event *master.Call) (revision string, err error) {
	info := event.Call.GetUpdateFramework().GetFrameworkInfo()
	if info.GetPrincipal() == "" && c.principal != "" {
		info.Principal = proto.String(c.principal)
	}
	text, revision, err := e.mayRegister(ctx, c.who, info)
	if text != "" {
		event.Denied = []master.Denial{{Operation: master.WholeCall, Task: master.WholeCall, Reason: text}}
	}
	return revision, err
}

// mayAccept checks the tasks of an ACCEPT for the offers that the framework holds now. If it holds none of them,
// mayAccept denies everything: an offer that is made later, and whose ID can be guessed, may be for another role and
// agent.
func (e *Endpoint) mayAccept(ctx context.Context, c caller, event *master.Call) (revision string, err error) {
	accept := event.Call.GetAccept()
	if !e.Control.Enabled() && e.Decorate == nil {
		event.Trusted = trustAll(accept)
		return "", nil
	}
	state, err := e.Changes.State()
	if err != nil {
		return "", err
	}
	f, offer := state.Framework(c.framework), heldOffer(state, c, accept)
	if offer == nil || f == nil || f.Principal != c.principal {
		for op := range accept.GetOperations() {
			event.Denied = append(event.Denied, master.Denial{Operation: op, Task: master.WholeCall, Reason: "The offers are not valid"})
		}
		return "", nil
	}
	// Plugins can make this call wait. Keep only the description, or each waiting call could hold its own old state and suppressed roles.
	f = &master.Framework{ID: f.ID, Encoded: f.Encoded, Name: f.Name, User: f.User, Principal: f.Principal, Roles: f.Roles}
	launch := view.LaunchObjects(state, f, offer)
	if event.Denied, err = e.decorate(ctx, c, offer, event.Call); err != nil {
		return "", err
	}
	if !e.Control.Enabled() {
		event.Trusted = trustAll(accept)
		return "", nil
	}
	if err := e.vetDigests(ctx, c.who, launch, accept); err != nil {
		return "", err
	}
	if tasks := launches(launch, accept); len(tasks) > 0 {
		v, err := e.Control.Decide(ctx, c.who, authorizer.RunTask, tasks.objects()...)
		if err != nil {
			return "", err
		}
		revision = v.Revision
		tasks.judge(v.Decisions, event)
	}
	for _, q := range questions(f, offer, accept) {
		v, err := e.Control.Decide(ctx, c.who, q.Action, q.Objects...)
		if err != nil {
			return "", err
		}
		event.Denied, revision = append(event.Denied, q.denials(v)...), v.Revision
	}
	slices.SortStableFunc(event.Denied, func(a, b master.Denial) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Task, b.Task))
	})
	return revision, nil
}

// question asks whether an ACCEPT may do something with some objects. places has a Denial to use for each object that is
// denied.
type question struct {
	view.Permission

	places []master.Denial
}

// denials returns a Denial for each object that is denied. An operation fails as a whole, so only its first Denial has the policy's reason.
func (q question) denials(v auth.Verdict) (denied []master.Denial) {
	for i, d := range v.Decisions {
		if d.Allowed {
			continue
		}
		place := q.places[i]
		if len(denied) == 0 || denied[len(denied)-1].Operation != place.Operation {
			place.Reason = denial(place.Reason, d.Reason)
		}
		denied = append(denied, place)
	}
	return denied
}

// questions returns what the authorizer has to decide about an ACCEPT, besides its launches.
func questions(f *master.Framework, offer *master.Offer, accept *scheduler.Call_Accept) (all []question) {
	framework := view.FrameworkObject(f)
	for i, op := range accept.GetOperations() {
		if op.GetType() == mesos.Offer_Operation_RESERVE && len(op.GetReserve().GetSource()) > 0 {
			continue // the master refuses it for every framework, and it would be a question for each level of each reservation
		}
		for _, need := range view.Permissions(op, offer.Agent, framework) {
			n := slices.IndexFunc(all, func(q question) bool { return q.Action == need.Action })
			if n < 0 {
				n, all = len(all), append(all, question{Permission: view.Permission{Action: need.Action}})
			}
			reason := fmt.Sprintf("Not authorized to %s as '%s'", strings.ReplaceAll(string(need.Action), "_", " "), f.Principal)
			for _, object := range need.Objects {
				all[n].Objects = append(all[n].Objects, object)
				all[n].places = append(all[n].places, master.Denial{Operation: i, Task: master.WholeCall, Reason: reason})
			}
		}
	}
	return slices.DeleteFunc(all, func(q question) bool { return len(q.Objects) == 0 })
}

// heldOffer returns the first offer of an ACCEPT that the framework holds, or nil.
func heldOffer(state *master.State, c caller, accept *scheduler.Call_Accept) *master.Offer {
	for _, id := range accept.GetOfferIds() {
		if o := state.Offer(id.GetValue()); o != nil && o.Framework == c.framework {
			return o
		}
	}
	return nil
}

// denial returns the message for something that the master's policies deny.
func denial(text, reason string) string {
	return auth.RefusedBy(auth.TheMaster, withReason(text, reason))
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return fmt.Sprintf("%s: %.1000s", text, reason) // policies may quote the task
}
