package master

import (
	"log/slog"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"google.golang.org/protobuf/proto"
)

// Framework ids aren't secret, so knowing one gives no right to the framework. The registry records the owner
// of each id before a framework may subscribe with it. An id that the registry doesn't know goes to the first
// principal who claims it, until an agent reports the framework. The first such report decides who owns the id. But once
// the agents have had their time to return after a failover, claims are final: otherwise, an agent that was taken over
// could evict any framework that has chosen its own id.

// owner is the principal who may subscribe with a framework's id.
type owner struct {
	id string
	registry.Framework
	// recorded is set once the registry has this owner.
	recorded bool
	// inherited is set if the registry had this ID before this master was elected.
	inherited bool
	// peer pays for the memory, if the master has learned of the owner from one of its agents.
	peer string
}

// ownerSize estimates the memory that an owner takes.
func ownerSize(principal string) int { return entryOverhead + 2*len(principal) }

// subscription is a SUBSCRIBE that has passed validation.
type subscription struct {
	Subscribe
	parts allocatorParts
}

// checkOwner returns an error if the principal may not subscribe with that id.
func (m *Master) checkOwner(id, principal string) error {
	o := m.owners.get(id)
	if m.completedFramework(id) || m.forgotten(id) {
		return mesosErrorf("Framework has been removed")
	}
	// Otherwise, a tenant could leave tasks on agents under the next framework's ID, and that framework would get no offers there.
	if _, ours := m.frameworkNumber(id); ours && o == nil {
		return mesosErrorf("Framework IDs that are the master's ID and a number are reserved: choose another one, or subscribe without an ID")
	}
	if o != nil && o.Principal != principal {
		return mesosErrorf("Updating 'FrameworkInfo.principal' is unsupported; the framework belongs to another principal")
	}
	return nil
}

// forgotten reports whether this master assigned an id to a framework that has since been removed and has no owner record. Agents may
// still have its tasks, so nobody may claim the id, and their reports don't bring the framework back.
func (m *Master) forgotten(id string) bool {
	n, ours := m.frameworkNumber(id)
	return ours && n < m.nextFramework && m.owners.get(id) == nil
}

// frameworkNumber returns the number in an id of the form that this master issues. An id that goes on after the number
// isn't one of those: Spark's dispatcher names each driver by adding to its own id.
func (m *Master) frameworkNumber(id string) (n uint64, ours bool) {
	number, found := strings.CutPrefix(id, m.cfg.ID+"-")
	n, err := strconv.ParseUint(number, 10, 64)
	return n, found && err == nil
}

// claim subscribes a framework once the registry has recorded the owner of its id.
func (m *Master) claim(s subscription) {
	id := s.Info.GetId().GetValue()
	old := m.owners.get(id)
	want := registry.Framework{
		Principal: s.Info.GetPrincipal(), FailoverTimeout: failoverTimeout(s.Info),
		Claimed: id != "" && (old == nil || old.Claimed) && !m.claimsAreFinal(),
	}
	if old != nil && old.recorded && old.Framework == want {
		m.join(s)
		return
	}
	if id == "" {
		id = m.newFrameworkID()
		s.Info.Id = &mesos.FrameworkID{Value: proto.String(id)}
	}
	m.recordOwner(id, want, func() { m.claimed(s) })
}

// claimsAreFinal reports whether agents can no longer dispute who owns the id of a framework.
func (m *Master) claimsAreFinal() bool {
	return !m.paused && m.timerClock(TimerRecovery)-m.epochStart > m.cfg.ReregisterTimeout
}

// recordOwner records the owner of an id in the registry, and then calls then, which may be nil.
func (m *Master) recordOwner(id string, f registry.Framework, then func()) {
	o := &owner{id: id, Framework: f}
	if old := m.owners.tree.get(id); old != nil {
		o.peer, o.inherited = old.peer, old.inherited
	}
	m.putOwner(o, then)
}

func (m *Master) putOwner(o *owner, then func()) {
	m.owners.put(o)
	m.commit(frameworkSubject(o.id), registry.PutFramework{ID: o.id, Framework: o.Framework}, func() {
		o.recorded = true
		if then != nil {
			then()
		}
	})
}

// claimed continues with a subscription once the registry has its owner. In the meantime, another principal may have
// got the id, the framework may have been removed, and its principal may have run out of memory.
func (m *Master) claimed(s subscription) {
	id := s.Info.GetId().GetValue()
	if err := m.checkOwner(id, s.Info.GetPrincipal()); err != nil {
		m.refuse(s.Subscribe, err)
		return
	}
	o := m.owners.get(id)
	if o == nil { // the framework was removed and has already been forgotten
		m.claim(s)
		return
	}
	if err := m.checkRoom(s.Subscribe); err != nil {
		m.refuse(s.Subscribe, err)
		if f := m.frameworks.get(id); f == nil && o.recorded && !o.inherited { // agents may still report an inherited one's tasks
			m.forgetOwner(id)
		}
		return
	}
	m.join(s)
}

