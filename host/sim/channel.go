package sim

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// channel connects a master to the allocator's process, which runs the real allocator.
type channel struct {
	w *world
	l *leader

	a *drf.Allocator // nil while it isn't running
	// generation is the current generation, or 0 if there is none. latest is the last one that was used.
	generation, latest uint64
	// down carries the snapshot, updates and answers, and up the proposals.
	down, up *pipe
	stopped  bool // the master has ended
	stalled  bool
	timer    *entry
	timerAt  time.Duration

	// pausing is set while the channel waits for the master to handle AllocatorDown before it takes a snapshot.
	pausing     bool
	snapshotSeq uint64 // sequence of the latest snapshot
	emitted     uint64 // latest update from the master
	// known and delivered are the generation and the latest update that have reached the allocator.
	known, delivered uint64
	// converted counts accepted allocations that are sent to the allocator as updates, and learned those that have
	// arrived.
	converted, learned int
	// open has the current generation's proposals that the master hasn't answered yet.
	open map[uint64]proposed

	// terms are the last that the allocator was sent. A deposed master's may be out of date.
	terms lending.Terms
	// noticed is set if the allocator has sent notices since its last snapshot. distrusts is set while it waits
	// for another snapshot.
	noticed, distrusts bool
	// afterNotice is a fault that waits for the next notice, or nil.
	afterNotice func()
}

// proposed is an allocation, and what the allocator knew when it made it.
type proposed struct {
	allocator.Allocation
	known, seq uint64
}

func newChannel(l *leader) *channel {
	return &channel{w: l.w, l: l}
}

// connectSoon starts the allocator's process after a pause.
func (c *channel) connectSoon() {
	c.w.after(c.w.between(5*time.Millisecond, 300*time.Millisecond), func() { c.connect(true) })
}

// connect sends a snapshot of the master's state, either to a fresh allocator or to the running one. The master must
// stop accepting proposals before the snapshot is taken, so that the snapshot contains everything it has accepted.
func (c *channel) connect(fresh bool) {
	if c.stopped || c.pausing || (c.a == nil && !fresh) {
		return
	}
	c.pausing, c.generation = true, 0
	if fresh {
		c.cut()
	}
	c.l.post(master.AllocatorDown{})
	c.l.settled(func() {
		c.pausing = false
		if !c.stopped {
			c.begin(fresh)
		}
	})
}

// begin continues connect once the master has handled all earlier events.
func (c *channel) begin(fresh bool) {
	stalled := func() bool { return c.stalled }
	if fresh || c.a == nil { // it may have crashed in the meantime
		cfg := drf.DefaultConfig()
		cfg.Seed = c.w.rng.Uint64()
		a, err := drf.NewAllocator(cfg)
		if err != nil {
			c.w.violate("allocator: %v", err)
			return
		}
		c.a, c.up, c.noticed = a, &pipe{w: c.w, stalled: stalled}, false
	}
	if c.down != nil {
		c.down.close()
	}
	c.down = &pipe{w: c.w, stalled: stalled}
	c.converted, c.learned = 0, 0
	c.latest++
	c.generation, c.open = c.latest, map[uint64]proposed{}
	a, generation, snapshot := c.a, c.generation, c.l.state.AllocatorSnapshot()
	c.snapshotSeq = snapshot.Sequence
	c.w.trace.begin(c.l.name+".allocator", "snapshot").num("generation", generation).num("seq", snapshot.Sequence).end()
	c.sendTerms()
	c.down.send(func() {
		c.known, c.delivered = generation, snapshot.Sequence
		c.distrustSnapshot()
		a.Reset()
		c.told(a.Update(allocator.UpdateRequest{Now: c.time(), Updates: snapshot.Updates}))
	})
	c.l.post(master.AllocatorReady{Generation: generation})
}

// cut ends the allocator's process and loses all messages on the way.
func (c *channel) cut() {
	c.timer.cancel()
	c.timer = nil
	if c.a != nil {
		c.down.close()
		c.up.close()
	}
	c.a = nil
}

// crash ends the allocator's process and starts a new one.
func (c *channel) crash() {
	if c.a == nil || c.stopped {
		return
	}
	c.cut()
	c.generation = 0
	c.l.post(master.AllocatorDown{})
	c.connectSoon()
}

// stop ends the channel together with its master.
func (c *channel) stop() {
	c.stopped = true
	c.cut()
}

// resume delivers the messages that a stall has held up.
func (c *channel) resume() {
	c.stalled = false
	if c.a != nil {
		c.down.resume()
		c.up.resume()
	}
}

// idle reports whether all messages between master and allocator have arrived.
func (c *channel) idle() bool { return c.generation != 0 && c.down.idle() && c.up.idle() && !c.stalled }

// compare checks that allocator and master agree on what is free.
func (c *channel) compare(s *master.State) {
	if !c.informed() {
		return
	}
	c.w.cover.hit("check", "allocator's books")
	for a := range s.Agents() {
		if free, known := c.a.Available(a.ID); !known || !free.Equal(a.Free.NonShared()) {
			c.w.violate("%s: agent %s has %s free, but the allocator has %s", c.l.name, a.ID, a.Free, free)
		}
	}
	if c.w.lending != nil {
		c.compareLoans(s)
	}
}

