package agent

import "slices"

// The data of destroyed volumes is deleted in the background, and a tenant can destroy volumes much faster than that. So while too many of
// a principal's volumes wait to be deleted, the agent holds back the results of its DESTROY operations. The master then counts those as
// pending, and refuses further ones.

// VolumesDeleted reports that the data of all volumes that a Sync has destroyed is gone.
type VolumesDeleted struct{ Sync uint64 }

func (VolumesDeleted) event() {}

// maxUndeleted is how many of a principal's volumes can wait to be deleted before its operations have to wait, too.
const maxUndeleted = 1000

// deletions tracks the volumes whose data is being deleted.
type deletions struct {
	bySync    map[uint64][]string // the creator of each volume
	byCreator map[string]int
}

// add notes the volumes that some operations have destroyed.
func (d *deletions) add(sync uint64, operations []*operation) {
	if d.bySync == nil {
		d.bySync, d.byCreator = map[uint64][]string{}, map[string]int{}
	}
	for _, o := range operations {
		for _, creator := range o.destroyed {
			d.bySync[sync] = append(d.bySync[sync], creator)
			d.byCreator[creator]++
		}
	}
}

// delays reports whether an operation's end must not be reported yet.
func (d *deletions) delays(o *operation) bool {
	return slices.ContainsFunc(o.destroyed, func(creator string) bool { return d.byCreator[creator] > maxUndeleted })
}

func (a *Agent) volumesDeleted(sync uint64) {
	d := &a.deletions
	for _, creator := range d.bySync[sync] {
		if d.byCreator[creator]--; d.byCreator[creator] == 0 {
			delete(d.byCreator, creator)
		}
	}
	delete(d.bySync, sync)
	delayed := a.link.delayed
	a.link.delayed = nil
	a.reportOperations(delayed)
}

// reportOperations reports operations that have been saved, unless they have to wait for deletions.
func (a *Agent) reportOperations(all []*operation) {
	for _, o := range all {
		if a.deletions.delays(o) {
			a.link.delayed = append(a.link.delayed, o)
		} else {
			a.sendOperation(o)
		}
	}
}