// forgetOwner forgets the owner of a removed framework.
func (m *Master) forgetOwner(id string) {
	if m.owners.remove(id) != nil {
		m.commit(subject{}, registry.RemoveFramework{ID: id}, nil)
	}
}

// ownerBatch is how many owners forgetAbandonedOwners checks in one piece.
const ownerBatch = 15

// forgetAbandonedOwners forgets the owners of frameworks that haven't subscribed to this master in time and have no
// tasks on any agent. It also makes claims final. It starts after the given id and changes a batch in the registry. When that is
// committed, it is called again for the rest.
func (m *Master) forgetAbandonedOwners(after string) {
	m.budget.Do(func() (done bool) {
		var ids []string
		before := m.nextCommit
		for range ownerBatch {
			id, o := m.owners.next("", after)
			if o == nil {
				done = true
				break
			}
			after = id
			switch {
			case m.abandoned(id, o):
				ids = append(ids, id)
				m.owners.remove(id)
			case o.Claimed && o.recorded && m.claimsAreFinal():
				is := o.Framework
				is.Claimed = false
				m.recordOwner(id, is, nil)
			}
		}
		for _, id := range ids {
			m.dropOperations(id)
		}
		if len(ids) == 0 && m.nextCommit == before {
			return done
		}
		// Commit even an empty Prune, so that the next batch waits for the claims.
		m.commit(subject{}, registry.Prune{Frameworks: ids}, func() { m.forgetAbandonedOwners(after) })
		return true
	})
}

// abandoned reports whether an owner's time to return is over. A principal doesn't pay for frameworks that haven't returned, so
// it could add more after each failover. If it has more IDs than it can have frameworks, they get only as much time as agents.
func (m *Master) abandoned(id string, o *owner) bool {
	wait := m.timeToReturn(o, m.leader.Elected)
	if m.ownersByPrincipal.size("/"+o.Principal) > m.cfg.MaxPrincipalBytes/frameworkOverhead {
		wait = m.cfg.ReregisterTimeout
	}
	return m.frameworks.get(id) == nil && o.recorded && !m.paused && m.timerClock(TimerRecovery)-m.epochStart > wait
}

// recordReportedOwner records the owner of a framework that an agent reports. It returns whether the agent's
// tasks belong to that owner.
func (m *Master) recordReportedOwner(info *mesos.FrameworkInfo, peer string) bool {
	id, principal := info.GetId().GetValue(), info.GetPrincipal()
	if done := m.completedFrameworksByID.first(id); done != nil {
		return done.Principal == principal
	}
	if m.forgotten(id) {
		return false
	}
	o := m.owners.get(id)
	if o != nil && (!o.Claimed || m.claimsAreFinal()) {
		return o.Principal == principal
	}
	is := registry.Framework{Principal: principal, FailoverTimeout: failoverTimeout(info)}
	if o != nil && o.Principal == principal {
		is.FailoverTimeout = o.FailoverTimeout
	}
	m.putOwner(&owner{id: id, Framework: is, peer: peer}, nil)
	return true
}

// dispute reports that an agent has a framework whose id another principal has claimed. The master sends it to
// itself.
type dispute struct {
	info    *mesos.FrameworkInfo
	peer    string
	settled func()
}

func (d dispute) subject(*Master) subject { return frameworkSubject(d.info.GetId().GetValue()) }
func (d dispute) handle(m *Master) {
	f := m.editFramework(d.info.GetId().GetValue())
	if f != nil && f.Principal != d.info.GetPrincipal() && m.recordReportedOwner(d.info, d.peer) {
		m.evict(f)
	}
	m.budget.Then(d.settled)
}

// evictClaimant evicts the framework that has wrongly claimed the id of one that an agent reports. It waits until all
// earlier events about the claimant are handled, and the agent's registration waits for it.
func (m *Master) evictClaimant(info *mesos.FrameworkInfo, peer string) {
	f := m.frameworks.get(info.GetId().GetValue())
	o := m.owners.get(info.GetId().GetValue())
	if f == nil || o == nil || f.Principal == info.GetPrincipal() || !o.Claimed && o.Principal != info.GetPrincipal() {
		return
	}
	settled := false
	m.dispatch(dispute{info, peer, func() { settled = true }})
	m.budget.Until(func() bool { return settled })
}

// evict takes an id away from a framework that doesn't own it. The framework's tasks keep running as orphans.
// This may take several steps, but the framework is already disconnected, the id already belongs to its owner,
// and all events about it wait.
func (m *Master) evict(f *Framework) {
	m.warn("framework evicted: its id belongs to another principal", slog.String("framework", f.ID), slog.String("claimed_by", f.Principal))
	m.send(f, errorEvent("Framework belongs to another principal"))
	m.disconnectFramework(f)
	id := f.ID
	m.returnOffers(m.offersOf, id, false)
	m.orphanTasks(id)
	m.orphanExecutors(id)
	m.forgetTasks(id)
	m.dropOperations(id)
	m.budget.Then(func() { m.dropFramework(m.editFramework(id)) })
}
