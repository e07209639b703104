package usage

import (
	"maps"
	"slices"
	"time"
)

const (
	// maxGaps limits how many gaps stay open, waiting for agents to return. Beyond that, the gap with the least usage is closed.
	maxGaps = 8
	// maxGuess limits how long a task is charged after it was last seen, since its machine may have failed together with the master.
	maxGuess = time.Minute
	// negligible is the threshold below which an amount counts as zero. No valid resource amount is that small.
	negligible = 1e-4
)

// gap is a period for which no leader recorded usage. When an agent returns, the next leader assumes its tasks ran for the whole gap.
type gap struct {
	// From is the last checkpoint before the gap, and To is when the next leader began.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Missing is what was in use at From and hasn't been reported by any agent since. Its rows hold resource amounts in the Hours field.
	Missing []row `json:"missing"`
}

// fill matches the agents' usage reports against the gaps. Each report covers the time from the leader's start until
// the agent's return. Reported resources that are in a gap's Missing list are backdated to the start of that gap. The
// results are the adjusted reports and the gaps that are still open. The arguments aren't modified.
func fill(gaps []gap, reports []use) (filled []use, left []gap) {
	left = slices.Clone(gaps)
	for i := range left {
		left[i].Missing = joined(left[i].Missing) // joined makes a copy, so the caller's rows aren't modified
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

// likeliestFirst sorts the gaps by how likely the report is to belong to them. It has to guess, because gaps don't name agents.
// Newer gaps come first, but gaps that match less than half of the report go last. The reason is that each failover during an
// agent's absence leaves a small gap for tasks that have ended, and the agent's report shouldn't fill those gaps.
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

// missingFor returns the amounts that g.Missing has for key k, and then for each more general key that k may have been merged into.
func (g gap) missingFor(k key) (rows []amounts) {
	for ok := true; ok; k, ok = k.wider() {
		at, exists := slices.BinarySearchFunc(g.Missing, k, func(r row, k key) int { return r.Key.Compare(k) })
		if exists {
			rows = append(rows, g.Missing[at].Hours)
		}
	}
	return rows
}

// match returns the part of the report's amounts that is also in the gap's Missing rows.
func (g gap) match(report use) amounts {
	found := amounts{}
	for _, missing := range g.missingFor(report.Key) {
		for name, amount := range report.Amounts {
			found[name] = min(found[name]+missing[name], amount)
		}
	}
	return found
}

// take is like match, but also subtracts the result from both the report and the gap.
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

// smallest returns the index of the gap with the least unreported usage.
func smallest(gaps []gap, now time.Time) int {
	stakes := make([]float64, len(gaps))
	for i, g := range gaps {
		for _, r := range g.Missing {
			stakes[i] += worth(r.Hours) * now.Sub(g.From).Hours()
		}
	}
	return slices.Index(stakes, slices.Min(stakes))
}

// guess estimates the usage of tasks that no agent has reported. They ended sometime during the gap, so they're charged for half of it.
func (g gap) guess() (uses []use) {
	end := g.From.Add(min(g.To.Sub(g.From)/2, maxGuess))
	for _, r := range g.Missing {
		uses = append(uses, use{Key: r.Key, From: g.From, To: end, Amounts: r.Hours})
	}
	return uses
}

// recovery tracks the agents that return after a Reset.
type recovery struct {
	// complete is set once the whole snapshot has arrived.
	complete bool
	expected int       // agents that aren't back yet
	latest   time.Time // the most recent time that an agent with tasks came back
	// unreported holds the (agent, framework) pairs for which the agent has returned, but the InUse update hasn't arrived yet.
	unreported map[placement]bool
}

type placement struct{ agent, framework string }

// reportTime is how long to wait for an agent's InUse updates after its AgentAdded.
const reportTime = time.Second

// over reports whether all expected agents have returned and reported their tasks. It returns true if r is nil.
func (r *recovery) over(now time.Time) bool {
	return r == nil || r.complete && r.expected == 0 && now.Sub(r.latest) >= reportTime
}
