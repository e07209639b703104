package events

import (
	"context"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// outbox has the encoded events that a subscriber hasn't read yet. It lets a stream keep up with the feed while the client reads
// the snapshot or a burst of events. Otherwise, changes that the client can't even see would count against it meanwhile.
type outbox struct {
	room  *auth.Shares
	who   auth.Principal
	ready chan struct{} // has a value when there may be records

	mu      sync.Mutex
	records []record
}

// record is an encoded event.
type record struct {
	data []byte
	done func() // called when it has been written or dropped
}

// put adds a record. If the principal has no room for it, put waits until it has been written.
func (o *outbox) put(ctx context.Context, data []byte) error {
	const overhead = 128
	if release := o.room.TryTake(o.who, int64(cap(data)+overhead)); release != nil {
		o.add(record{data, release})
		return nil
	}
	written := make(chan struct{})
	o.add(record{data, func() { close(written) }})
	select {
	case <-written:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (o *outbox) add(r record) {
	o.mu.Lock()
	o.records = append(o.records, r)
	o.mu.Unlock()
	select {
	case o.ready <- struct{}{}:
	default:
	}
}

// empty calls write for each record. If a write fails, it drops the remaining records.
func (o *outbox) empty(write func([]byte) error) (err error) {
	o.mu.Lock()
	records := o.records
	o.records = nil
	o.mu.Unlock()
	for i, r := range records {
		if records[i] = (record{}); err == nil {
			err = write(r.data)
		}
		r.done()
	}
	return err
}
