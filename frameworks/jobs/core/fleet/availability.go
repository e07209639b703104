package fleet

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// HeadStart is how far ahead of an agent's maintenance its instances start to move away.
const HeadStart = time.Hour

// notice announces that an agent will be unavailable.
type notice struct {
	// offer is the ID of the inverse offer, which we accept once the agent has no instances.
	offer      string
	start, end time.Time
	near       bool
}

// Announce records an inverse offer for an agent's maintenance. The end time is zero if the maintenance has no planned end.
func (fl *Fleet) Announce(offer, agent string, start, end time.Time) {
	fl.notices[agent] = &notice{offer, start, end, fl.notices[agent] != nil && fl.notices[agent].near}
}

// Retract cancels the maintenance that an inverse offer announced.
func (fl *Fleet) Retract(offer string) {
	for _, n := range fl.notices {
		if n.offer == offer {
			n.end = fl.Now
		}
	}
}

// WatchNotices marks agents as leaving when their maintenance is near, and reports whether the set of leaving agents
// has changed. It accepts a leaving agent's inverse offer once the agent has no instances.
func (fl *Fleet) WatchNotices(instances map[string]*job.Instance) (changed bool) {
	if len(fl.notices) == 0 {
		return false
	}
	used := map[string]bool{}
	for _, i := range instances {
		used[i.Agent] = true
	}
	for agent, n := range fl.notices {
		near, over := !fl.Now.Before(n.start.Add(-HeadStart)), !n.end.IsZero() && !fl.Now.Before(n.end)
		changed, n.near = changed || over || near != n.near, near
		switch {
		case over:
			delete(fl.notices, agent)
			continue
		case !near:
			fl.WakeAt(n.start.Add(-HeadStart))
		case n.offer != "" && !used[agent]:
			// Once we accept the inverse offer, the master won't tell us if the maintenance is canceled. So let the
			// notice expire, unless later offers renew it.
			fl.Out.Vacated, n.offer, n.end = append(fl.Out.Vacated, n.offer), "", step.Earlier(n.end, fl.Now.Add(step.Patience))
		}
		fl.WakeAt(n.end)
	}
	slices.Sort(fl.Out.Vacated)
	return changed
}

// refusalTime is how long the scheduler avoids an agent that has refused a launch. The master also stops offering that
// agent's resources.
const refusalTime = 30 * time.Second

type refusal struct {
	reason string
	until  time.Time
}

// Refuse notes that an agent has refused a launch.
func (fl *Fleet) Refuse(agent, reason string) {
	if a := fl.Agents[agent]; a != nil {
		a.Refusal = job.Shorten(reason)
		fl.refusals[agent] = refusal{a.Refusal, fl.Now.Add(refusalTime)}
	}
}

// HasRefused reports whether an agent has refused a launch recently.
func (fl *Fleet) HasRefused(agent string) bool { return fl.refusals[agent].reason != "" }

func (fl *Fleet) applyRefusals() {
	for id, r := range fl.refusals {
		if a := fl.Agents[id]; a != nil && fl.Now.Before(r.until) {
			a.Refusal = r.reason
		} else {
			delete(fl.refusals, id)
		}
	}
}
