package drf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/offer"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// reasonMoreRoles means that an explanation is incomplete.
const reasonMoreRoles allocator.ReasonCode = "more_roles"

// Explain implements allocator.Allocator.
func (a *Allocator) Explain(r allocator.ExplainRequest) (allocator.Explanation, error) {
	out := allocator.Explanation{Framework: r.Framework}
	f := a.cluster.Frameworks[r.Framework]
	switch {
	case f == nil || !f.Known:
		out.Reasons = []allocator.Reason{{Code: allocator.ReasonUnknownFramework, Text: fmt.Sprintf("Framework %s hasn't subscribed.", r.Framework)}}
		return out, nil
	case !f.Active:
		out.Reasons = append(out.Reasons, allocator.Reason{Code: allocator.ReasonInactive, Text: "The framework is disconnected."})
	}
	if len(a.cluster.AgentList) == 0 {
		out.Reasons = append(out.Reasons, allocator.Reason{Code: allocator.ReasonNoAgents, Text: "No agents are registered."})
	}
	a.cluster.Resume(r.Now)
	a.cluster.Tree.Freshen()
	if a.paused(r.Now) {
		out.Reasons = append(out.Reasons, allocator.Reason{Code: allocator.ReasonPaused, Until: a.recovery.until, Text: fmt.Sprintf(
			"The master is new, and quotas need to know what's running: offers wait until %.0f%% of the agents are back. Still missing: %d.",
			100*a.config.recoveryFactor(), a.recovery.expected)})
		return out, nil
	}
	some := a.explainable(f)
	for _, c := range f.Clients[:some] {
		if c.Subscribed {
			out.Reasons = append(out.Reasons, a.explainRole(r.Now, c)...)
		}
	}
	if more := len(f.Clients) - some; more > 0 {
		out.Reasons = append(out.Reasons, allocator.Reason{
			Code: reasonMoreRoles, Text: fmt.Sprintf("%d more roles of the framework aren't explained: that would delay everybody's offers.", more),
		})
	}
	slices.SortStableFunc(out.Reasons, func(x, y allocator.Reason) int {
		return cmp.Or(cmp.Compare(priority(x), priority(y)), cmp.Compare(y.Agents, x.Agents), cmp.Compare(x.Role, y.Role), cmp.Compare(x.Code, y.Code))
	})
	for i := maxWithExamples; i < len(out.Reasons); i++ {
		out.Reasons[i].Examples = nil
	}
	return out, nil
}

// maxWithExamples is how many reasons name their agents. A framework can have thousands of roles.
const maxWithExamples = 100

// maxExplained is how many agents and clients one explanation may look at. Nobody gets offers in the meantime.
const maxExplained = 100_000

// explainable returns how many of a framework's roles there is time to explain, which is at least one.
func (a *Allocator) explainable(f *cluster.Framework) int {
	each := 1 // the work for one role
	for _, ag := range a.cluster.AgentList {
		each += 1 + ag.AvailableBytes()/cluster.FitBytes
	}
	a.cluster.Tree.Root.Each(func(*cluster.Client) bool {
		each++
		return true
	})
	return min(len(f.Clients), max(1, maxExplained/each))
}

// priority sorts reasons that prevent all offers first, then those that concern some agents.
func priority(r allocator.Reason) int {
	switch {
	case r.Code == allocator.ReasonShare:
		return 2
	case r.Agents > 0:
		return 1
	default:
		return 0
	}
}

// tally counts the agents that a reason applies to.
type tally struct {
	agents int
	first  []string // IDs of the first few
	until  time.Time
}

// explainRole returns what keeps agents from being offered to the framework in one of its roles.
func (a *Allocator) explainRole(now time.Time, c *cluster.Client) []allocator.Reason {
	var out []allocator.Reason
	if c.Suppressed {
		out = append(out, allocator.Reason{
			Code: allocator.ReasonSuppressed, Role: c.Role,
			Text: fmt.Sprintf("The framework has suppressed offers in role %s. It gets none until it revives the role.", c.Role),
		})
	}
	if r := a.requests.Of(c); r != nil {
		code, text := a.requests.WhyWaiting(now, r)
		out = append(out, allocator.Reason{Code: code, Role: c.Role, Text: text})
	}
	tallies := make(map[allocator.ReasonCode]*tally)
	for _, ag := range a.cluster.AgentList {
		v := a.offers.Fit(now, c, ag, &offer.Reduction{})
		code := v.Reason
		if code == "" {
			code = allocator.ReasonShare // it could be offered, but others come first or the next cycle hasn't started
		}
		if !ag.Kept.IsEmpty() && (code == allocator.ReasonNothingFree || code == allocator.ReasonTooSmall) {
			code = allocator.ReasonKept
		}
		t := tallies[code]
		if t == nil {
			t = &tally{until: v.Until}
			tallies[code] = t
		}
		if t.agents++; t.agents <= allocator.MaxExamples {
			t.first = append(t.first, ag.ID)
		}
		if v.Until.Before(t.until) {
			t.until = v.Until
		}
	}
	for code, t := range tallies {
		if code != allocator.ReasonShare {
			out = append(out, a.reason(code, c, t))
		}
	}
	return a.explainShare(c, tallies, out)
}

func (a *Allocator) reason(code allocator.ReasonCode, c *cluster.Client, t *tally) allocator.Reason {
	r := allocator.Reason{Code: code, Role: c.Role, Agents: t.agents, Examples: t.first, Until: t.until}
	if t.agents == 1 {
		r.Agent = t.first[0]
	}
	r.Text = a.words(code, c)
	return r
}

