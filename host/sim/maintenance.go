package sim

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// order sends an operator's request, which must get a reply, to the leader if there is one.
func (w *world) order(request func(master.ReplyID) master.Event) {
	if l := w.leader; l != nil {
		w.lastID++
		l.check.replies[master.ReplyID(w.lastID)] = true
		l.post(request(master.ReplyID(w.lastID)))
	}
}

// insist repeats a request for as long as it's needed, which may begin late: the request that it undoes can wait for its turn.
func (w *world) insist(needed func() bool, request func(master.ReplyID) master.Event) {
	w.after(w.between(time.Second, 8*time.Second), func() {
		if needed() {
			w.order(request)
		}
		w.insist(needed, request)
	})
}

// drainAgent drains or only deactivates an agent, and reactivates it later.
func (w *world) drainAgent() bool {
	m := w.machines[w.rng.IntN(len(w.machines))]
	id := m.disk.agentID
	if w.leader == nil || id == "" {
		return false
	}
	w.order(func(reply master.ReplyID) master.Event {
		if w.chance(0.3) {
			return master.DeactivateAgent{Agent: id, Reply: reply}
		}
		return master.DrainAgent{Agent: id, MaxGrace: new(w.between(0, 2*time.Second)), Reply: reply}
	})
	w.reactivateLater(m, id)
	return true
}

// announceDrain asks frameworks to leave an agent. Then it drains the agent, withdraws the notice, or does neither.
func (w *world) announceDrain() bool {
	m := w.machines[w.rng.IntN(len(w.machines))]
	id := m.disk.agentID
	if w.leader == nil || id == "" {
		return false
	}
	w.order(func(reply master.ReplyID) master.Event {
		return master.AnnounceDrain{Agent: id, Timeout: w.between(0, 3*time.Second), Reply: reply}
	})
	if w.chance(0.6) {
		w.after(w.between(0, time.Second), func() {
			w.order(func(reply master.ReplyID) master.Event {
				if w.chance(0.3) {
					return master.DrainAgent{Agent: id, MaxGrace: new(time.Second), Reply: reply}
				}
				return master.WithdrawDrainNotice{Agent: id, Reply: reply}
			})
		})
	}
	w.reactivateLater(m, id)
	return true
}

func (w *world) reactivateLater(m *machine, id string) {
	w.insist(func() bool {
		_, deactivated := w.registry.Deactivated[id]
		return deactivated && m.disk.agentID == id
	}, func(reply master.ReplyID) master.Event { return master.ReactivateAgent{Agent: id, Reply: reply} })
}

// maintain plans the maintenance of a machine, and then carries it out or calls it off.
func (w *world) maintain() bool {
	m := w.machines[w.rng.IntN(len(w.machines))]
	entry := registry.Machine{Hostname: m.name, Window: registry.Window{Start: w.at(time.Hour).Wall.UnixNano()}}
	request := func(action master.MaintenanceAction) func(master.ReplyID) master.Event {
		return func(reply master.ReplyID) master.Event {
			return master.ChangeMaintenance{Action: action, Machines: []registry.Machine{entry}, Reply: reply}
		}
	}
	w.order(request([]master.MaintenanceAction{master.AddToSchedule, master.ReplaceSchedule}[w.rng.IntN(2)]))
	if w.chance(0.4) {
		w.after(w.between(0, 2*time.Second), func() { w.order(request(master.StartMaintenance)) })
	}
	w.insist(func() bool { return w.registry.Machines[entry.Key()].Down }, request(master.StopMaintenance))
	w.insist(func() bool { return w.registry.Machines[entry.Key()] == entry }, request(master.CancelMaintenance))
	return w.leader != nil
}

// checkLeaving checks a change of the registry that takes an agent out of service.
func (w *world) checkLeaving(op registry.Op) {
	for _, m := range w.machines {
		switch op := op.(type) {
		case registry.RemoveAgent:
			if op.ID == m.disk.agentID { // taken down: when it's back, another master may pass on its old updates
				w.ledger.takenDown(op.ID)
			}
		case registry.DeactivateAgent:
			if op.ID == m.disk.agentID && op.Drain != nil && op.Drain.Done {
				m.checkDrained()
			}
		}
	}
}

func (l *ledger) takenDown(agent string) {
	l.w.cover.hit("outcome", "machine taken down")
	l.lostOperations(agent)
	for _, f := range l.frameworks {
		for _, t := range f.tasks {
			t.takenDown = t.takenDown || t.agent == agent
		}
	}
}

// checkDrained checks that nothing runs on the machine that a framework still counts on.
func (m *machine) checkDrained() {
	m.w.cover.hit("outcome", "agent drained")
	for _, c := range m.containers {
		if t := m.w.ledger.task(c.spec.Framework, c.spec.Task); c.live() && t != nil && t.f.checkpoint && !t.f.over() && !t.takenDown && !t.stray {
			m.w.violate("%s is drained, but task %s is running there", m.name, t.id)
		}
	}
}

// answerInverse accepts or declines an inverse offer.
func (s *client) answerInverse(o *mesos.InverseOffer) {
	s.w.cover.hit("outcome", "inverse offer answered")
	ids := []*mesos.OfferID{o.GetId()}
	call := &scheduler.Call{Type: scheduler.Call_ACCEPT_INVERSE_OFFERS.Enum(), AcceptInverseOffers: &scheduler.Call_AcceptInverseOffers{InverseOfferIds: ids}}
	if s.w.chance(0.5) {
		call = &scheduler.Call{Type: scheduler.Call_DECLINE_INVERSE_OFFERS.Enum(), DeclineInverseOffers: &scheduler.Call_DeclineInverseOffers{InverseOfferIds: ids}}
	}
	s.call(call)
}
