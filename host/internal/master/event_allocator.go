package master

import "github.com/mezzo-cluster/mezzo/sdk/allocator"

// Allocations are proposals from the allocator. The master checks each one against its current state and
// answers it in an AllocatorAnswer of the same generation, in the same order. It ignores batches from other
// generations than that of the latest AllocatorReady.
type Allocations struct {
	Generation uint64
	Batch      []allocator.Allocation
}

// AllocatorReady reports that the allocator is running and has received a snapshot of the state. Each snapshot
// starts a new generation.
type AllocatorReady struct{ Generation uint64 }

// AllocatorDown reports that the allocator isn't running. Outstanding offers stay valid, but there are no new ones.
type AllocatorDown struct{}

func (AllocatorReady) subject(*Master) subject { return subject{} }
func (ev AllocatorReady) handle(m *Master) {
	m.changed()
	m.allocator = AllocatorStatus{Ready: true, Generation: ev.Generation}
}

func (AllocatorDown) subject(*Master) subject { return subject{} }
func (AllocatorDown) handle(m *Master) {
	m.changed()
	m.allocator.Ready = false
}

// AllocatorUpdate tells the allocator about a change. Each has the next greater Seq. After a snapshot with
// sequence N, an allocator needs all updates after N.
type AllocatorUpdate struct {
	Seq    uint64
	Update allocator.Update
}

// AllocatorAnswer tells the allocator which of its proposals were accepted.
type AllocatorAnswer struct {
	Generation uint64
	Answers    []allocator.Answer
}

func (AllocatorUpdate) effect() {}
func (AllocatorAnswer) effect() {}
