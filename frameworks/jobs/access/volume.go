package access

import (
	"context"
	"io"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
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
	}
	opCancelOperation = operation{authorizer.StopJob, "cancel_volume_operation", "CANCEL_VOLUME_OPERATION", "cancel what happens to a volume of"}
	opDeleteVolume    = operation{authorizer.StopJob, "delete_volume", "DELETE_VOLUME", "delete a volume of"}
)

// Volumes gives one caller access to a team's local volumes, subject to that caller's permissions.
type Volumes struct {
	team    *Team
	volumes scheduler.Volumes
}

// VolumesOf returns a team's local volumes.
func VolumesOf(t *Team) Volumes { return Volumes{t, scheduler.VolumesOf(t.team)} }

// List returns the local volumes of the jobs that the caller may view. Unused volumes are listed only if the caller may view all jobs.
func (vs Volumes) List(ctx context.Context) ([]job.VolumeStatus, error) {
	t := vs.team
	view, err := t.List(ctx)
	if err != nil {
		return nil, err
	}
	whole, err := t.sees(ctx, t.named(""))
	if err != nil {
		return nil, err
	}
	all, err := vs.volumes.List(ctx)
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
func onVolume[T any](ctx context.Context, vs Volumes, op operation, r job.VolumeRequest, apply func(context.Context, job.VolumeRequest) (T, error)) (none T, _ error) {
	t := vs.team
	if _, err := t.List(ctx); err != nil {
		return none, err
	}
	if err := r.Check(); err != nil {
		return none, err
	}
	r.Author = t.caller.Principal
	describe, err := vs.describe(ctx, op, r)
	if err != nil {
		return none, err
	}
	if r.From != "" { // reading another volume's backups takes the same rights as exporting that volume
		onSource, err := vs.describe(ctx, volumeOperations[job.ExportVolume], r.Source())
		if err != nil {
			return none, err
		}
		onTarget := describe
		describe = func(state *job.State) []step { return append(onSource(state), onTarget(state)...) }
	}
	return commit(ctx, t, describe, func(ctx context.Context) (T, error) { return apply(ctx, r) })
}

// describe returns a function that lists the steps of an operation on one volume.
func (vs Volumes) describe(ctx context.Context, op operation, r job.VolumeRequest) (func(*job.State) []step, error) {
	t, volume := vs.team, "volume "+audit.ID(r.Volume)
	if why := ownershipRefusal(t, job.WorkspaceKeys(r.Volume)); why != "" {
		return nil, t.refuse(ctx, op.record, volume, "use "+volume, verdict{reason: why})
	}
	names, err := vs.volumes.Jobs(ctx, r)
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

func (vs Volumes) begin(ctx context.Context, r job.VolumeRequest) (transfer.Run, error) {
	return onVolume(ctx, vs, volumeOperations[r.Kind], r, vs.volumes.Begin)
}

// Start starts a backup, a restore or a move.
func (vs Volumes) Start(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	run, err := vs.begin(ctx, r)
	return run.Operation, err
}

// Export writes a volume's files as a tar archive.
func (vs Volumes) Export(ctx context.Context, r job.VolumeRequest, archive io.Writer) error {
	r.Kind = job.ExportVolume
	run, err := vs.begin(ctx, r)
	if err != nil {
		return err
	}
	return vs.volumes.Export(ctx, run, archive)
}

// Import replaces a volume's data with the files in a tar archive.
func (vs Volumes) Import(ctx context.Context, r job.VolumeRequest, archive io.Reader) (job.Operation, error) {
	r.Kind = job.ImportVolume
	run, err := vs.begin(ctx, r)
	if err != nil {
		return job.Operation{}, err
	}
	return vs.volumes.Import(ctx, run, archive)
}

// Cancel ends a volume's operation.
func (vs Volumes) Cancel(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	return onVolume(ctx, vs, opCancelOperation, r, vs.volumes.Cancel)
}

// Delete schedules the deletion of a volume that no job uses.
func (vs Volumes) Delete(ctx context.Context, r job.VolumeRequest) (job.VolumeStatus, error) {
	return onVolume(ctx, vs, opDeleteVolume, r, vs.volumes.Delete)
}
