package master

import (
	"unique"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An agent that reconnects reports all its tasks, and is refused if they take too much memory. So the master must never
// launch more than an agent can report, or a tenant could lock the agent out.

// occupant is a principal on the agents that share limits.
type occupant struct{ principal, peer string }

// tenancy says whose limit a task or an executor counts against. It is zero unless this master has launched it.
type tenancy = unique.Handle[occupant]

// launchedBytes sums up how much memory reports would need for what this master has launched.
type launchedBytes struct {
	ofTenant map[occupant]int
	onPeer   map[string]int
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
	if l.ofTenant[t] += size; l.ofTenant[t] == 0 {
		delete(l.ofTenant, t)
	}
	if l.onPeer[t.peer] += size; l.onPeer[t.peer] == 0 {
		delete(l.onPeer, t.peer)
	}
}

// checkTenancy returns an error unless there is room for a launch. A tenant can have two fifths of the room that others leave.
// The rest is for later tenants, and for the frameworks and operations in reports.
func (x *acceptance) checkTenancy(l *launching) error {
	t, more := occupant{x.f.Principal, x.agent.peer}, 0
	if t.peer == "" {
		return nil // agents on the master's machine have no limit
	}
	for _, task := range l.tasks {
		task.tenancy, more = unique.Make(t), more+reportedSize(task.Encoded, task.Resources)
	}
	if e := l.executor; e != nil {
		e.tenancy, more = unique.Make(t), more+reportedSize(e.Encoded, e.Resources)
	}
	own := x.m.launched.ofTenant[t]
	others := x.m.launched.onPeer[t.peer] - own + x.m.present(holder{aPeer, t.peer})
	if own+more > (x.m.cfg.MaxAgentBytes-others)/5*2 {
		return mesosErrorf("Principal '%s' has too many or too large tasks on this agent and those with the same certificate: "+
			"acknowledge the tasks that have ended, or use other agents (an operator can raise max_agents_per_certificate)", t.principal)
	}
	return nil
}
