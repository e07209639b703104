package master

import (
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Rescissions are the allocator's requests to rescind offers. The master ignores those that match no outstanding offer,
// and batches from other generations than that of the latest AllocatorReady.
type Rescissions struct {
	Generation uint64
	Batch      []allocator.Rescission
}

// maxBeforeRescissions is how many of the allocator's batches may be waiting before the master drops Rescissions. They
// get no answer, so nothing else keeps an allocator from filling the master's memory with them.
const maxBeforeRescissions = 100

// subject keeps them in order with proposals, so that they never hit an offer that was proposed later.
func (Rescissions) subject(*Master) subject { return subject{kind: subjectAllocator} }

func (ev Rescissions) handle(m *Master) {
	loop.Each(m.budget, ev.Batch, func(r allocator.Rescission) {
		if !m.allocator.Ready || ev.Generation != m.allocator.Generation {
			return
		}
		m.offersOn.each(r.Agent, func(o *Offer) {
			if o.Framework == r.Framework && !o.accepted {
				m.returnOffer(o, true, nil)
			}
		})
	})
}