func (a *Allocator) words(code allocator.ReasonCode, c *cluster.Client) string {
	switch code {
	case allocator.ReasonAgentInactive:
		return "Disconnected, draining, deactivated, or refusing new tasks."
	case allocator.ReasonRegion:
		return "In a different region than the masters, and the framework lacks the capability REGION_AWARE."
	case allocator.ReasonCapability:
		return "The framework lacks a capability for what's there (GPU_RESOURCES, REVOCABLE_RESOURCES or" +
			" RESERVATION_REFINEMENT), or the agent lacks MULTI_ROLE or HIERARCHICAL_ROLE."
	case allocator.ReasonConstraint:
		return "Ruled out by the framework's offer constraints."
	case allocator.ReasonNothingFree:
		return "Everything is in use or offered."
	case allocator.ReasonKept:
		return "What's free is kept for a request that doesn't fit yet."
	case allocator.ReasonReserved:
		return fmt.Sprintf("What's free, or nearly all of it, is reserved for roles other than %s and its ancestors.", c.Role)
	case allocator.ReasonTooSmall:
		if c.CountsRanges && c.Limited() {
			return fmt.Sprintf("Less is free than the minimum for an offer (%s). A role with a limit must leave up to %d ports to others.",
				minimumText(a, c), cluster.MaxSparePorts)
		}
		return "Less is free than the minimum for an offer (" + minimumText(a, c) + ")."
	case allocator.ReasonFiltered:
		if limits := c.Node.Quota.DescribeLimits(a.cluster.Names); len(limits) > 0 {
			return fmt.Sprintf("The framework has declined what's free within its quota limit: %.1000s.", strings.Join(limits, ", "))
		}
		return "The framework has declined what's free. It gets new offers when its filters expire."
	case allocator.ReasonQuotaLimit:
		return fmt.Sprintf("A quota limit is reached: with offers, %.1000s.", strings.Join(c.Node.Quota.DescribeLimits(a.cluster.Names), ", "))
	case allocator.ReasonQuotaHeadroom:
		return "What's free is kept for the quota guarantees of other roles."
	default:
		return strings.ReplaceAll(string(code), "_", " ") + "."
	}
}

func minimumText(a *Allocator, c *cluster.Client) string {
	var sets []string
	for _, q := range a.cluster.Minimum(c) {
		sets = append(sets, q.String())
	}
	return strings.Join(sets, " or ")
}

// explainShare adds the client's place in the order, if others getting offers first is a reason.
func (a *Allocator) explainShare(c *cluster.Client, tallies map[allocator.ReasonCode]*tally, out []allocator.Reason) []allocator.Reason {
	t := tallies[allocator.ReasonShare]
	if !c.Wants() || (t == nil && tallies[allocator.ReasonNothingFree] == nil) {
		return out
	}
	before := 0
	a.cluster.Tree.Root.Each(func(other *cluster.Client) bool {
		if other == c {
			return false
		}
		before++
		return true
	})
	role := a.cluster.Tree.Roles[c.Role]
	r := allocator.Reason{Code: allocator.ReasonShare, Role: c.Role}
	if t != nil {
		r.Agents, r.Examples = t.agents, t.first
		r.Text = "Can be offered in the next cycle. "
	} else if before == 0 {
		return out // nobody is ahead of it; it just has to wait until something is free
	}
	r.Text += fmt.Sprintf("Frameworks with a higher priority: %d. Share of role %s: %.4f (weight %g), of the framework: %.4f.",
		before, c.Role, role.Share*role.Weight, role.Weight, c.Node.Share)
	return append(out, r)
}

// Shares implements allocator.ShareReporter.
func (a *Allocator) Shares(r allocator.SharesRequest) ([]allocator.Share, error) {
	a.requests.UpdateFairShares(r.Now)
	waiters := make(map[string][]allocator.Waiter)
	for _, one := range a.requests.All {
		w := a.requests.Waiter(r.Now, one)
		a.preemptor.Describe(r.Now, one, &w)
		waiters[one.Client.Role] = append(waiters[one.Client.Role], w)
	}
	roles := cluster.SetOf(slices.Collect(maps.Keys(a.cluster.Quotas.Roles)))
	for role, n := range a.cluster.Tree.Roles {
		if !n.Occupied.IsZero() || len(waiters[role]) > 0 {
			roles[role] = true
		}
	}
	for role := range a.cluster.Terms {
		roles[role] = true
	}
	borrowed := map[string]vector.Vector{}
	for _, ag := range a.cluster.AgentList {
		for _, l := range ag.Loans {
			if l.Task != "" {
				borrowed[l.Role] = borrowed[l.Role].Plus(l.Amounts)
			}
		}
	}
	var out []allocator.Share
	for _, role := range slices.Sorted(maps.Keys(roles)) {
		out = append(out, a.shareOf(role, waiters[role], borrowed[role]))
	}
	return out, nil
}

func (a *Allocator) shareOf(role string, waiters []allocator.Waiter, borrowed vector.Vector) allocator.Share {
	slices.SortFunc(waiters, func(x, y allocator.Waiter) int {
		return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.Framework, y.Framework))
	})
	names, quotas := a.cluster.Names, a.cluster.Quotas
	s := allocator.Share{Role: role, Waiters: waiters, Borrow: a.cluster.Terms[role].Borrow, Borrowed: borrowed.ByName(names)}
	held, borrowable := quotas.HeldBack(quotas.Of(role))
	s.HeldBack, s.Borrowable = held.ByName(names), borrowable.ByName(names)
	if q := quotas.Roles[role]; q != nil {
		s.Fair = q.Guarantee.ByName(names) // for a role without frameworks
		s.Lendable, s.Lent = q.LendingLimit.ByName(names), quotas.Lent(q).ByName(names)
	}
	if n := a.cluster.Tree.Roles[role]; n != nil {
		s.Fair = n.Fair.ByName(names)
	}
	return s
}
