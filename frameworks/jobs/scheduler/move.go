package scheduler

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server"
)

// pullTime limits the pull of one image before a move.
const pullTime = time.Hour

var errCopyDiffers = errors.New("the copy differs from the original")

// move copies the volumes while their jobs run. It then stops the jobs, and copies what has changed.
func (o *operation) move(ctx context.Context) error {
	early, err := o.checkMovable(ctx)
	if err != nil {
		return err
	}
	if err := o.enter(ctx, job.StepCopying); err != nil {
		return err
	}
	if err := o.pullImages(ctx); err != nil {
		return err
	}
	ids := make([]string, len(o.Copies))
	for n, c := range early {
		// The copy can differ because a task has written to a file meanwhile. It then has no ID, and finishCopy starts over.
		if ids[n], err = o.copyOver(ctx, c, firstPass, ""); err != nil && !errors.Is(err, errCopyDiffers) {
			return fmt.Errorf("copy %s to %s: %w", c.Volume.Name, c.At.Host, err)
		}
	}
	if err := o.stopJobs(ctx); err != nil {
		return err
	}
	if err := o.enter(ctx, job.StepMoving); err != nil {
		return err
	}
	for n, c := range o.Copies {
		if ids[n], err = o.finishCopy(ctx, c, ids[n]); err != nil {
			return fmt.Errorf("copy %s to %s: %w", c.Volume.Name, c.At.Host, err)
		}
	}
	return o.switchOver(ctx, ids)
}

// pullImages has the target machine pull the jobs' images, so that the downtime doesn't include that. If the machine has no room
// for a pull, the job pulls later.
func (o *operation) pullImages(ctx context.Context) error {
	var images map[*job.Task]*job.Version
	err := o.tell(ctx, func(ts *transfer.Transfers) (err error) {
		images, err = ts.Images(o.ID)
		return err
	})
	if err != nil {
		return err
	}
	to := o.Copies[0].At
	ctx, stop := o.agent(to.Agent).peer().Watch(ctx)
	defer stop()
	for task, version := range images {
		answer, err := o.session.awaitLookup(ctx, pullTime, true, func(done func(pull.Answer)) *pull.Lookup {
			return o.session.core.Queue.Pulls.PullOn(to.Agent, version, task, done)
		})
		if err != nil {
			return fmt.Errorf("pull %s on %s: %w", task.Image, to.Host, err)
		}
		if answer.Failed {
			return fmt.Errorf("pull %s on %s: %s; to move the volume anyway, stop its jobs first", task.Image, to.Host, answer.Problem)
		}
	}
	return nil
}

// finishCopy updates the copy with the given ID. If a plugin can't do that, or the result differs, it copies the whole volume again.
func (o *operation) finishCopy(ctx context.Context, c transfer.Copy, id string) (string, error) {
	if id != "" {
		updated, err := o.copyOver(ctx, c, secondPass, id)
		if _, refused := errors.AsType[agentError](err); !refused && !errors.Is(err, errCopyDiffers) {
			return updated, err
		}
		o.session.team.Log.Info("copying a volume again", "volume", c.Volume.Name, "error", err)
	}
	_ = o.agent(c.At.Agent).do(ctx, volume.Chore{Name: c.Scratch}) // if it stays, the copy fails
	return o.copyOver(ctx, c, idleExport, "")
}

// checkMovable checks that both agents and the policies support a move, so that the jobs aren't stopped for a move that would fail.
// It returns the copies that can begin while the jobs run.
func (o *operation) checkMovable(ctx context.Context) ([]transfer.Copy, error) {
	c := o.Copies[0]
	var old []string
	for host, agent := range map[string]string{c.Volume.At.Host: c.From, c.At.Host: c.At.Agent} {
		err := o.agent(agent).checkCopies(ctx, c.Scratch)
		if err == nil {
			err = o.agent(agent).checkDigests(ctx, c.Scratch)
		}
		if errors.Is(err, errNoDigests) {
			old = append(old, host)
		} else if err != nil {
			return nil, fmt.Errorf("ask %s: %w", host, err)
		}
	}
	if len(old) == 1 { // plugins without digests write other archives for the same files, so the checksums couldn't be compared
		return nil, fmt.Errorf("the agent or the volume plugin on %s is older than the other machine's; upgrade it first", old[0])
	}
	if len(old) > 0 {
		return nil, nil
	}
	return o.Copies, nil
}

// copyOver copies a volume to the target machine, or updates the copy with the given ID. It returns the copy's ID.
// It fails if the checksum of the copy on disk doesn't match.
func (o *operation) copyOver(ctx context.Context, c transfer.Copy, kind exportKind, id string) (string, error) {
	var archive *server.Verified
	err := onceUnmounted(ctx, func() (err error) {
		archive, err = o.agent(c.From).export(ctx, c.Volume.Name, c.Volume.ID, kind)
		return err
	})
	if err != nil {
		return "", err
	}
	defer archive.Close()
	made, err := o.agent(c.At.Agent).create(ctx, c, id, io.TeeReader(archive, o))
	if err != nil {
		return "", err
	}
	if _, err := io.Copy(io.Discard, archive); err != nil { // hash the archive's padding, which the target may not have read
		return "", err
	}
	if made.SHA256 != archive.SHA256() {
		return "", errCopyDiffers
	}
	return made.ID, nil
}
