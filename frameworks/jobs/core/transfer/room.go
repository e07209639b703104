package transfer

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Measured records what an agent has said about the size and use of an operation's volume.
func (ts *Transfers) Measured(id string, stored volume.Stored) error {
	run, err := ts.get(id)
	if err == nil {
		ts.records.NoteMeasured(ts.records.Get(run.Copies[0].Volume.Key), stored)
	}
	return err
}

func (ts *Transfers) describeRoom(s *job.VolumeStatus, r *job.LocalVolume) {
	stored := ts.records.Measured(r)
	if s.CapacityBytes, s.Grows = stored.Capacity, stored.Grows(); s.Grows {
		s.SizeBytes = s.CapacityBytes
	}
}
