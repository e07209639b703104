package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// ListVolumes returns the status of each volume.
func (t *Team) ListVolumes(ctx context.Context) ([]job.VolumeStatus, error) {
	all, err := ask(ctx, t, func(c *core.Core) ([]job.VolumeStatus, error) { return c.Transfers.List(), nil })
	for n, v := range all {
		if v.Operation == nil {
			continue
		}
		if o, running := t.operations.Load(v.Operation.ID); running {
			all[n].Progress = o.(*operation).progress() //nolint:forcetypeassert // the map holds only *operation values
		}
	}
	return all, err
}

// JobsOfVolume returns the names of the jobs whose data a request reads or changes, including purged jobs.
func (t *Team) JobsOfVolume(ctx context.Context, r job.VolumeRequest) ([]string, error) {
	return ask(ctx, t, func(c *core.Core) ([]string, error) { return c.Transfers.Concerned(r) })
}

// BeginVolumeOperation starts an operation. For an export or import, call ExportVolume or ImportVolume next.
// Other operations run in the background.
func (t *Team) BeginVolumeOperation(ctx context.Context, r job.VolumeRequest) (transfer.Run, error) {
	r.ID = cmp.Or(r.ID, job.NewDispatchID())
	agents, err := t.listAgents(ctx, t.pools(nil)...) // the target may have joined a moment ago
	if err != nil {
		return transfer.Run{}, fmt.Errorf("%w: %w", job.ErrUnavailable, err)
	}
	return ask(ctx, t, func(c *core.Core) (transfer.Run, error) {
		c.SetAgents(agents)
		return c.Transfers.Begin(r)
	})
}

// CancelVolumeOperation ends a volume's operation.
func (t *Team) CancelVolumeOperation(ctx context.Context, r job.VolumeRequest) (job.Operation, error) {
	return ask(ctx, t, func(c *core.Core) (job.Operation, error) { return c.Transfers.Cancel(r) })
}

// DeleteVolume schedules the deletion of a volume that no job uses.
func (t *Team) DeleteVolume(ctx context.Context, r job.VolumeRequest) (job.VolumeStatus, error) {
	return ask(ctx, t, func(c *core.Core) (job.VolumeStatus, error) { return c.Transfers.Delete(r) })
}

// ExportVolume writes the archive for an export that was started with BeginVolumeOperation.
func (t *Team) ExportVolume(ctx context.Context, run transfer.Run, archive io.Writer) error {
	_, err := t.streamVolume(ctx, run, func(ctx context.Context, o *operation) error { return o.export(ctx, archive) })
	return err
}

// ImportVolume replaces a volume's data with an archive, for an import that was started with BeginVolumeOperation.
func (t *Team) ImportVolume(ctx context.Context, run transfer.Run, archive io.Reader) (job.Operation, error) {
	return t.streamVolume(ctx, run, func(ctx context.Context, o *operation) error { return o.load(ctx, archive) })
}

func (t *Team) streamVolume(ctx context.Context, run transfer.Run, work func(context.Context, *operation) error) (job.Operation, error) {
	s := t.session.Load()
	if s == nil {
		return job.Operation{}, store.ErrNotLeader
	}
	if len(run.Copies) == 0 {
		return job.Operation{}, fmt.Errorf("%w: an earlier operation has the ID %s", job.ErrConflict, run.ID)
	}
	ended, err := s.carry(ctx, run, work)
	if err != nil && ended.Phase == "" && run.Kind.Replaces() { // the session has ended
		return ended, fmt.Errorf("%w: the %s of %s was interrupted: %s; `mezzo job volume list %[3]s` shows whether it was complete",
			job.ErrConflict, run.Kind, run.Volumes[0], job.OneLine(err.Error()))
	}
	if err != nil {
		return ended, fmt.Errorf("%w: the %s of %s failed, and changed nothing: %s", job.ErrConflict, run.Kind, run.Volumes[0], job.OneLine(err.Error()))
	}
	return ended, nil
}

// tendVolumes starts the volume work that a step of the core asked for. Each agent visit and each operation gets its own goroutine.
func (s *session) tendVolumes(ctx context.Context, out core.Output) {
	for _, v := range out.Visits {
		s.background.Go(func() {
			defer s.catchPanic(new(error))
			found := volumeAgent{s.team.Masters, v.Agent}.visit(ctx, v.Chores)
			s.post(func() { s.core.Visited(v, found) })
		})
	}
	for _, a := range out.Attempts {
		s.background.Go(func() {
			defer s.catchPanic(new(error))
			result := s.handOver(ctx, a)
			s.post(func() { s.core.Attempted(a, result) })
		})
	}
	for _, run := range out.Operations {
		work := map[job.OperationKind]func(*operation, context.Context) error{
			job.BackUpVolume: (*operation).backUp, job.RestoreVolume: (*operation).restore, job.MoveVolume: (*operation).move,
			job.AdoptVolume: (*operation).adopt, job.GrowVolume: (*operation).grow,
		}[run.Kind]
		if work == nil { // exports and imports run in the HTTP handler instead
			continue
		}
		s.background.Go(func() {
			defer s.catchPanic(new(error))
			_, _ = s.carry(ctx, run, func(ctx context.Context, o *operation) error { return work(o, ctx) }) // carry stores the result
		})
	}
}
