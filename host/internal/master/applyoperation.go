package master

import (
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// ApplyOperation is an operator's request to change resources of an agent that no task uses, for example to reserve them.
// Offers that contain them are rescinded.
type ApplyOperation struct {
	Agent string
	// Operation is kept by the master and must not be modified afterwards.
	Operation *mesos.Offer_Operation
	// Principal is the operator, or empty if unknown.
	Principal string
	Reply     ReplyID
}

func (ev ApplyOperation) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev ApplyOperation) handle(m *Master) {
	a := m.agents.get(ev.Agent)
	if a == nil || !a.ready || a.leaving {
		m.reply(ev.Reply, ReplyConflict, "The agent isn't connected")
		return
	}
	m.weighOperation(a, ev.Operation)
	c, err := ev.Check(a)
	if err != nil {
		m.reply(ev.Reply, ReplyInvalid, err.Error())
		return
	}
	if err := a.checkVolumes(c); err != nil { // not in Check: only callers who are authorized may learn this
		m.reply(ev.Reply, ReplyInvalid, "Invalid "+ev.Operation.GetType().String()+" operation: "+err.Error())
		return
	}
	if unused := a.Total.Minus(a.Used().Unallocate()); !unused.Contains(c.From) {
		if ev.Operation.GetType() == mesos.Offer_Operation_UNRESERVE {
			unused, c.To = unused.Reserved(), c.From // no policy has decided about the reservations that would remain
		}
		m.reply(ev.Reply, ReplyConflict, truncate(concerning(c, unused).String()+" does not contain "+c.From.String()))
		return
	}
	m.rescindFor(a.ID, c.From, func(a *Agent) {
		switch {
		case a == nil || !a.ready || !a.lacks(c.From).IsEmpty() || a.checkVolumes(c) != nil:
			m.reply(ev.Reply, ReplyConflict, "The resources are in use, or the agent has disconnected")
		default:
			if err := m.operate(a, nil, ev.Principal, ev.Operation, c); err != nil {
				m.reply(ev.Reply, ReplyConflict, truncate(err.Error()))
				return
			}
			m.info("operation applied", slog.String("agent", a.ID), slog.String("type", ev.Operation.GetType().String()),
				slog.String("resources", truncate(c.From.String())), slog.String("principal", ev.Principal))
			m.reply(ev.Reply, ReplyOK, "")
		}
	})
}

// concerning returns the resources that are unreserved, or reserved with a role and principal that the operation names. Policies may hide
// other reservations from the caller.
func concerning(c conversion.Conversion, all resource.Resources) resource.Resources {
	owner := func(x resource.Resource) (roleAndPrincipal [2]string) {
		if n := len(x.Reservations); n > 0 {
			return [2]string{x.Reservations[n-1].Role, x.Reservations[n-1].Principal}
		}
		return roleAndPrincipal
	}
	named := map[[2]string]bool{{}: true}
	for _, side := range []resource.Resources{c.From, c.To} {
		for x := range side.All() {
			named[owner(x)] = true
		}
	}
	return all.Filter(func(x resource.Resource) bool { return named[owner(x)] })
}

// Check returns what the operation does on the agent, or what is wrong with it.
func (ev ApplyOperation) Check(a *Agent) (conversion.Conversion, error) {
	c, err := ev.check()
	if err != nil {
		err = mesosErrorf("Invalid %s operation on agent %s at %s (%s): %w", ev.Operation.GetType(), a.ID, a.PID(), a.Hostname, err)
	}
	return c, err
}

func (ev ApplyOperation) check() (conversion.Conversion, error) {
	c, err := conversion.Of(ev.Operation)
	if err != nil {
		return c, err
	}
	if !c.From.AllocatedTo("").Equal(c.From) || !c.To.AllocatedTo("").Equal(c.To) {
		return c, mesosErrorf("The resources are allocated to a role, but operators can only change unallocated ones")
	}
	if ev.Operation.GetType() == mesos.Offer_Operation_RESERVE {
		_, added := c.Steps(ev.Operation)
		return c, checkReserver(ev.Principal, slices.Values(added))
	}
	if ev.Operation.GetType() == mesos.Offer_Operation_CREATE {
		return c, checkCreator(ev.Principal, c.To)
	}
	return c, nil
}

// lacks returns the part of need that isn't free, or that is shared and in an offer.
func (a *Agent) lacks(need resource.Resources) resource.Resources {
	if need.Shared().IsEmpty() {
		return need.Minus(a.Free)
	}
	return need.Minus(a.Free.Minus(a.Offered().Shared().Unallocate()))
}

// rescindFor takes back offers until an agent has the given resources free, and then calls then with the agent, which may
// be gone.
func (m *Master) rescindFor(agent string, need resource.Resources, then func(*Agent)) {
	at, shared, plain := entry{place: place{group: agent}}, need.Shared(), need.NonShared()
	m.budget.Do(func() bool {
		a := m.editAgent(agent)
		if a == nil || shared.IsEmpty() && a.Free.Contains(plain) {
			then(a)
			return true
		}
		o := m.offersOn.next(&at)
		if o == nil {
			then(a)
			return true
		}
		m.takeBackFor(sumOf(shared, plain.Minus(a.Free)), o)
		return false
	})
}
