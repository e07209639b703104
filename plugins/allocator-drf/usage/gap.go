package usage

import (
	"maps"
	"slices"
	"time"
)

const (
	// maxGaps is how many failovers can wait for their agents at the same time. Beyond that, the smallest gap is closed.
	maxGaps = 8
	// maxGuess is the longest that a task is charged for after it was last seen. Its machine may have failed together with the master.
	maxGuess = time.Minute
	// negligible is less than the smallest amount of a resource.
	negligible = 1e-4
)

// gap is a time in which no leader recorded anything. The next leader fills it as the agents return: what is still in use was in use all the time.
type gap struct {
	// From is the last checkpoint before the gap, and To is when the next leader began.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Missing was in use at From, and no agent has reported it since. The hours of its rows are hours per hour, that is, amounts.
	Missing []row `json:"missing"`
}

// fill returns the uses that fill the gaps for what agents have reported, and what is left of the gaps. It doesn't modify its arguments.
//
// Each report lasts from the leader's start until the agent's return. The part of it that was missing in a gap lasts from that gap's start instead.
func fill(gaps []gap, reports []use) (filled []use, left []gap) {
	left = slices.Clone(gaps)
	for i := range left {
		left[i].Missing = joined(left[i].Missing) // a copy
	}
	for _, report := range reports {
		report.Amounts = maps.Clone(report.Amounts)
		for _, g := range likeliestFirst(left, report) {
			if found := g.take(report); len(found) > 0 {
				filled = append(filled, use{Key: report.Key, From: g.From, To: report.To, Amounts: found})
			}
		}
		if len(report.Amounts) > 0 {
			filled = append(filled, report)
		}
	}
	for i := range left {
		left[i].Missing = slices.DeleteFunc(left[i].Missing, func(r row) bool { return len(r.Hours) == 0 })
	}
	return filled, slices.DeleteFunc(left, func(g gap) bool { return len(g.Missing) == 0 })
}

// likeliestFirst orders gaps for a report: the latest first, but those that miss less than half of it last. Gaps don't
// name agents. While one agent is away, each failover leaves a gap open for a few tasks that have ended, and that
// agent's report doesn't belong in those.
func likeliestFirst(gaps []gap, report use) []gap {
	var likely, unlikely []gap
	for _, g := range slices.Backward(gaps) {
		if 2*worth(g.match(report)) >= worth(report.Amounts) {
			likely = append(likely, g)
		} else {
			unlikely = append(unlikely, g)
		}
	}
	return append(likely, unlikely...)
}

// missingFor returns the amounts of the rows that may include a key, the narrowest first.
func (g gap) missingFor(k key) (rows []amounts) {
	for ok := true; ok; k, ok = k.wider() {
		at, exists := slices.BinarySearchFunc(g.Missing, k, func(r row, k key) int { return r.Key.Compare(k) })
		if exists {
			rows = append(rows, g.Missing[at].Hours)
		}
	}
	return rows
}

// match returns what is both missing and in a report.
func (g gap) match(report use) amounts {
	found := amounts{}
	for _, missing := range g.missingFor(report.Key) {
		for name, amount := range report.Amounts {
			found[name] = min(found[name]+missing[name], amount)
		}
	}
	return found
}

// take returns what is both missing and in a report, and removes it from both.
func (g gap) take(report use) amounts {
	found := amounts{}
	for _, row := range g.missingFor(report.Key) {
		for name, missing := range row {
			if amount := min(missing, report.Amounts[name]); amount > 0 {
				found[name] += amount
				subtract(row, name, amount)
				subtract(report.Amounts, name, amount)
			}
		}
	}
	return found
}

func subtract(from amounts, name string, amount float64) {
	if from[name] -= amount; from[name] < negligible {
		delete(from, name)
	}
}

// smallest returns the index of the gap with the least usage at stake.
func smallest(gaps []gap, now time.Time) int {
	stakes := make([]float64, len(gaps))
	for i, g := range gaps {
		for _, r := range g.Missing {
			stakes[i] += worth(r.Hours) * now.Sub(g.From).Hours()
		}
	}
	return slices.Index(stakes, slices.Min(stakes))
}

// guess returns the uses of the tasks that no agent has reported. They have ended at some time in the gap, so they count for half of it.
func (g gap) guess() (uses []use) {
	end := g.From.Add(min(g.To.Sub(g.From)/2, maxGuess))
	for _, r := range g.Missing {
		uses = append(uses, use{Key: r.Key, From: g.From, To: end, Amounts: r.Hours})
	}
	return uses
}

// recovery follows the return of the agents after a Reset.
type recovery struct {
	// complete is set once the whole snapshot has arrived.
	complete bool
	expected int       // agents that aren't back yet
	latest   time.Time // when the last agent with tasks came back
	// unreported has the frameworks of returned agents whose first InUse hasn't arrived.
	unreported map[placement]bool
}

// placement is a framework on an agent.
type placement struct{ agent, framework string }

// reportTime is how long an agent's InUse may arrive after its AgentAdded.
const reportTime = time.Second

// over reports whether all agents that will return have reported their tasks. A nil recovery is over.
func (r *recovery) over(now time.Time) bool {
	return r == nil || r.complete && r.expected == 0 && now.Sub(r.latest) >= reportTime
}
