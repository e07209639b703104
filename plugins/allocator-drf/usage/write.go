package usage

import (
	"bytes"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// A change in usage is written as soon as minInterval allows, because after a failover, the new leader would have
	// to guess when an unwritten change happened. If nothing changes, the checkpoint is written every maxInterval.
	minInterval, maxInterval = time.Second, 10 * time.Second
	// bytesPerSecond throttles large writes, so that they don't bloat the masters' log.
	bytesPerSecond = 16 << 10
)

// write is a list of document changes, along with the measurements that they record. The first change is the checkpoint.
type write struct {
	changes []document.Change
	entries entries
}

// Changes returns the changes that are due, or nil. The caller must write them atomically. Call Changes a few times a
// second while the plugin has the right to write. It keeps returning the same changes until UpdateDocuments shows the
// write's outcome. Writing them twice is harmless.
func (r *Recorder) Changes(now time.Time) ([]document.Change, error) {
	now = r.advance(now)
	if err := r.store.problem(); err != nil {
		return nil, err
	}
	if r.term.pending == nil && r.due(now) {
		r.term.pending = r.prepare(now)
	}
	if r.term.pending == nil {
		return nil, nil
	}
	return r.term.pending.changes, nil
}

func (r *Recorder) due(now time.Time) bool {
	t, saved := &r.term, r.store.checkpoint
	if r.recovery != nil && !r.recovery.complete {
		return false
	}
	if r.recovery.over(now) {
		r.recovery = nil
	}
	waited := now.Sub(t.written).Abs()
	switch {
	case waited < max(minInterval, time.Duration(t.size)*time.Second/bytesPerSecond):
		return false
	case r.recovery == nil && len(saved.Gaps) > 0:
		return true
	case len(r.meter.accounts)+len(r.meter.measured)+len(t.unsaved.periods)+len(t.unsaved.reports)+len(saved.InUse) > 0:
		return t.changed || waited >= maxInterval || r.mayPublish(now)
	}
	return r.publication(now, r.store.periods) != nil // the cluster is idle, so write only if the month's totals are due
}

func (r *Recorder) prepare(now time.Time) *write {
	running := r.meter.running(now)
	r.addUp(now, running)
	r.meter.restart(now)
	all, gaps := r.project(now)
	next := checkpoint{Format: format, Writes: r.store.checkpoint.Writes + 1, Time: now, Gaps: gaps}
	for _, u := range running {
		next.InUse = append(next.InUse, row{Key: u.Key, Hours: u.Amounts})
	}
	next.InUse = fit(next.InUse)
	t, owner := &r.term, r.options.Owner
	w := &write{entries: t.unsaved, changes: []document.Change{r.store.put(owner, checkpointName, encode(next))}}
	w.changes = append(w.changes, r.store.replacePeriods(owner, all)...)
	t.unsaved, t.written, t.changed, t.unpublished, t.size = entries{}, now, false, true, 0
	if totals := r.publication(now, all); totals != nil {
		w.changes = append(w.changes, r.store.put(owner, document.MonthlyUsage, totals))
		t.published, t.unpublished = now, false
	}
	for _, c := range w.changes {
		t.size += len(c.Data)
	}
	t.size = min(t.size, 2*maxBytes) // size sets the wait before the next write, so cap it: filling a gap can write a lot
	return w
}

// UpdateDocuments applies an update to the recorder's copy of the plugin's documents.
func (r *Recorder) UpdateDocuments(u document.Update) {
	r.store.apply(u)
	t, saved := &r.term, r.store.documents[checkpointName]
	outdated := func(c document.Change) bool { return c.Replaces != r.store.documents[c.Name].Version }
	switch w := t.pending; {
	case w != nil && bytes.Equal(saved.Data, w.changes[0].Data):
		t.version, t.pending = saved.Version, nil
	case t.version != 0 && t.version != saved.Version: // another leader has written a checkpoint since ours
		r.TakeOver()
	case w != nil && slices.ContainsFunc(w.changes, outdated): // the write can't succeed, so move its entries to the next write
		t.unsaved = entries{t.unsaved.periods.Add(r.latest, w.entries.uses()...), slices.Concat(w.entries.reports, t.unsaved.reports)}
		t.pending, t.changed, t.unpublished, t.published = nil, true, true, time.Time{}
	}
}
