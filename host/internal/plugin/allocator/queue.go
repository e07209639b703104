package allocator

import (
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry/timing"
	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// entry is either an update or a batch of answers.
type entry struct {
	seq     uint64
	update  contract.Update // nil for answers
	answers []contract.Answer
}

// lane is the updates for one agent that may be merged with each other. InUse has its own, because it alternates with Recovered.
type lane struct {
	agent string
	inUse bool
}

// queue holds what the plugin hasn't been sent yet. Consecutive updates for one agent are merged where the result means
// the same. A queue that overflows is emptied, and the plugin needs a new snapshot.
type queue struct {
	limit int
	waits timing.Timer // how long the oldest entry had waited when it was taken

	mu      sync.Mutex
	live    bool   // false while no plugin is connected; entries are dropped then
	lost    bool   // the queue has overflowed
	floor   uint64 // the snapshot includes updates up to this sequence
	merging bool   // the floor is known, so updates below and above it can't be merged by mistake
	entries []entry
	oldest  time.Time     // when the first entry was added
	latest  map[lane]int  // the index of the latest entry, if others may be merged into it
	wake    chan struct{} // has capacity 1
}

func newQueue(limit int) *queue {
	return &queue{limit: limit, wake: make(chan struct{}, 1)}
}

// open empties the queue and starts collecting. Call skipTo next.
func (q *queue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.live, q.lost, q.floor, q.merging = true, false, 0, false
	q.entries, q.latest = nil, map[lane]int{}
}

// skipTo drops updates up to the sequence of a snapshot, including later arrivals: the master takes a snapshot of its
// state, which can be ahead of the updates that it has sent.
func (q *queue) skipTo(sequence uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.floor, q.merging = sequence, true
	q.entries = slices.DeleteFunc(q.entries, func(e entry) bool { return e.update != nil && e.seq <= sequence })
	clear(q.latest)
}

// close empties the queue and makes it drop everything until open is called.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.live, q.entries, q.latest = false, nil, nil
}

func (q *queue) update(seq uint64, u contract.Update) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.live || q.lost || seq <= q.floor {
		return
	}
	agent, mergeable := agentOf(u)
	_, inUse := u.(contract.InUse)
	if at, ok := q.latest[lane{agent, inUse}]; ok && mergeable && q.merging {
		if merged, ok := merge(q.entries[at].update, u); ok {
			q.entries[at] = entry{seq: q.entries[at].seq, update: merged}
			q.advance(seq)
			q.signal()
			return
		}
	}
	q.push(entry{seq: seq, update: u})
	if agent != "" && q.latest != nil {
		delete(q.latest, lane{agent, true}) // a later InUse must not overtake this entry
		q.latest[lane{agent, inUse}] = len(q.entries) - 1
	}
}

// advance raises the last entry's sequence to seq, which the entries reach together.
func (q *queue) advance(seq uint64) {
	if n := len(q.entries); n > 0 && q.entries[n-1].seq < seq {
		q.entries[n-1].seq = seq
	}
}

func (q *queue) answer(answers []contract.Answer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.live || q.lost || len(answers) == 0 {
		return
	}
	var seq uint64
	if n := len(q.entries); n > 0 {
		seq = q.entries[n-1].seq
	}
	q.push(entry{seq: seq, answers: answers})
	// The plugin must see the answer that created an offer before it sees that the offer's resources were recovered.
	clear(q.latest)
}

func (q *queue) push(e entry) {
	if len(q.entries) == 0 {
		q.oldest = time.Now()
	}
	q.entries = append(q.entries, e)
	if len(q.entries) > q.limit {
		q.lost, q.entries, q.latest = true, nil, nil
	}
	q.signal()
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take removes and returns all entries. lost reports whether the queue has overflowed.
func (q *queue) take() (entries []entry, lost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if entries, q.entries = q.entries, nil; len(entries) > 0 {
		q.waits.Add(time.Since(q.oldest))
	}
	clear(q.latest)
	return entries, q.lost
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries)
}

// agentOf returns the agent that an update is about, or "", and whether such updates can be merged.
func agentOf(u contract.Update) (agent string, mergeable bool) {
	switch u := u.(type) {
	case contract.AgentAdded:
		return u.Agent.ID, false
	case contract.AgentChanged:
		return u.Agent.ID, true
	case contract.AgentRemoved:
		return u.ID, false
	case contract.Allocated:
		return u.Agent, false
	case contract.Recovered:
		return u.Agent, true
	case contract.InUse:
		return u.Agent, true
	case contract.Converted:
		return u.Agent, false
	case contract.Borrowed:
		return u.Agent, false
	case contract.Returned:
		return u.Agent, false
	case contract.OfferSettled:
		return u.Agent, false
	default:
		return "", false
	}
}

// merge combines two consecutive updates for an agent into one with the same meaning, if there is one.
func merge(first, second contract.Update) (contract.Update, bool) {
	switch b := second.(type) {
	case contract.AgentChanged:
		if a, ok := first.(contract.AgentChanged); ok {
			b.ClearFilters = b.ClearFilters || a.ClearFilters
			return b, true
		}
	case contract.InUse:
		a, ok := first.(contract.InUse)
		return b, ok && a.Framework == b.Framework
	case contract.Recovered:
		a, ok := first.(contract.Recovered)
		if !ok || a.Framework != b.Framework || a.Filter != nil || b.Filter != nil || a.Offered != 0 || b.Offered != 0 {
			return nil, false
		}
		sum, err := a.Resources.Add(b.Resources)
		if err != nil {
			return nil, false
		}
		b.Resources = sum
		return b, true
	}
	return nil, false
}
