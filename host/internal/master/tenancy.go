package master

import (
	"unique"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An agent that reconnects reports all its tasks, their frameworks and its operations, and is refused if they take too much memory. So
// the master must never send more than an agent can report, or a tenant could lock the agent out.

// occupant is a principal on an agent, or without the agent, on all agents that share limits. The peer is empty on the master's machine.
type occupant struct{ principal, peer, agent string }

// maxTenantTasks limits a principal's tasks and executors on an agent. However small they are, each takes about 6 KB of the agent's
// memory, even if the agent refuses it. And the link must be able to queue the launches and kills of all of them.
const maxTenantTasks = 10_000

// tenancy says whose limit a task or an executor counts against. It is zero unless this master has launched it.
type tenancy = unique.Handle[occupant]

// launchedBytes sums up how much memory reports would need for what this master has launched.
type launchedBytes struct {
	ofTenant map[occupant]int
	onPeer   map[string]int
	onAgent  map[occupant]int // counts tasks and executors, not bytes
	// roles counts the tasks and executors of each principal, by their role.
	roles map[string]map[string]int
	// ranges counts the ranges of each principal's tasks and executors; see checkRanges.
	ranges map[string]int
	// frameworks tracks the frameworks that each agent with limits would report, even if an earlier master launched their tasks.
	frameworks map[presence]occupancy
}

// presence is a framework on an agent.
type presence struct{ framework, agent string }

// occupancy says how many tasks and executors a framework has on an agent, and whose limit the framework counts against.
type occupancy struct {
	tenant occupant
	count  int
}

// reportedSize returns the memory for a task or an executor in a report. Go rounds the size of a long description up by as much as
// a quarter.
func reportedSize(encoded []byte, r resource.Resources) int {
	return taskOverhead + maxStatuses + len(encoded) + max(0, len(encoded)-16<<10)/4 + excessOf(r)
}

// count adds a task or an executor, or subtracts it if n is -1.
func (l launchedBytes) count(of tenancy, encoded []byte, r resource.Resources, n int) {
	if of == (tenancy{}) {
		return
	}
	t, size := of.Value(), n*reportedSize(encoded, r)
	l.countResources(t.principal, r, n)
	l.countOnAgent(t, n)
	l.add(t, size)
}

func (l launchedBytes) countOnAgent(t occupant, n int) {
	if l.onAgent[t] += n; l.onAgent[t] == 0 {
		delete(l.onAgent, t)
	}
}

// inheritedBy returns the tenancy that a reported task or executor counts toward.
func inheritedBy(f *Framework, a *Agent) tenancy {
	return unique.Make(occupant{f.Principal, a.peer, a.ID})
}

// countInherited is like launchedBytes.count for a task or an executor that an agent has reported. Otherwise, each failover would reset a
// principal's usage. One without a proof counts only on that agent, so an agent that was taken over can't stop launches on others.
func (m *Master) countInherited(of tenancy, proven bool, size int, r resource.Resources, n int) {
	if of == (tenancy{}) {
		return
	}
	t := of.Value()
	m.launched.countOnAgent(t, n)
	if proven {
		m.chargePrincipal(t.principal, n*size)
		m.launched.countResources(t.principal, r, n)
	}
}

// add counts bytes against a tenant's limit. An agent on the master's machine can report any amount.
func (l launchedBytes) add(t occupant, size int) {
	if t.agent = ""; t.peer == "" {
		return
	}
	if l.ofTenant[t] += size; l.ofTenant[t] == 0 {
		delete(l.ofTenant, t)
	}
	if l.onPeer[t.peer] += size; l.onPeer[t.peer] == 0 {
		delete(l.onPeer, t.peer)
	}
}

// countFramework charges for a framework when its first task or executor arrives on an agent, and refunds that when the last one leaves.
// The charge is always briefSize, because the framework can change its description at any time.
func (m *Master) countFramework(at presence, of tenancy, pays *account, n int) {
	o, found := m.launched.frameworks[at]
	if !found {
		if of != (tenancy{}) {
			o.tenant = of.Value()
		} else if f := m.frameworks.tree.get(at.framework); f != nil && pays.kind == anAgent {
			o.tenant = occupant{principal: f.Principal, peer: pays.shared.name}
		}
		if o.tenant.peer == "" || n < 0 {
			return
		}
		m.launched.add(o.tenant, briefSize)
	}
	if o.count += n; o.count > 0 {
		m.launched.frameworks[at] = o
		return
	}
	delete(m.launched.frameworks, at)
	m.launched.add(o.tenant, -briefSize)
}

// checkTenancy returns an error unless there is room for a launch.
func (x *acceptance) checkTenancy(l *launching) error {
	t, more := occupant{x.f.Principal, x.agent.peer, x.agent.ID}, 0
	if err := x.m.checkTaskCount(t, len(l.tasks)); err != nil {
		return err
	}
	if t.principal == "" && t.peer == "" {
		return nil // without authentication, there are no other tenants
	}
	for _, task := range l.tasks {
		task.tenancy, more = unique.Make(t), more+reportedSize(task.Encoded, task.Resources)
	}
	if e := l.executor; e != nil {
		e.tenancy, more = unique.Make(t), more+reportedSize(e.Encoded, e.Resources)
	}
	if _, found := x.m.launched.frameworks[presence{x.f.ID, t.agent}]; !found {
		more += briefSize
	}
	return x.m.checkReportable(t, more)
}

// checkOperationTenancy returns an error if an agent's report has no room for another operation. An operation stays in the report until its
// framework acknowledges it.
func (m *Master) checkOperationTenancy(a *Agent, o *Operation) error {
	if o.ID == "" && o.source.IsEmpty() || a.peer == "" {
		return nil
	}
	parts, _ := protofield.Check(o.Encoded, (*mesos.Offer_Operation)(nil).ProtoReflect().Descriptor()) // the master has encoded it
	sent := &linkv1.Operation{FrameworkId: o.Framework, Principal: o.principal, Info: o.Encoded}
	o.peer, o.reportSize = a.peer, reportedOperationSize(sent, parts)+maxOperationMessage
	return m.checkReportable(occupant{principal: o.principal, peer: o.peer}, o.reportSize)
}

// checkReportable returns an error if a tenant may not add the given number of bytes to an agent's report. A tenant can use two fifths of
// the room that other tenants leave free. The rest is for later tenants, and for memory that counts twice while an agent reconnects.
func (m *Master) checkReportable(t occupant, more int) error {
	if t.agent = ""; t.peer == "" {
		return nil
	}
	own := m.launched.ofTenant[t]
	others := m.launched.onPeer[t.peer] - own + m.present(holder{aPeer, t.peer})
	if own+more > (m.cfg.MaxAgentBytes-others)/5*2 {
		return mesosErrorf("Principal '%s' has no room for more tasks, frameworks or operations on the agents that use this agent's certificate: "+
			"acknowledge those that have ended, or use other agents (an operator can raise max_agents_per_certificate)", t.principal)
	}
	return nil
}

// checkTaskCount returns an error if an agent would have too many tasks. If it stalled, their launches would fill its queue, and it would be
// disconnected. A principal can have half of the room that others leave.
func (m *Master) checkTaskCount(t occupant, more int) error {
	all := m.tasksOn.size(t.agent)
	if o := m.orphans[t.agent]; o != nil {
		all += len(o.tasks)
	}
	if all+more > linkv1.MaxTasks {
		return mesosErrorf("This agent may have only %d tasks: acknowledge the tasks that have ended, or use other agents", linkv1.MaxTasks)
	}
	own := m.launched.onAgent[t]
	if most := min(maxTenantTasks, (linkv1.MaxTasks-(all-own))/2); t.principal != "" && own+more > most {
		return mesosErrorf("Principal '%s' may have only %d tasks and executors on this agent: acknowledge the tasks that have ended, or use other agents",
			t.principal, most)
	}
	return nil
}

// roleShare is how much of max_principal_memory allows tasks in one more role. Tasks keep their role when their framework changes roles,
// and the allocator and every reader need memory for each role and its ancestors.
const roleShare = 64 << 10

// countResources counts the ranges and the role of a task or an executor.
func (l launchedBytes) countResources(principal string, r resource.Resources, n int) {
	addTo(l.ranges, principal, n*countRanges(r))
	for x := range r.All() { // all have the same role
		if l.roles[principal] == nil {
			l.roles[principal] = map[string]int{}
		}
		if addTo(l.roles[principal], x.Role, n); len(l.roles[principal]) == 0 {
			delete(l.roles, principal)
		}
		return
	}
}

// checkRolesInUse returns an error if a launch would give the principal or the framework tasks in too many roles.
func (x *acceptance) checkRolesInUse(parts []resource.Resources) error {
	roles, most := x.m.launched.roles[x.f.Principal], max(1, x.m.cfg.MaxPrincipalBytes/roleShare)
	if x.f.Principal != "" && roles[x.role] == 0 && len(roles) >= most {
		return mesosErrorf("Principal '%s' already has tasks in %d roles: use one of those (an operator can raise max_principal_memory)",
			x.f.Principal, len(roles))
	}
	// The next leader stops counting a framework's tasks on an agent if their resources are too large; see addApart.
	x.m.weighUse(x.agent, x.f.ID)
	size := x.agent.editUse(x.f.ID).Used.NonShared().Size()
	for _, r := range parts {
		size += r.Size()
	}
	if size > maxTotal {
		return mesosErrorf("The framework's tasks on this agent have too many different roles and resources: use fewer roles, or other agents")
	}
	return x.checkReservedInUse(parts)
}

// checkReservedInUse returns an error if a launch would make the principal's tasks on the agent use too many reservations and volumes. Each
// framework and role repeats them, and the master goes through all of that whenever the agent's resources change.
func (x *acceptance) checkReservedInUse(parts []resource.Resources) error {
	sizeOf := func(r resource.Resources) int { return r.Reserved().SharedOnce().Size() }
	size := 0
	for _, r := range parts {
		size += sizeOf(r)
	}
	if size == 0 || x.f.Principal == "" {
		return nil
	}
	for i := range x.agent.Uses {
		if u := &x.agent.Uses[i]; u.principal == x.f.Principal {
			size += sizeOf(u.Used)
		}
	}
	if size > largeUse {
		x.m.budget.End()
	}
	if size > maxTotal {
		return mesosErrorf("The tasks of principal '%s' on this agent use too many reservations and volumes: use fewer roles and frameworks, or other agents",
			x.f.Principal)
	}
	return nil
}
