package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A tenant decides how many files its volume has, so disks are emptied in the background. DESTROY changes the total at once,
// because the agent has counted on that, but its end is reported only when the data is gone. Until then, nobody can publish or
// destroy the disk.

// awaitsEmptying reports whether the end of an operation must not be reported yet.
func (s *storage) awaitsEmptying(key string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.state.Emptying)), func(keys []string) bool { return slices.Contains(keys, key) })
}

// startEmptying starts a worker for each disk that needs one.
func (s *storage) startEmptying(ctx context.Context) {
	for r := range s.total.All() {
		id := r.Disk.Source.ID
		if s.state.Emptying[id] == nil || s.workers.busy[id] {
			continue
		}
		capability := s.state.Capabilities[id]
		s.background(ctx, id, func() func() error {
			err := s.mount(ctx, r, capability) // the machine may have restarted
			if err == nil {
				err = s.m.empty(ctx, persistent.FolderOf(s.m.WorkDir, r))
			}
			return func() error { return s.endEmptying(id, err) }
		})
	}
}

// endEmptying records that a disk is empty. After an error, the next refresh tries again.
func (s *storage) endEmptying(disk string, err error) error {
	if err != nil {
		s.m.Log.Error("disk of a destroyed volume not emptied; trying again", "name", s.Info.GetName(), "disk", disk, "error", err)
		return nil
	}
	keys := s.state.Emptying[disk]
	delete(s.state.Emptying, disk)
	if err := s.save(); err != nil {
		return err
	}
	for _, key := range slices.DeleteFunc(keys, s.awaitsEmptying) {
		s.m.countersOf(s.id()).add(operationMetric(mesos.Offer_Operation_DESTROY, mesos.OperationState_OPERATION_FINISHED), 1)
		if err := s.postEnd(key); err != nil {
			return err
		}
	}
	return nil
}

func (s *storage) pending(uuid []byte) agent.ProviderStatus {
	return agent.ProviderStatus{Provider: s.id(), Operation: uuid, State: mesos.OperationState_OPERATION_PENDING}
}
