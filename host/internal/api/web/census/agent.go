package census

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Agent is an agent, with what lists show of it. It never changes.
type Agent struct {
	ID, Name string
	// Status is "active", "deactivated", "draining", "drained", "refusing", "disconnected", "recovering" or "unreachable".
	Status string
	// Registered is nil unless the agent is registered.
	Registered *master.Agent
	// Attributes include the region and the zone.
	Attributes map[string]string
	Usage
	Text Text

	roles []roleUsage
	since int64 // when it got its Status, its description and its total
}

// Usage says what resources are used for. Idle is what is neither used nor offered on agents that take tasks.
type Usage struct{ Total, Used, Offered, Reserved, Idle Amounts }

// Add adds another Usage, or subtracts it if times is -1.
func (u *Usage) Add(o Usage, times int) {
	u.Total.add(o.Total, times)
	u.Used.add(o.Used, times)
	u.Offered.add(o.Offered, times)
	u.Reserved.add(o.Reserved, times)
	u.Idle.add(o.Idle, times)
}

type roleUsage struct {
	role string
	Usage
}

// Roles yields what each role has on the agent.
func (a *Agent) Roles(yield func(string, Usage) bool) {
	for _, r := range a.roles {
		if !yield(r.role, r.Usage) {
			return
		}
	}
}

// maxAttributes is how many of an agent's attributes are shown, and how many of a task's labels are searched.
const maxAttributes = 32

// newAgent returns a registered agent. old is what it was before, or nil.
func newAgent(from *master.Agent, old *Agent) *Agent {
	a := &Agent{ID: from.ID, Name: Short(from.Hostname), Status: "disconnected", Registered: from}
	switch d := from.Deactivation; {
	case from.Active:
		a.Status = "active"
	case !from.Connected:
	case d.DrainInfo() != nil:
		a.Status = strings.ToLower(d.DrainInfo().GetState().String())
	case d != nil:
		a.Status = "deactivated"
	case from.Refusal() != "":
		a.Status = "refusing"
	default:
		a.Status = "recovering"
	}
	if old != nil && old.Registered != nil && old.Registered.AgentDescription == from.AgentDescription {
		a.Attributes, a.Text = old.Attributes, old.Text
	} else {
		a.describe(from.AgentDescription)
	}
	a.measure(func(string) bool { return true })
	return a
}

func (a *Agent) describe(d *master.AgentDescription) {
	a.Attributes = map[string]string{}
	fields := []string{a.Name, a.ID}
	add := func(name, value string) {
		if value != "" {
			a.Attributes[Short(name)] = Short(value)
			fields = append(fields, name+"="+value)
		}
	}
	add("region", d.Region)
	add("zone", d.Zone)
	for _, x := range d.Attributes[:min(len(d.Attributes), maxAttributes)] {
		add(x.Name, x.Value())
	}
	a.Text = TextOf(fields...)
}

// measure adds up the resources that are neither reserved for nor allocated to a hidden role.
func (a *Agent) measure(visible func(role string) bool) {
	a.Usage, a.roles = Usage{}, nil
	places := map[string]int{}
	of := func(role string) *Usage {
		if _, ok := places[role]; !ok {
			places[role], a.roles = len(a.roles), append(a.roles, roleUsage{role: role})
		}
		return &a.roles[places[role]].Usage
	}
	hidden := func(r resource.Reservation) bool { return !visible(r.Role) }
	each := func(list resource.Resources, add func(int, resource.Resource)) {
		for r := range list.NonRevocable().All() {
			if i := slices.Index(Resources(), r.Name); i >= 0 && (r.Role == "" || visible(r.Role)) && !slices.ContainsFunc(r.Reservations, hidden) {
				add(i, r)
			}
		}
	}
	each(a.Registered.Total, func(i int, r resource.Resource) {
		a.Total[i] += r.Scalar
		if n := len(r.Reservations); n > 0 {
			of(r.Reservations[n-1].Role).Reserved[i] += r.Scalar
		}
	})
	// A shared volume counts once, for the first role that uses it. If none does, it counts for the first role that it's offered to.
	var seen Volumes
	once := func(sum *resource.Scalar, r resource.Resource) {
		if !seen.repeats(a.ID, r, 1) {
			*sum += r.Scalar
		}
	}
	for _, u := range a.Registered.Uses {
		each(u.Used, func(i int, r resource.Resource) { once(&of(r.Role).Used[i], r) })
	}
	for _, u := range a.Registered.Uses {
		each(u.Offered, func(i int, r resource.Resource) { once(&of(r.Role).Offered[i], r) })
	}
	for _, r := range a.roles {
		a.Add(r.Usage, 1)
	}
	if a.Status == "active" {
		a.Idle = a.Total
		a.Idle.add(a.Used, -1)
		a.Idle.add(a.Offered, -1)
	}
}

// withoutUses returns a copy for the history, which needs only the description and the total. The rest can take megabytes.
func (a *Agent) withoutUses() *Agent {
	past := *a
	if r := a.Registered; r != nil {
		past.Registered, past.roles = &master.Agent{ID: r.ID, AgentDescription: r.AgentDescription, Total: r.Total}, nil
	}
	return &past
}

// absentAgent returns an agent that isn't registered. The master may know little about it, so it keeps its old description.
func absentAgent(id, hostname, status string, old *Agent) *Agent {
	switch {
	case old == nil:
		return &Agent{ID: id, Name: Short(hostname), Status: status, Text: TextOf(hostname, id)}
	case old.Status == status && old.Registered == nil:
		return old
	}
	return &Agent{ID: id, Name: old.Name, Status: status, Attributes: old.Attributes, Text: old.Text}
}

// alike reports whether two agents, which may be nil, differ at most in what is used and offered.
func alike(a, b *Agent) bool {
	return a != nil && b != nil && a.Status == b.Status && a.Total == b.Total && a.Text == b.Text
}
