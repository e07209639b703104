package provider

import (
	"context"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
)

// Tenants share a provider, and a driver can take minutes. So the provider's loop never calls the driver: workers do, one at a time for
// each disk. Only the loop touches the state and the total.

// workers tracks the running workers and the requests that wait for them. It isn't saved, and it belongs to the provider's loop.
type workers struct {
	group   sync.WaitGroup
	results chan func() error
	// busy holds the IDs of the disks that workers are using.
	busy map[string]bool
	// These requests wait until their disk is free. publishes is keyed by disk.
	publishes    map[string][]*resourceprovider.Event_PublishResources
	destructions []*resourceprovider.Event_ApplyOperation
	// listing is set while a worker asks the driver for its disks. stale is set if an operation may have changed them since then.
	listing, stale bool
}

// background runs work in a new worker, which has exclusive use of disk, if one is given. Afterwards, the loop calls the function that work
// returns, and then resumes the requests that were waiting for the disk.
func (s *storage) background(ctx context.Context, disk string, work func() (then func() error)) {
	if disk != "" {
		s.workers.busy[disk] = true
	}
	s.workers.group.Go(func() {
		then := work()
		if ctx.Err() != nil { // the result says nothing about the driver
			return
		}
		select {
		case <-ctx.Done():
		case s.workers.results <- func() error {
			delete(s.workers.busy, disk)
			if err := then(); err != nil || disk == "" {
				return err
			}
			return s.resume(ctx, disk)
		}:
		}
	})
}

// mustWait reports whether a disk is in use by a worker or may still hold a destroyed volume's data.
func (s *storage) mustWait(disk string) bool {
	return s.workers.busy[disk] || s.state.Emptying[disk] != nil
}

// resume starts the requests that are waiting for a disk, until the disk is busy again.
func (s *storage) resume(ctx context.Context, disk string) error {
	w := &s.workers
	for len(w.publishes[disk]) > 0 && !s.mustWait(disk) {
		next := w.publishes[disk][0]
		if w.publishes[disk] = w.publishes[disk][1:]; len(w.publishes[disk]) == 0 {
			delete(w.publishes, disk)
		}
		s.publish(ctx, disk, next)
	}
	n := slices.IndexFunc(w.destructions, func(op *resourceprovider.Event_ApplyOperation) bool { return destroyed(op) == disk })
	if n < 0 || s.mustWait(disk) {
		return nil
	}
	op := w.destructions[n]
	w.destructions = slices.Delete(w.destructions, n, n+1)
	return s.begin(ctx, op)
}

// destroyed returns the ID of the disk that an operation deletes, or "".
func destroyed(op *resourceprovider.Event_ApplyOperation) string {
	return op.GetInfo().GetDestroyDisk().GetSource().GetDisk().GetSource().GetId()
}

// queuePublish publishes a disk as soon as it's free. Publish names one volume in each event.
func (s *storage) queuePublish(ctx context.Context, p *resourceprovider.Event_PublishResources) {
	disk := p.GetResources()[0].GetDisk().GetSource().GetId()
	if !s.mustWait(disk) {
		s.publish(ctx, disk, p)
		return
	}
	s.ifOpen(func() { // launches that have given up must not pile up
		s.workers.publishes[disk] = slices.DeleteFunc(append(s.workers.publishes[disk], p), func(p *resourceprovider.Event_PublishResources) bool {
			return s.publishing[string(p.GetUuid().GetValue())] == nil
		})
	})
}
