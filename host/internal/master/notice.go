package master

import "github.com/mezzo-cluster/mezzo/sdk/allocator"

// Notices are the allocator's requests to take back borrowed resources. The master ignores tasks that don't borrow, and batches from
// other generations than that of the latest AllocatorReady.
type Notices struct {
	Generation uint64
	Batch      []allocator.Notice
}

// subject keeps them in order with each other, so that a withdrawal never overtakes its notice.
func (Notices) subject(*Master) subject { return subject{kind: subjectAllocator} }

func (ev Notices) handle(*Master) {}
