package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Constraint is an attribute that an agent must have. The name "hostname" also matches the agent's host name.
type Constraint struct{ Name, Value string }

// String returns the constraint as NAME=VALUE.
func (c Constraint) String() string { return c.Name + "=" + c.Value }

func (c Constraint) choosesSystem() bool {
	return c.Name == "os" || c.Name == "os_version" || c.Name == "hostname"
}

// RunsWindows reports whether these are the attributes of an agent on Windows, or of one of its offers.
func RunsWindows(attributes []*mesos.Attribute) bool {
	return slices.ContainsFunc(attributes, func(a *mesos.Attribute) bool { return a.GetName() == "os" && AttributeText(a) == "windows" })
}

// meets reports whether an agent meets all constraints. Few commands work on both Unix and Windows, so an agent with Windows has to
// be asked for.
func meets(all []Constraint, hostname string, attributes []*mesos.Attribute) bool {
	if RunsWindows(attributes) && !slices.ContainsFunc(all, Constraint.choosesSystem) {
		return false
	}
	for _, c := range all {
		if c.Name == "hostname" && c.Value == hostname {
			continue
		}
		if !slices.ContainsFunc(attributes, func(a *mesos.Attribute) bool { return a.GetName() == c.Name && AttributeText(a) == c.Value }) {
			return false
		}
	}
	return true
}

// AttributeText returns the value of an attribute in Mesos's text format.
func AttributeText(a *mesos.Attribute) string {
	switch a.GetType() {
	case mesos.Value_SCALAR:
		return Amount(a.GetScalar().GetValue())
	case mesos.Value_RANGES:
		var parts []string
		for _, r := range a.GetRanges().GetRange() {
			parts = append(parts, fmt.Sprintf("%d-%d", r.GetBegin(), r.GetEnd()))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return a.GetText().GetValue()
}

// Amount formats a scalar resource with up to three decimals.
func Amount(v float64) string {
	text := strconv.FormatFloat(v, 'f', 3, 64)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}

// NoRoomError means that no agent can run a task, even when nothing else runs there.
type NoRoomError struct{ text string }

// Error returns what is missing, and how much the largest agent has.
func (e *NoRoomError) Error() string { return e.text }

// Room checks whether any agent can run a job's task, ignoring what else runs there. If none can, it returns a
// *NoRoomError. active is the number of suitable agents that are connected.
func (c *Client) Room(ctx context.Context, job Job) (active int, err error) {
	r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_AGENTS.Enum()})
	if err != nil {
		return 0, err
	}
	return room(job, machines(r.GetGetAgents()))
}

// machine has the properties of an agent that decide whether a task can run there.
type machine struct {
	hostname   string
	active     bool
	total      []*mesos.Resource
	attributes []*mesos.Attribute
}

// offer returns an offer of the whole machine.
func (m machine) offer(role string) *framework.Offer {
	return &framework.Offer{Offer: &mesos.Offer{Resources: m.total, AllocationInfo: &mesos.Resource_AllocationInfo{Role: &role}}}
}

func machines(r *master.Response_GetAgents) []machine {
	var all []machine
	for _, a := range r.GetAgents() {
		info := a.GetAgentInfo()
		all = append(all, machine{info.GetHostname(), a.GetActive(), a.GetTotalResources(), info.GetAttributes()})
	}
	for _, info := range r.GetRecoveredAgents() { // expected back after a master restart
		all = append(all, machine{info.GetHostname(), false, info.GetResources(), info.GetAttributes()})
	}
	return all
}

func room(job Job, all []machine) (active int, err error) {
	if len(all) == 0 {
		return 0, &NoRoomError{"no agent is registered"}
	}
	withWindows := append([]Constraint{{"os", "windows"}}, job.Constraints...)
	windowsFits := slices.ContainsFunc(all, func(m machine) bool { return meets(withWindows, m.hostname, m.attributes) })
	suitable := slices.DeleteFunc(all, func(m machine) bool { return !meets(job.Constraints, m.hostname, m.attributes) })
	if len(suitable) == 0 && windowsFits {
		return 0, &NoRoomError{"all suitable agents run Windows, which needs --os windows"}
	}
	if len(suitable) == 0 {
		return 0, &NoRoomError{fmt.Sprintf("no agent has %s", joined(job.Constraints))}
	}
	want, possible := job.resources(), false
	for _, m := range suitable {
		// If an agent has no resources, the user may not be allowed to see them.
		if len(m.total) == 0 || m.offer(job.role()).Fits(want...) && job.portsFit(m.offer(job.role())) {
			possible = true
			if m.active {
				active++
			}
		}
	}
	if possible {
		return active, nil
	}
	if i := slices.IndexFunc(suitable, func(m machine) bool { return m.offer(job.role()).Fits(want...) }); i >= 0 {
		return 0, &NoRoomError{missingPorts(suitable[i], job.role())}
	}
	return 0, &NoRoomError{missing(want, suitable, job.role())}
}

func joined(all []Constraint) string {
	var out []string
	for _, c := range all {
		out = append(out, c.String())
	}
	return strings.Join(out, " and ")
}

// missing returns which resources the agents don't have enough of.
func missing(want []*mesos.Resource, all []machine, role string) string {
	slices.SortFunc(want, func(a, b *mesos.Resource) int { return cmp.Compare(a.GetName(), b.GetName()) })
	var short, together []string
	for _, w := range want {
		wanted := quantity(w.GetName(), w.GetScalar().GetValue())
		if w.GetRevocable() != nil {
			wanted += " to lend"
		}
		together = append(together, wanted)
		has := func(m machine) float64 { return m.offer(role).Available(w) }
		largest := slices.MaxFunc(all, func(a, b machine) int { return cmp.Compare(has(a), has(b)) })
		if !largest.offer(role).Fits(w) {
			short = append(short, fmt.Sprintf("no agent has %s for role %s; the largest, %s, has %s",
				wanted, role, largest.hostname, Amount(has(largest))))
		}
	}
	if len(short) > 0 {
		return strings.Join(short, "; ")
	}
	return "no agent has all of " + strings.Join(together, ", ")
}

// quantity returns an amount of a resource for people, such as "32 MB of memory".
func quantity(name string, v float64) string {
	switch name {
	case "cpus", "gpus":
		unit := strings.ToUpper(name[:3])
		if v != 1 {
			unit += "s"
		}
		return Amount(v) + " " + unit
	case "mem":
		return Amount(v) + " MB of memory"
	case "disk":
		return Amount(v) + " MB of disk"
	}
	return Amount(v) + " " + name
}
