package master

import (
	"bytes"
	"log/slog"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// admit adds an agent that the registry has admitted, along with its tasks. If the agent has disconnected in
// the meantime, it has some time to reregister. The allocator learns about the agent once all of its tasks are
// accounted for.
func (m *Master) admit(id string, r *registration) {
	fresh := len(r.tasks) == 0 && !m.knownAgent(id)
	expected := m.recoveredAgents.remove(id) != nil
	m.unreachableAgents.remove(id)
	a := m.describeAgent(Agent{ID: id, RegisteredTime: m.now.Wall, Deactivation: m.deactivations.get(id), joining: true}, r)
	if fresh {
		m.count(countAgentRegistrations)
	} else {
		m.count(countAgentReregistrations)
		a.ReregisteredTime = m.now.Wall
	}
	m.excludeOrphans(a)
	m.recoverFrameworks(id, r)
	m.budget.Then(func() { m.connectAgent(m.editAgent(id), r.conn, !fresh) })
	m.returnOperations(id, r)
	var back []taskRef
	m.adoptTasks(id, r, expected, &back)
	m.budget.Then(func() {
		a := m.editAgent(id)
		m.excludeOrphans(a)
		a.joining = false
		m.activate(a)
		m.release(r.from)
		m.agentAdded(a)
		if expected {
			m.expectOneLess()
		}
		m.loans.each(taskPrefix(id), func(l *loan) { m.storeLoan(*l) }) // tells the allocator
		m.followSchedule(id)
		m.sendReturned(back)
	})
	m.loseUnreported(id)
	m.info("agent registered", slog.String("agent", id), slog.String("hostname", a.Hostname),
		slog.Int("tasks", len(r.tasks)))
}

// knownAgent reports whether the registry knew the agent before.
func (m *Master) knownAgent(id string) bool {
	return m.recoveredAgents.get(id) != nil || m.unreachableAgents.get(id) != nil
}

// readmit reregisters an agent that was disconnected, and reconciles its tasks. The agent may have missed the
// latest launches.
func (m *Master) readmit(a *Agent, r *registration) {
	m.count(countAgentReregistrations)
	attributes := a.offerParts.GetAttributes()
	a = m.describeAgent(*a, r)
	m.excludeOrphans(a)
	a.ReregisteredTime = m.now.Wall
	changed := !slices.EqualFunc(attributes, a.offerParts.GetAttributes(), func(x, y *mesos.Attribute) bool {
		return proto.Equal(x, y)
	})
	id := a.ID
	m.recoverFrameworks(id, r)
	m.budget.Then(func() { m.connectAgent(m.editAgent(id), r.conn, true) })
	m.returnOperations(id, r)
	m.reconcileTasks(id, r)
	var back []taskRef
	m.adoptTasks(id, r, false, &back)
	m.budget.Then(func() {
		a := m.editAgent(id)
		m.excludeOrphans(a)
		m.activate(a)
		m.release(r.from)
		m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region), ClearFilters: changed})
		m.followSchedule(id)
		m.sendReturned(back)
	})
	m.info("agent reregistered", slog.String("agent", a.ID), slog.Int("tasks", len(r.tasks)))
}

// describeAgent adds an agent with its new description. If it was already there, this replaces it.
func (m *Master) describeAgent(a Agent, r *registration) *Agent {
	fault := r.info.GetDomain().GetFaultDomain()
	a.AgentDescription = &AgentDescription{
		Encoded: r.encoded, Hostname: r.info.GetHostname(), Port: r.info.GetPort(), HTTPAddress: r.http,
		Version: r.version, Instance: r.instance, Principal: r.principal, Capabilities: r.caps, Attributes: r.attributes,
		Region: fault.GetRegion().GetName(), Zone: fault.GetZone().GetName(), TaskUser: r.taskUser, peer: r.peer,
		offerParts: offerParts(a.ID, r), imageUsers: r.from.imageUsers, size: r.described,
	}
	a.reported, a.totals, a.Providers, a.providersSize = r.resources, r.totals, nil, 0
	a.refusal = r.refusal
	m.movePeer(a.ID, r.peer)
	m.agents.put(&a)
	m.identities.put(&identity{agent: a.ID, certificate: r.principal, instance: r.instance, hostname: a.Hostname})
	return &a
}

