package access

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
)

// decideGPUParts denies running a job with a part of a GPU if the master would refuse the same task with a whole GPU. At a launch,
// only the holder has the resource gpus. So a rule for run_task such as "only these images get GPUs" would miss the part.
func decideGPUParts(ctx context.Context, t *Team, steps []step, verdicts []verdict) error {
	for n, s := range steps {
		v := s.running()
		if v == nil || v.Spec.Task.GPUFraction == 0 || !verdicts[n].allowed {
			continue
		}
		whole := *v
		whole.Spec.Task.GPUs, whole.Spec.Task.GPUFraction = 1, 0
		reasons, err := t.foreseeLaunch(ctx, &whole)
		if err != nil && !errors.Is(err, remoteauth.ErrNotSupported) { // not wrapped; see foreseeTasks
			return fmt.Errorf("%w: ask the policies about the GPU of job %s: %s", job.ErrUnavailable, s.job, err.Error())
		}
		if len(reasons) > 0 {
			verdicts[n].allowed, verdicts[n].reason = false, reasons[0]
		}
	}
	return nil
}
