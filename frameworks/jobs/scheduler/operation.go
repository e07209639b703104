package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/watchdog"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	operationPoll = 50 * time.Millisecond
	// unmountTime is how long an agent may take to unmount a volume whose tasks have ended.
	unmountTime = 30 * time.Second
)

// operation runs a volume operation, such as a move. Its updates go through core.Core, which rejects them once the Run has ended.
type operation struct {
	transfer.Run

	session     *session
	result      transfer.Result
	done, total atomic.Uint64
}

func (o *operation) progress() job.Progress {
	return job.Progress{Done: o.done.Load(), Total: o.total.Load()}
}

// Write adds len(p) to the operation's progress, and discards the data.
func (o *operation) Write(p []byte) (int, error) {
	o.done.Add(uint64(len(p)))
	return len(p), nil
}

// carry calls the work function for an operation, and stores the result. The work stops if the operation is canceled or a machine is lost.
func (s *session) carry(ctx context.Context, run transfer.Run, work func(context.Context, *operation) error) (job.Operation, error) {
	t, o := s.team, &operation{Run: run, session: s}
	t.operations.Store(run.ID, o)
	defer t.operations.Delete(run.ID)
	for _, c := range run.Copies {
		o.total.Add(c.Used)
	}
	working, cancel := rest.While(ctx, time.Second, func(ctx context.Context) error {
		return o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Check(run.ID) })
	})
	defer cancel()
	if err := work(working, o); err != nil {
		o.result.Err = cmp.Or(context.Cause(working), err)
	}
	if streams := run.Kind == job.ExportVolume || run.Kind == job.ImportVolume; streams && errors.Is(o.result.Err, context.Canceled) {
		o.result.Err = errors.New("the client has hung up, or can't be reached")
	}
	var ended job.Operation
	err := o.tell(context.WithoutCancel(ctx), func(ts *transfer.Transfers) error {
		ended = ts.Finish(run.ID, o.result)
		return nil
	})
	if o.result.Err != nil {
		t.Log.Warn("operation on a volume failed", "kind", run.Kind, "volume", run.Volumes[0], "error", o.result.Err)
	} else {
		t.Log.Info("operation on a volume succeeded", "kind", run.Kind, "volume", run.Volumes[0])
	}
	return ended, cmp.Or(o.result.Err, err)
}

// tell runs call on the event loop that started the operation, never on a later one. It waits until call's changes are stored.
func (o *operation) tell(ctx context.Context, call func(*transfer.Transfers) error) error {
	_, err := askSession(ctx, o.session, func(c *core.Core) (struct{}, error) { return struct{}{}, call(c.Transfers) })
	return err
}

func (o *operation) enter(ctx context.Context, step job.OperationStep) error {
	return o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Enter(o.ID, step) })
}

func (o *operation) agent(id string) volumeAgent { return volumeAgent{o.session.team.Masters, id} }

// snapshot returns the name and ID of the volume that the operation should read. If the operation uses a scratch copy,
// snapshot makes that copy first. Otherwise, it returns the original volume.
func (o *operation) snapshot(ctx context.Context) (name, id string, _ error) {
	c := o.Copies[0]
	if c.Scratch == "" {
		return c.Volume.Name, c.Volume.ID, o.enter(ctx, job.StepCopying)
	}
	if err := o.enter(ctx, job.StepFreezing); err != nil {
		return "", "", err
	}
	made, err := o.agent(c.From).snapshot(ctx, c.Volume, c.Scratch)
	if leader.IsStatus(err, http.StatusConflict) {
		err = fmt.Errorf("%w; to read the files in place, set live = true in the backup block, or export with --live, "+
			"but a database may not start from such a copy", err)
	}
	if err != nil {
		return "", "", fmt.Errorf("copy the volume on %s: %w", c.At.Host, err)
	}
	o.result.Note = fmt.Sprintf("its writers paused for %.2f s", made.Paused)
	return c.Scratch, made.ID, o.enter(ctx, job.StepCopying)
}

func (o *operation) export(ctx context.Context, to io.Writer) error {
	name, id, err := o.snapshot(ctx)
	if err != nil {
		return err
	}
	archive, err := o.agent(o.Copies[0].From).export(ctx, name, id, liveExport)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = watchdog.Copy(io.MultiWriter(to, o), archive)
	return err
}

func (o *operation) load(ctx context.Context, archive io.Reader) error {
	c := o.Copies[0]
	o.total.Store(0) // the total is unknown, because only the client knows the archive's size
	made, err := o.agent(c.At.Agent).create(ctx, c, "", io.TeeReader(archive, o))
	if err != nil {
		return fmt.Errorf("unpack the archive on %s: %w", c.At.Host, err)
	}
	return o.replace(ctx, made.ID)
}

// adopt switches the jobs to an existing volume of the same name on the target machine.
func (o *operation) adopt(ctx context.Context) error {
	c := o.Copies[0]
	volumes, err := o.agent(c.At.Agent).list(ctx)
	if err != nil {
		return fmt.Errorf("ask %s: %w", c.At.Host, err)
	}
	stored, found := volumes[c.Volume.Name]
	if !found {
		return fmt.Errorf("%s has no volume %s", c.At.Host, c.Volume.Name)
	}
	return o.replace(ctx, stored.ID)
}

// replace stops the volume's jobs, and switches them to the copy with the given ID. It's the last step of a restore, import or adoption.
func (o *operation) replace(ctx context.Context, id string) error {
	if err := o.stopJobs(ctx); err != nil {
		return err
	}
	return o.switchOver(ctx, []string{id})
}

// stopJobs waits until the volumes' jobs have stopped. It fails if an agent that the operation needs is unreachable meanwhile.
func (o *operation) stopJobs(ctx context.Context) error {
	c := o.Copies[0]
	needed := []string{c.At.Agent}
	if o.Kind == job.MoveVolume {
		needed = append(needed, c.From)
	}
	for _, agent := range needed {
		var stop func()
		ctx, stop = o.agent(agent).peer().Watch(ctx)
		defer stop()
	}
	if err := o.awaitStop(ctx); err != nil {
		return fmt.Errorf("stop the jobs: %w", cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

func (o *operation) awaitStop(ctx context.Context) error {
	for {
		var stopped bool
		err := o.tell(ctx, func(ts *transfer.Transfers) (err error) {
			stopped, err = ts.Stop(o.ID)
			return err
		})
		if err != nil || stopped {
			return err
		}
		if err := backoff.Sleep(ctx, operationPoll); err != nil {
			return err
		}
	}
}

// switchOver replaces the volumes with the copies. Once Transfers.Switch has succeeded, the operation can't fail,
// because the scheduler keeps asking the agent to put the copies in place.
func (o *operation) switchOver(ctx context.Context, ids []string) error {
	if err := o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Switch(o.ID, ids) }); err != nil {
		return err
	}
	var why string
	arrived := false
	for began := time.Now(); !arrived && time.Since(began) < unmountTime && backoff.Sleep(ctx, operationPoll) == nil; {
		_ = o.tell(ctx, func(ts *transfer.Transfers) error {
			why, arrived = ts.Arrived(o.ID)
			return nil
		})
	}
	o.result.Note = cmp.Or(why, o.result.Note)
	return nil
}