// connectAgent attaches the connection to an agent, if it is still open, and tells the agent that it is
// registered. The agent stays inactive until its tasks are reconciled.
func (m *Master) connectAgent(a *Agent, id ConnID, again bool) {
	m.cancelUnreachable(a.ID)
	c := m.conns[id]
	if c == nil {
		m.awaitAgent(a.ID)
		return
	}
	c.agent = a.ID
	m.cancelTimer(TimerReregister, a.ID)
	delete(m.missingSince, a.ID)
	a.Connected, a.Conn = true, id
	m.pings[a.ID] = &pings{}
	m.welcomeBack(a, again)
	m.ping(a)
}

// recoverFrameworks adds the agent's frameworks that the master doesn't know.
func (m *Master) recoverFrameworks(agent string, r *registration) {
	r.principals = map[string]string{}
	loop.Each(m.budget, r.frameworks, func(rf *reportedFramework) {
		info := rf.info
		r.principals[info.GetId().GetValue()] = info.GetPrincipal()
		m.evictClaimant(info, r.peer)
		m.budget.Then(func() {
			if m.recordReportedOwner(info, r.peer) {
				m.recoverFramework(agent, rf)
			}
		})
	})
}

// recoverFramework adds a framework that the master doesn't know.
func (m *Master) recoverFramework(agent string, rf *reportedFramework) {
	id := rf.info.GetId().GetValue()
	if f := m.frameworks.get(id); f != nil || m.completedFramework(id) {
		return
	}
	info := &mesos.FrameworkInfo{}
	mustDecode(rf.encoded, info)
	parts, err := m.checkInfo(info, nil, Constraints{})
	if err != nil {
		m.warn("framework ignored", slog.String("agent", agent), slog.String("framework", id),
			slog.String("reason", err.Error()))
		return
	}
	f := m.addFramework(info, m.peerAccount(m.agents.get(agent)))
	f.Recovered = true
	m.awaitRecovered(id)
	m.describe(f, info, nil, nil, parts)
	m.updateAllocator(allocator.FrameworkAdded{Framework: f.forAllocator()})
	m.info("framework recovered", slog.String("framework", id), slog.String("agent", agent))
}

// tellFrameworks tells a returning agent which of its frameworks have been removed, and sends the new
// description of those that have changed. It skips frameworks whose id belongs to another principal.
func (m *Master) tellFrameworks(agent string, r *registration) {
	loop.Each(m.budget, r.frameworks, func(rf *reportedFramework) {
		id := rf.info.GetId().GetValue()
		f := m.frameworks.get(id)
		if f == nil {
			f = m.completedFrameworksByID.first(id)
		}
		a := m.agents.get(agent)
		switch {
		case f == nil && m.forgotten(id):
			m.tell(a, shutdownFramework(id))
		case f == nil || f.Principal != rf.info.GetPrincipal():
		case m.completedFramework(id):
			m.tell(a, shutdownFramework(id))
		case !f.Recovered && !bytes.Equal(f.Encoded, rf.encoded):
			m.tell(a, updateMessage(f, false))
		}
	})
}

// adoptTasks adds the returning agent's tasks that the master doesn't know. Tasks that belong to none of the
// master's frameworks become orphans. This may take several steps; until then, the agent gets no offers, and its total still
// includes what orphans use.
//
// It appends to back the tasks that frameworks must hear of: those that were unreachable, and proven ones, which may have ended long ago.
// The latter are left out if the master has expected the agent since a failover, because frameworks reconcile then.
func (m *Master) adoptTasks(agent string, r *registration, expected bool, back *[]taskRef) {
	m.budget.Then(func() { m.forgetOrphans(agent) }) // the agent has just reported the current ones
	m.reconcileExecutors(agent, r)
	loop.Each(m.budget, r.tasks, func(rt *reportedTask) {
		ref := rt.taskRef
		f := m.frameworks.get(ref.framework)
		if rt.proven = m.isProven(f, agent, rt); rt.proven {
			m.dropClaims(ref, agent)
		}
		t := m.tasks.get(taskKey(ref.framework, ref.task))
		switch {
		case t != nil && t.Agent == agent:
		case f == nil || f.leaving || !m.isOwners(r, f):
			m.adoptOrphan(agent, r, ref, rt.uses(), true)
		case m.disputed(ref, agent):
			m.warn("task is already on another agent", slog.String("agent", agent), slog.String("framework", ref.framework),
				slog.String("task", ref.task))
			m.editFramework(f.ID).disputed = true
			m.adoptOrphan(agent, r, ref, rt.uses(), false)
		case t != nil || m.cannotReturn(ref, agent):
			m.stopEndedTask(m.editAgent(agent), r, rt)
		default:
			was := m.takeUnreachable(ref)
			t := m.adoptTask(m.editAgent(agent), f, rt)
			if r.from.held > rt.size {
				m.hold(r.from, -rt.size) // the agent's account pays now
			}
			if !t.freed && (was != nil || t.proven && !expected) {
				*back = append(*back, ref)
			}
		}
	})
	m.budget.Then(func() {
		if o := m.orphans[agent]; o != nil {
			m.warn("agent has tasks that belong to no framework", slog.String("agent", agent), slog.Int("tasks", len(o.tasks)))
		}
	})
	m.tellFrameworks(agent, r) // last, so that it includes frameworks that were removed while tasks were adopted
}

