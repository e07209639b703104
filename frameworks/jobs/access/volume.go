package access

import (
	"context"
	"io"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A request about a volume counts as a request about each job that uses the volume. A backup requires the right to run the
// job. Replacing or deleting the data requires the right to stop the job, just as abandoning the data does. So does
// an export, unless the policies have rules for its own action.
var (
	volumeOperations = map[job.OperationKind]operation{
		job.BackUpVolume:  {authorizer.RunJob, "back_up_volume", "BACK_UP_VOLUME", "back up a volume of"},
		job.RestoreVolume: {authorizer.StopJob, "restore_volume", "RESTORE_VOLUME", "restore a volume of"},
		job.MoveVolume:    {authorizer.StopJob, "move_volume", "MOVE_VOLUME", "move a volume of"},
		job.ExportVolume:  {authorizer.ExportVolume, "export_volume", "EXPORT_VOLUME", "export a volume of"},
		job.AdoptVolume:   {authorizer.StopJob, "adopt_volume", "ADOPT_VOLUME", "adopt a volume for"},
		job.ImportVolume:  {authorizer.StopJob, "import_volume", "IMPORT_VOLUME", "import into a volume of"},
		// Growing a volume may restart its jobs.
		job.GrowVolume: {authorizer.StopJob, "resize_volume", "RESIZE_VOLUME", "grow a volume of"},
	}
	opCancelOperation = operation{authorizer.StopJob, "cancel_volume_operation", "CANCEL_VOLUME_OPERATION", "cancel what happens to a volume of"}
	opDeleteVolume    = operation{authorizer.StopJob, "delete_volume", "DELETE_VOLUME", "delete a volume of"}
)

// ListVolumes returns the local volumes of the jobs that the caller may view.
// Unused volumes are listed only if the caller may view all jobs.
func (t *Team) ListVolumes(ctx context.Context) ([]job.VolumeStatus, error) {
	view, err := t.List(ctx)
	if err != nil {
		return nil, err
	}
	whole, err := t.sees(ctx, t.named(""))
	if err != nil {
		return nil, err
	}
	all, err := t.team.ListVolumes(ctx)
	visible := []job.VolumeStatus{}
	for _, v := range all {
		unused := len(v.Jobs) == 0
		v.Jobs = slices.DeleteFunc(v.Jobs, func(name string) bool { return view.Visible.Job(name) == nil })
		if view.Visible.Job(v.Backups.Job) == nil {
			v.Backups = job.Backups{}
		}
		if len(v.Jobs) > 0 || unused && whole[0].allowed {
			visible = append(visible, v)
		}
	}
	return visible, err
}

// onVolume authorizes an operation on a volume, writes the audit record, and calls apply.
func onVolume[T any](ctx context.Context, t *Team, op operation, r job.VolumeRequest,
	apply func(context.Context, job.VolumeRequest) (T, error),
) (none T, _ error) {
	if _, err := t.List(ctx); err != nil {
		return none, err
	}
	if err := r.Check(); err != nil {
		return none, err
	}
	r.Author = t.caller.Principal
	describe, err := t.volumeSteps(ctx, op, r)
	if err != nil {
		return none, err
	}
	if r.From != "" { // reading another volume's backups takes the same rights as exporting that volume
		onSource, err := t.volumeSteps(ctx, volumeOperations[job.ExportVolume], r.Source())
		if err != nil {
			return none, err
		}
		onTarget := describe
		describe = func(state *job.State) []step { return append(onSource(state), onTarget(state)...) }
	}
	return commit(ctx, t, describe, func(ctx context.Context) (T, error) { return apply(ctx, r) })
}

// volumeSteps returns a function that lists the steps of an operation on one volume.
func (t *Team) volumeSteps(ctx context.Context, op operation, r job.VolumeRequest) (func(*job.State) []step, error) {
	volume := "volume " + audit.ID(r.Volume)
	if why := t.ownershipRefusal(job.WorkspaceKeys(r.Volume)); why != "" {
		return nil, t.refuse(ctx, op.record, volume, "use "+volume, verdict{reason: why})
	}
	names, err := t.team.JobsOfVolume(ctx, r)
	return func(state *job.State) (steps []step) {
		for _, name := range names {
			s := t.onStored(state, op, name)
			s.detail, s.missing = ", "+volume, job.NoSuchVolume(r)
			steps = append(steps, s)
		}
		if len(steps) == 0 {
			steps = []step{{operation: op, object: t.unstored(op.name, ""), target: "any job", detail: ", " + volume}}
		}
		return steps
	}, err
}

func (t *Team) beginVolumeOperation(ctx context.Context, r job.VolumeRequest) (transfer.Run, error) {
	return onVolume(ctx, t, volumeOperations[r.Kind], r, t.team.BeginVolumeOperation)
}

// StartVolumeOperation starts a backup, a restore, a move, an adoption or a resize.
func (t *Team) StartVolumeOperation(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	run, err := t.beginVolumeOperation(ctx, r)
	return run.Operation, err
}

// ExportVolume writes a volume's files as a tar archive.
func (t *Team) ExportVolume(ctx context.Context, r job.VolumeRequest, archive io.Writer) error {
	r.Kind = job.ExportVolume
	run, err := t.beginVolumeOperation(ctx, r)
	if err != nil {
		return err
	}
	return t.team.ExportVolume(ctx, run, archive)
}

// ImportVolume replaces a volume's data with the files in a tar archive.
func (t *Team) ImportVolume(ctx context.Context, r job.VolumeRequest, archive io.Reader) (job.Operation, error) {
	r.Kind = job.ImportVolume
	run, err := t.beginVolumeOperation(ctx, r)
	if err != nil {
		return job.Operation{}, err
	}
	return t.team.ImportVolume(ctx, run, archive)
}

// CancelVolumeOperation ends a volume's operation.
func (t *Team) CancelVolumeOperation(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	return onVolume(ctx, t, opCancelOperation, r, t.team.CancelVolumeOperation)
}

// DeleteVolume schedules the deletion of a volume that no job uses.
func (t *Team) DeleteVolume(ctx context.Context, r job.VolumeRequest) (job.VolumeStatus, error) {
	return onVolume(ctx, t, opDeleteVolume, r, t.team.DeleteVolume)
}
