package usage

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Options are a Recorder's settings.
type Options struct {
	// Owner is the name of the plugin that owns the documents.
	Owner string
	// PolicyInterval is the minimum time between two updates of the month's totals.
	PolicyInterval time.Duration
	Prices         map[string]float64
	Currency       string
}

// Recorder measures usage and returns the document changes to write. It isn't safe for concurrent use.
type Recorder struct {
	options Options
	store   store
	meter   meter
	// recovery tracks the agents that come back after a failover. It's nil once the gaps in the recorded usage have been closed.
	recovery *recovery
	term     term
	latest   time.Time
}

// term holds the state that is reset whenever the recorder takes over from another writer.
type term struct {
	// start is when the term began. It's zero until advance is first called in the term.
	start time.Time
	// version is the version of the last checkpoint that was written in this term, or 0.
	version uint64
	// unsaved holds the measurements that were taken out of Recorder.meter, but aren't part of a write yet.
	unsaved entries
	// pending is the write that UpdateDocuments hasn't confirmed yet, or nil.
	pending *write
	// written is when the last write was prepared, and size is its size in bytes. published is when the month's totals were last computed.
	written, published time.Time
	size               int
	// changed is set if the resources in use have changed since the last write. unpublished is set if the month's totals may be outdated.
	changed, unpublished bool
}

// entries are measurements that have to be added to the documents.
type entries struct {
	periods periods
	// reports lists what was in use on each agent that came back after a failover. A report spans from term.start to the agent's return.
	reports []use
}

// maxMeasured is how many measurements the meter may hold before addUp merges them into periods.
const maxMeasured = 1024

// NewRecorder returns a recorder that hasn't received any documents yet.
func NewRecorder(o Options) *Recorder {
	r := &Recorder{options: o}
	r.Reset()
	return r
}

// Reset discards the cluster's state and all unwritten usage. That leaves a gap in the usage since the last write. Later updates fill it.
func (r *Recorder) Reset() {
	r.meter, r.term, r.recovery = newMeter(), term{}, &recovery{unreported: map[placement]bool{}}
}

// SnapshotComplete tells the recorder that it has received the cluster's full state after a Reset.
func (r *Recorder) SnapshotComplete() {
	if r.recovery != nil {
		r.recovery.complete = true
	}
}

// TakeOver must be called when the plugin gets the right to write. It discards the usage measured so far, which another leader
// may have recorded. The recorder's view of the cluster may be stale, so it writes nothing until the next SnapshotComplete.
func (r *Recorder) TakeOver() {
	if r.term = (term{}); r.recovery == nil {
		r.recovery = &recovery{unreported: map[placement]bool{}}
	}
	r.recovery.complete = false
}

// advance returns the current time, adjusted to ignore backward clock steps of less than a second. It starts a term if there is none.
func (r *Recorder) advance(now time.Time) time.Time {
	if now = now.UTC(); now.Before(r.latest) && r.latest.Sub(now) < time.Second { // concurrent callers' times can arrive out of order
		now = r.latest
	}
	if r.latest = now; r.term.start.IsZero() {
		r.meter.restart(now)
		r.term = term{start: now, changed: true, unpublished: true, unsaved: entries{reports: r.meter.running(now)}}
	}
	return now
}

// Update applies the cluster's updates.
func (r *Recorder) Update(now time.Time, updates []allocator.Update) {
	now = r.advance(now)
	for _, u := range updates {
		switch u := u.(type) {
		case allocator.FrameworkAdded:
			r.meter.name(u.Framework)
		case allocator.FrameworkChanged:
			r.meter.name(u.Framework)
		case allocator.FrameworkRemoved:
			delete(r.meter.frameworks, u.ID)
		case allocator.AgentAdded:
			r.addAgent(now, u)
		case allocator.AgentRemoved:
			r.meter.removeAgent(now, u.ID)
			r.term.changed = true
		case allocator.InUse:
			r.occupy(now, u)
		case allocator.AgentsExpected:
			if r.recovery != nil {
				r.recovery.expected = u.Count
			}
		}
	}
	if len(r.meter.measured) > maxMeasured {
		r.addUp(now, nil)
	}
}

func (r *Recorder) addAgent(now time.Time, u allocator.AgentAdded) {
	r.meter.removeAgent(now, u.Agent.ID)
	if r.recovery == nil {
		return
	}
	for _, one := range u.Uses {
		r.recovery.unreported[placement{u.Agent.ID, one.Framework}], r.recovery.latest = true, now
	}
}

func (r *Recorder) occupy(now time.Time, u allocator.InUse) {
	o, at := r.meter.occupy(now, u), placement{u.Agent, u.Framework}
	if r.term.changed = true; r.recovery == nil || !r.recovery.unreported[at] {
		return
	}
	delete(r.recovery.unreported, at)
	reports := &r.term.unsaved.reports
	o.each(func(k key, name string, amount resource.Scalar) {
		if n := len(*reports); n == 0 || (*reports)[n-1].Key != k || !(*reports)[n-1].To.Equal(now) {
			*reports = append(*reports, use{Key: k, From: r.term.start, To: now, Amounts: amounts{}})
		}
		(*reports)[len(*reports)-1].Amounts[name] += amount.Float()
	})
}

// addUp moves the meter's measurements into the unsaved periods. It also adds the given uses.
func (r *Recorder) addUp(now time.Time, more []use) {
	all := r.term.unsaved.periods.Add(now, append(r.meter.measured, more...)...)
	for i := range all {
		all[i].Rows = fold(all[i].Rows, maxMeasured)
	}
	r.term.unsaved.periods, r.meter.measured = all, nil
}

// uses converts each row of e.periods back to a use value, so that the rows can be added to another list of periods.
func (e entries) uses() (uses []use) {
	for _, p := range e.periods {
		for _, one := range p.Rows {
			average := amounts{}
			add(average, one.Hours, 1/p.End.Sub(p.Start).Hours())
			uses = append(uses, use{Key: one.Key, From: p.Start, To: p.End, Amounts: average})
		}
	}
	return uses
}

// project returns the stored periods plus everything measured up to now, and the gaps that are still open. It doesn't modify r.
func (r *Recorder) project(now time.Time) (periods, []gap) {
	saved, unsaved := r.store.checkpoint, r.term.unsaved
	uses := slices.Concat(unsaved.uses(), r.meter.measured, r.meter.running(now))
	if w := r.term.pending; w != nil {
		uses, unsaved.reports = append(uses, w.entries.uses()...), slices.Concat(w.entries.reports, unsaved.reports)
	}
	gaps := saved.Gaps
	if r.term.version == 0 && len(saved.InUse) > 0 {
		gaps = append(slices.Clip(gaps), gap{From: saved.Time, To: r.term.start, Missing: saved.InUse})
	}
	filled, gaps := fill(gaps, unsaved.reports)
	for len(gaps) > maxGaps || len(gaps) > 0 && r.recovery.over(now) {
		i := smallest(gaps, now)
		filled = append(filled, gaps[i].guess()...)
		gaps = slices.Delete(gaps, i, i+1)
	}
	return r.store.periods.Add(now, append(uses, filled...)...), gaps
}