// adoptTask adds a task as the agent reports it.
func (m *Master) adoptTask(a *Agent, f *Framework, rt *reportedTask) *Task {
	t := &Task{
		Framework: f.ID, ID: rt.task, Agent: a.ID, Encoded: rt.encoded, account: m.agentAccount(a),
		State: forFramework(f, rt.state), UpdateState: mesos.TaskState_TASK_STAGING, Resources: m.intern(rt.resources),
		reported: true, proven: rt.proven, inheritedBy: inheritedBy(f, a),
	}
	if t.proven {
		m.inheritFramework(f)
	}
	t.freed = Terminal(t.State)
	if !t.freed {
		t.Resources = m.adoptUsed(a, t.Framework, t.Resources)
	}
	m.takeStatuses(f, t, rt)
	m.adoptBorrowingTask(t)
	m.addTask(t)
	return t
}

// adoptUsed counts what a task or an executor uses according to its agent. It returns what Agent.adopt does.
func (m *Master) adoptUsed(a *Agent, framework string, r resource.Resources) resource.Resources {
	if f := m.frameworks.get(framework); f != nil {
		a.editUse(framework).principal = f.Principal
	}
	m.weighUse(a, framework)
	r = a.adopt(framework, r)
	if !a.joining && !r.IsEmpty() {
		m.updateAllocator(allocator.Allocated{Framework: framework, Agent: a.ID, Resources: r})
		m.usedChanged(framework, a.ID)
	}
	return r
}

// takeStatuses replaces a task's past statuses with those that the agent reports.
func (m *Master) takeStatuses(f *Framework, t *Task, rt *reportedTask) {
	if !rt.sameStatuses {
		t.statuses = rt.statuses
	}
	if t.needsOtherStates(f) {
		all := t.Statuses()
		t.statuses = nil
		for _, s := range all {
			s.State = forFramework(f, s.GetState()).Enum()
			t.appendStatus(s)
		}
	}
	m.trimStatuses(t)
	if rt.updateUUID != nil {
		t.UpdateUUID, t.UpdateState, t.acknowledged = [16]byte(rt.updateUUID), forFramework(f, rt.updateState), false
	}
}

// needsOtherStates reports whether any of a task's statuses has a state that the framework doesn't support.
func (t *Task) needsOtherStates(f *Framework) bool {
	for one := range t.EncodedStatuses {
		n := protofield.First(one).Varint()                               // the state is the first field, and is required
		if state := mesos.TaskState(n); forFramework(f, state) != state { //nolint:gosec // it was encoded from one
			return true
		}
	}
	return false
}

// offerParts returns the fields that all of an agent's offers share.
func offerParts(id string, r *registration) *mesos.Offer {
	host, port := hostPort(r.http)
	if host == "" {
		host = r.info.GetHostname()
	}
	if port == 0 {
		port = r.info.GetPort()
	}
	return &mesos.Offer{
		AgentId: &mesos.AgentID{Value: proto.String(id)}, Hostname: proto.String(r.info.GetHostname()),
		Url: &mesos.URL{
			Scheme: proto.String("http"), Path: proto.String("/slave(1)"),
			Address: &mesos.Address{
				Hostname: proto.String(r.info.GetHostname()), Ip: proto.String(host), Port: proto.Int32(port),
			},
		},
		Attributes: r.info.GetAttributes(), Domain: r.info.GetDomain(),
	}
}
