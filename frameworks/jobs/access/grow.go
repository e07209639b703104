package access

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// opGrowVolume requires the right to stop the volume's jobs, because they may have to restart.
var opGrowVolume = operation{authorizer.StopJob, "resize_volume", "RESIZE_VOLUME", "grow a volume of"}

// Grow starts to give a volume a larger size.
func (vs Volumes) Grow(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	run, err := onVolume(ctx, vs, opGrowVolume, r, vs.volumes.Begin)
	return run.Operation, err
}
