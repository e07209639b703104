package sim

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// In some runs, one role is guaranteed most of the cluster and lends it out. The first scheduler has that role. The others borrow.

const (
	lendEvery, lendOffset = 5, 2 // a run has lending if its seed modulo lendEvery equals lendOffset
	lendingMachine        = "cpus:3;mem:8192;disk:1000;ports:[31000-31009]"
	lendingMachineCPUs    = 3
	ownerRole             = "b"
)

var borrowerRoles = [][]string{{"*"}, {"a"}, {"a/x", "*"}}

// lendingFaults are the extra faults for simulation runs with lending.
var lendingFaults = []fault{
	{"lending terms changed by an operator", (*world).changeTerms},
	{"allocator or master lost while taking back", (*world).interruptTakeBack},
	{"drain announced", (*world).announceDrain}, // drains cause notices too
}

// lendingRun is the state of a simulation run with lending.
type lendingRun struct {
	guarantee float64 // the owner's guaranteed cpus at the start and the end
	terms     lending.Terms
	// shortestNotice is the shortest notice period that the lending terms have specified so far in this run.
	shortestNotice time.Duration
	stage          stage
}

type stage uint8

const (
	stageFaults   stage = iota // faults are injected, and the cluster recovers from them
	stageReclaim               // the owner must get its guarantee back
	stageClearing              // all tasks end
	stageContest               // see contest.go
)

// planLending adapts the run's plan for lending, and gives the owner its quota and lending terms.
func (w *world) planLending() {
	p := &w.plan
	p.machines, p.schedulers = 1+w.rng.IntN(3), 2+w.rng.IntN(2)
	p.faultEvery = max(p.faultEvery, time.Second) // taking back borrowed resources takes seconds
	// Don't step the master's clock: deadlines use the wall clock, and the simulated allocator's clock wouldn't step with it.
	p.faults = slices.DeleteFunc(p.faults, func(f fault) bool { return f.name == mastersClockSteps })
	p.faults = append(p.faults, lendingFaults...)
	guarantee := float64(p.machines*lendingMachineCPUs - w.rng.IntN(2))
	w.lending = &lendingRun{guarantee: guarantee, shortestNotice: lending.DefaultNotice}
	w.registry.Quotas[ownerRole] = registry.Quota{Guarantees: map[string]float64{"cpus": w.lending.guarantee}}
	w.setTerms(w.lending.guarantee, true)
}

func (w *world) changeTerms() bool {
	w.setTerms(max(w.lending.guarantee-float64(w.rng.IntN(4)), 0), w.chance(0.8))
	return true
}

// setTerms makes the owner lend cpus, with a random notice period. Pass true to allow borrowing by frameworks that are unaware of lending.
func (w *world) setTerms(cpus float64, marked bool) {
	owner := lending.RoleTerms{Lend: map[string]float64{"cpus": cpus}, NoticeSeconds: new(float64(1+w.rng.IntN(5)) / 2)}
	w.lending.terms.Roles = map[string]lending.RoleTerms{
		ownerRole: owner, "a": {Borrow: marked}, "a/x": {}, "*": {Borrow: marked},
	}
	w.lending.shortestNotice = min(w.lending.shortestNotice, owner.Notice())
	if w.leader != nil && w.leader.channel.a != nil {
		w.leader.channel.sendTerms()
	}
}

// interruptTakeBack disturbs the allocator or the master shortly after the next notice.
func (w *world) interruptTakeBack() bool {
	return w.onLeader(func(l *leader) { l.channel.afterNotice = w.interruption(l) })
}

// interruption returns a random fault that makes a leader's allocator start over.
func (w *world) interruption(l *leader) func() {
	return []func(){l.channel.crash, func() { l.channel.connect(false) }, l.crash, l.depose}[w.rng.IntN(4)]
}

// sendTerms sends the lending terms to the allocator. It does nothing in a run without lending.
func (c *channel) sendTerms() {
	if c.w.lending == nil {
		return
	}
	c.terms = c.w.lending.terms
	data, err := json.Marshal(c.terms)
	if err != nil {
		panic("sim: encode terms: " + err.Error())
	}
	a, terms := c.a, document.Document{Data: data}
	terms.Name = lending.TermsDocument
	c.down.send(func() {
		c.told(a.UpdateDocuments(background(), document.Update{Complete: true, Put: []document.Document{terms}}))
	})
}

func (c *channel) takeBack() {
	batch, _ := c.a.TakeBack(background(), allocator.TakeBackRequest{Now: c.time(), Max: 1000}) // it can't fail
	if len(batch) == 0 {
		return
	}
	c.noticed = true
	c.l.check.loans.decided(batch)
	c.up.send(func() { c.l.post(master.Notices{Generation: c.generation, Batch: batch}) })
	if interrupt := c.afterNotice; interrupt != nil {
		c.afterNotice = nil
		c.w.after(c.w.between(0, []time.Duration{5 * time.Millisecond, 3 * time.Second}[c.w.rng.IntN(2)]), func() {
			if !c.w.calm {
				c.w.cover.hit("outcome", "taking back interrupted")
				interrupt()
			}
		})
	}
}

// distrustSnapshot asks for another snapshot, as the SDK does, if the allocator has sent notices since the previous snapshot.
// Those notices may still have been in transit when the master took the latest snapshot, so that snapshot may lack them.
func (c *channel) distrustSnapshot() {
	c.distrusts, c.noticed = c.noticed, false
	if c.distrusts {
		c.up.send(func() { c.connect(false) })
	}
}
