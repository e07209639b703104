//go:build linux

package nemesis

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// recoveryTime is how long the workloads have to return to full strength after all faults have ended.
const recoveryTime = 2 * time.Minute

// longRound is the least time in which the master gives up on an agent that is cut off. The agent's tasks may go on running.
const longRound = time.Minute

// forever is the end of a period that hasn't ended yet.
const forever = time.Duration(math.MaxInt64)

// round is one fault, or two that overlap. They end together.
type round []blow

// blow is a fault, together with its target and timing.
type blow struct {
	fault  fault
	target target
	// dice is a random number for the fault's other choices.
	dice int
	// hold is how long to wait before the next fault begins or, for the last fault, before the round ends.
	hold time.Duration
}

// play starts the workloads, and plays the rounds that next returns, until it returns none. It then lets the workloads finish.
func (g *game) play(next func() round) {
	defer g.clients.Wait()
	defer close(g.done)
	repaired := g.now()
	for _, w := range g.workloads {
		w.start()
	}
	if !g.awaitStrength(repaired) {
		return
	}
	for r := next(); r != nil; r = next() {
		awaitRollout := g.settings.accompany(r)
		g.longRounds = append(g.longRounds, sickness{period{g.now() + longRound, forever}, 0})
		g.strike(r)
		awaitRollout()
		repaired = g.now()
		g.announceRepair()
		if !g.awaitStrength(repaired) {
			return
		}
		endPeriods(g.sicknesses, g.now())
		endPeriods(g.harms, g.now())
		endPeriods(g.absences, g.now())
		endPeriods(g.longRounds, g.now())
	}
	close(g.stopping)
	g.await("all work ends", g.now(), func(w workload) error { return w.finish(g.t.Context()) })
}

// strike causes a round's faults, and then repairs them in the opposite order.
func (g *game) strike(r round) {
	var struck []int
	for _, b := range r {
		m := g.choose(b, struck)
		endPeriods(g.sicknesses, g.now())
		if len(struck) == 0 && b.fault.reach != severalMachines {
			g.sicknesses = append(g.sicknesses, sickness{period{g.now(), forever}, b.fault.sickens(m)})
		}
		struck = append(struck, m.number)
		defer g.cause(b, m)()
		for end := g.now() + b.hold; g.now() < end && g.judge(); {
			time.Sleep(min(2*time.Second, end-g.now()))
		}
	}
}

// choose returns the machine on which to cause b's fault. That's b's target, unless the target already has a fault, or
// the fault needs a master and the target doesn't run one. In those cases, it's the next suitable machine.
func (g *game) choose(b blow, struck []int) *machine {
	n := b.target.find(g, b.dice)
	for slices.Contains(struck, n) || b.fault.needsMaster && !g.hasMaster(n) {
		n = n%machines + 1
	}
	return g.machines[n]
}

// cause causes a fault. The function that it returns repairs the fault, and adds it to the timeline.
func (g *game) cause(b blow, m *machine) (repair func()) {
	from := g.now()
	g.t.Logf("%s %s (%s): %s, then wait %s", g.clock(from), m.name, b.target.name, b.fault.name, b.hold)
	undo := b.fault.cause(g, m, b.dice)
	return func() {
		undo()
		g.add("faults: "+m.name, event{period{from, g.now()}, b.fault.name, true})
	}
}

// harm notes that a fault may end a machine's tasks, from now until the cluster has recovered.
func (g *game) harm(m *machine) {
	g.harms = append(g.harms, sickness{period{g.now(), forever}, m.number})
}

func endPeriods(all []sickness, at time.Duration) {
	for i := range all {
		all[i].to = min(all[i].to, at)
	}
}

// awaitStrength waits until all workloads are fully recovered at the same time. It reports whether the test can continue.
func (g *game) awaitStrength(repaired time.Duration) bool {
	return g.await("full strength", repaired, func(w workload) error { return w.whole(g.t.Context(), repaired) })
}

func (g *game) await(what string, repaired time.Duration, check func(workload) error) bool {
	for from := g.now(); g.judge(); time.Sleep(1500 * time.Millisecond) {
		g.reviveAll()
		err := g.firstError(check)
		if err == nil {
			took := (g.now() - repaired).Round(100 * time.Millisecond)
			g.t.Logf("%s %s after %s", g.clock(g.now()), what, took)
			g.add("faults: recovery", event{period{from, g.now()}, fmt.Sprint(what, " after ", took), true})
			return g.judge()
		}
		if g.now() > repaired+recoveryTime {
			g.breach(strengthReturn, "%s: not within %s: %v", what, recoveryTime, err)
			break
		}
	}
	return false
}

// firstError returns the error of the first workload that fails check. It skips the rest, which are more expensive to check.
func (g *game) firstError(check func(workload) error) error {
	for _, w := range g.workloads {
		if err := check(w); err != nil {
			return err
		}
	}
	return nil
}
