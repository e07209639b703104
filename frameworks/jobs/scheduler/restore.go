package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
)

// restored is a scratch copy that restic has filled.
type restored struct {
	restic.Output

	id string
	// enlarged is set if the copy is larger than the volume should be.
	enlarged bool
}

// restore restores a backup into a new volume while the jobs keep running on the old one. Then it switches them to the new volume.
func (o *operation) restore(ctx context.Context) error {
	c := o.Copies[0]
	task, err := o.resticTask()
	if err != nil {
		return err
	}
	agent := o.agent(c.At.Agent)
	err = cmp.Or(agent.checkCopies(ctx, c.Scratch), agent.checkDigests(ctx, c.Scratch))
	if err != nil && !errors.Is(err, errNoDigests) {
		return fmt.Errorf("ask %s: %w", c.At.Host, err)
	}
	task.ComparesDigests = err == nil
	made, err := o.fill(ctx, task)
	if err != nil {
		return err
	}
	if len(made.Snapshots) != 1 { // without the output, nothing says what the copy must be compared with
		return fmt.Errorf("restic's output on %s can't be read", c.At.Host)
	}
	o.result.Taken = made.Snapshots[0].Time
	o.addNote(task.DescribeRestored(made.Output))
	if err := o.repack(ctx, &made, c.Size); err != nil {
		return err
	}
	if task.ComparesDigests && made.Digest != "" { // otherwise, the task has compared the copy with restic's own record
		if err := o.compareRestored(ctx, made); err != nil {
			return err
		}
	}
	return o.replace(ctx, made.id)
}

// fill has restic restore the backup into the scratch copy. restic needs more room than the files had if the volume was full, or
// if they have small holes. It then starts over with twice the size, and at last with room for the whole length of each file.
func (o *operation) fill(ctx context.Context, task restic.Task) (restored, error) {
	const attempts, margin = 3, 64 << 20
	for attempt := 1; ; attempt++ {
		task.Run = o.Run
		out, failure := o.runRestic(ctx, task, "")
		if failure != nil && (out.Lengths == 0 || attempt == attempts) {
			return restored{}, failure
		}
		scratch, err := o.findScratch(ctx)
		if failure == nil {
			return restored{Output: out, id: scratch.ID, enlarged: attempt > 1}, err
		}
		if err != nil || scratch.Size == 0 { // a plain folder has no size to raise
			return restored{}, failure
		}
		size := 2*scratch.Size + margin
		if attempt == attempts-1 {
			size += out.Lengths + out.Lengths/8
		}
		if err := o.startOver(ctx, size); err != nil {
			return restored{}, err
		}
	}
}

func (o *operation) startOver(ctx context.Context, size uint64) error {
	var next transfer.Run
	err := o.tell(ctx, func(ts *transfer.Transfers) (err error) {
		next, err = ts.StartOver(o.ID, fmt.Sprintf("%dMiB", size>>20))
		return err
	})
	if err == nil {
		o.Copies = next.Copies
	}
	return err
}

func (o *operation) findScratch(ctx context.Context) (volume.Stored, error) {
	c := o.Copies[0]
	volumes, err := o.agent(c.At.Agent).list(ctx)
	if err != nil || volumes[c.Scratch].ID == "" {
		return volume.Stored{}, fmt.Errorf("find the restored copy on %s: %w", c.At.Host, cmp.Or(err, errors.New("the agent doesn't list it")))
	}
	return volumes[c.Scratch], nil
}

// repack gives a restored copy its holes and its size back, if it has lost them.
func (o *operation) repack(ctx context.Context, made *restored, size string) error {
	if !made.enlarged && !made.FilledHoles {
		return nil
	}
	c := o.Copies[0]
	_, err := o.agent(c.At.Agent).repack(ctx, c.Scratch, made.id, size)
	if err != nil && made.enlarged {
		return fmt.Errorf("fit the restored files into the volume's size on %s: %w", c.At.Host, err)
	} else if err != nil { // the files are right, and they fit
		o.addNote(fmt.Sprintf("its files have lost small holes, and take more room than before: %v", err))
	}
	scratch, err := o.findScratch(ctx)
	made.id = scratch.ID
	return err
}

func (o *operation) compareRestored(ctx context.Context, made restored) error {
	c := o.Copies[0]
	digest, err := o.agent(c.At.Agent).digest(ctx, c.Scratch, made.id)
	if err != nil {
		return fmt.Errorf("read the restored copy on %s: %w", c.At.Host, err)
	}
	if err := compareDigests(made.Digest, digest); err != nil {
		return fmt.Errorf("the restored copy isn't what the backup %s recorded: %w", made.Snapshots[0].ID, err)
	}
	return nil
}
