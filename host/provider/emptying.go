package provider

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/persistent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
)

// A tenant decides how many files its volume has, so disks are emptied in the background. DESTROY changes the total at once,
// because the agent has counted on that, but its end is reported only when the data is gone. Until then, nobody can publish or
// destroy the disk.

// emptying is the part of that work that isn't saved. It belongs to the provider's loop.
type emptying struct {
	// running has the IDs of the disks that a worker has.
	running map[string]bool
	workers sync.WaitGroup
	results chan emptied
	// publishes and destructions wait for their disks.
	publishes    []*resourceprovider.Event_PublishResources
	destructions []*resourceprovider.Event_ApplyOperation
}

// emptied is a worker's result.
type emptied struct {
	disk string
	err  error
}

// needsEmptying reports whether one of the disks may still have the data of a destroyed volume.
func (s *storage) needsEmptying(disks ...*mesos.Resource) bool {
	return slices.ContainsFunc(disks, func(r *mesos.Resource) bool { return s.state.Emptying[r.GetDisk().GetSource().GetId()] != nil })
}

// awaitsEmptying reports whether the end of an operation must not be reported yet.
func (s *storage) awaitsEmptying(key string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.state.Emptying)), func(keys []string) bool { return slices.Contains(keys, key) })
}

// startEmptying starts a worker for each disk that needs one.
func (s *storage) startEmptying(ctx context.Context) {
	for r := range s.total.All() {
		id := r.Disk.Source.ID
		if s.state.Emptying[id] == nil || s.emptying.running[id] {
			continue
		}
		s.emptying.running[id] = true
		capability := s.state.Capabilities[id]
		s.emptying.workers.Go(func() {
			err := s.mount(ctx, r, capability) // the machine may have restarted
			if err == nil {
				err = s.m.empty(persistent.FolderOf(s.m.WorkDir, r))
			}
			select {
			case s.emptying.results <- emptied{id, err}:
			case <-ctx.Done():
			}
		})
	}
}

// endEmptying records that a disk is empty, and resumes the work that waited for it. After an error, the next refresh tries again.
func (s *storage) endEmptying(ctx context.Context, e emptied) error {
	if delete(s.emptying.running, e.disk); e.err != nil {
		s.m.Log.Error("disk of a destroyed volume not emptied; trying again", "name", s.Info.GetName(), "disk", e.disk, "error", e.err)
		return nil
	}
	keys := s.state.Emptying[e.disk]
	delete(s.state.Emptying, e.disk)
	if err := s.save(); err != nil {
		return err
	}
	for _, key := range slices.DeleteFunc(keys, s.awaitsEmptying) {
		s.m.countersOf(s.id()).add(operationMetric(mesos.Offer_Operation_DESTROY, mesos.OperationState_OPERATION_FINISHED), 1)
		if err := s.postEnd(key); err != nil {
			return err
		}
	}
	publishes, destructions := s.emptying.publishes, s.emptying.destructions
	s.emptying.publishes, s.emptying.destructions = nil, nil
	for _, p := range publishes {
		s.publishWhenEmpty(ctx, p)
	}
	for _, op := range destructions {
		if err := s.begin(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

func (s *storage) publishWhenEmpty(ctx context.Context, p *resourceprovider.Event_PublishResources) {
	if !s.needsEmptying(p.GetResources()...) {
		s.published(p.GetUuid(), s.publish(ctx, p.GetResources()))
		return
	}
	s.ifOpen(func() { // launches that have given up must not pile up
		s.emptying.publishes = slices.DeleteFunc(append(s.emptying.publishes, p), func(p *resourceprovider.Event_PublishResources) bool {
			return s.publishing[string(p.GetUuid().GetValue())] == nil
		})
	})
}

func (s *storage) pending(uuid []byte) agent.ProviderStatus {
	return agent.ProviderStatus{Provider: s.id(), Operation: uuid, State: mesos.OperationState_OPERATION_PENDING}
}