// informed reports whether the allocator has received everything and has no open proposals.
func (c *channel) informed() bool {
	return c.generation != 0 && c.known == c.generation && c.delivered == c.emitted && c.learned == c.converted &&
		len(c.open) == 0 && c.down.idle() && c.up.idle()
}

// time returns the time on the allocator's clock.
func (c *channel) time() time.Time { return epochStart.Add(c.w.now) }

// update handles an AllocatorUpdate.
func (c *channel) update(seq uint64, u allocator.Update) {
	if seq != c.emitted+1 && c.emitted != 0 {
		c.w.violate("%s: allocator update %d follows update %d", c.l.name, seq, c.emitted)
	}
	c.emitted = seq
	if c.generation == 0 || seq <= c.snapshotSeq {
		return
	}
	a := c.a
	c.down.send(func() {
		c.delivered = seq
		c.told(a.Update(allocator.UpdateRequest{Now: c.time(), Updates: []allocator.Update{u}}))
	})
}

// answer handles an AllocatorAnswer. It ignores earlier generations, whose accepted allocations are in the snapshot.
func (c *channel) answer(generation uint64, answers []allocator.Answer) {
	if generation != c.generation {
		return
	}
	for _, answer := range answers {
		p, known := c.open[answer.ID]
		if !known {
			c.w.violate("%s: allocation %d of generation %d was answered twice or never proposed", c.l.name,
				answer.ID, generation)
			return
		}
		delete(c.open, answer.ID)
		c.judge(p, answer)
	}
}

// judge forwards an answer. If the proposal is from before the current snapshot, the allocator has forgotten
// it. Then an accepted allocation is sent as an update, as the SDK does.
func (c *channel) judge(p proposed, answer allocator.Answer) {
	if !answer.Accepted() {
		c.w.cover.hit("refusal", answer.Refused[:min(len(answer.Refused), 24)])
		knew := p.seq == c.emitted && p.known == c.generation && c.converted == 0
		if f := c.w.ledger.byID[p.Framework]; f != nil && c.w.lostID(f) {
			knew = false // allocators aren't told where the former owner's tasks run
		}
		if knew && answer.Refused != "The agent is being removed" {
			c.w.violate("%s: allocation %d of %s on %s to %s was refused, though the allocator had received everything: %s",
				c.l.name, p.ID, p.Resources, p.Agent, p.Framework, answer.Refused)
		}
	}
	a := c.a
	switch {
	case p.known == c.generation:
		c.down.send(func() { c.told(a.Answer(allocator.AnswerRequest{Now: c.time(), Answers: []allocator.Answer{answer}})) })
	case answer.Accepted():
		u := allocator.Allocated{Framework: p.Framework, Agent: p.Agent, Resources: p.Resources.Allocate(p.Role)}
		updates := []allocator.Update{u}
		if p.Borrowed {
			updates = append(updates, allocator.BorrowedOffer(u))
		}
		c.converted++
		c.w.cover.hit("outcome", "allocation accepted after a new snapshot")
		c.down.send(func() {
			c.learned++
			c.told(a.Update(allocator.UpdateRequest{Now: c.time(), Updates: updates}))
		})
	}
}

// told continues after the allocator has handled a message. An error means that messages were lost or out of order.
func (c *channel) told(err error) {
	if err != nil {
		c.w.violate("%s: update allocator: %v", c.l.name, err)
		return
	}
	c.wake(time.Millisecond)
}

// wake schedules the next request for proposals, unless an earlier one is already scheduled.
func (c *channel) wake(in time.Duration) {
	at := c.w.now + in
	if c.timer != nil && c.timer.do != nil && c.timerAt <= at {
		return
	}
	c.timer.cancel()
	c.timerAt = at
	c.timer = c.w.after(in, c.allocate)
}

// allocate asks the allocator for proposals and sends them to the master.
func (c *channel) allocate() {
	c.timer = nil
	if c.a == nil || c.stopped || c.distrusts {
		return
	}
	if c.stalled {
		c.wake(100 * time.Millisecond)
		return
	}
	batch, next, err := c.a.Allocate(background(), allocator.AllocateRequest{Now: c.time(), Max: c.w.plan.proposals})
	if err != nil {
		c.w.violate("%s: allocate: %v", c.l.name, err)
		return
	}
	if len(batch) > 0 {
		c.checkQuotas(batch)
		c.propose(batch)
	}
	c.rescind()
	c.takeBack()
	switch {
	case len(batch) == c.w.plan.proposals:
		c.wake(time.Millisecond)
	case !next.IsZero():
		c.wake(max(next.Sub(c.time()), time.Millisecond))
	}
}

func (c *channel) propose(batch []allocator.Allocation) {
	known, seq := c.known, c.delivered
	c.up.send(func() {
		if c.generation == 0 {
			return // proposals between two generations are void
		}
		for _, p := range batch {
			c.open[p.ID] = proposed{Allocation: p, known: known, seq: seq}
		}
		c.l.post(master.Allocations{Generation: c.generation, Batch: batch})
	})
}
