package scheduler

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// grow gives a volume a larger size, or sets room aside for one without a size, and then checks that its files can take that much.
func (o *operation) grow(ctx context.Context) error {
	size, err := sdk.ParseBytes(o.Request.Size)
	if err != nil {
		return fmt.Errorf("read the size: %w", err)
	}
	stored, err := o.lookUp(ctx)
	if err == nil {
		err = o.resize(ctx, int64(size))
	}
	if err == nil {
		stored, err = o.lookUp(ctx)
	}
	if err != nil {
		return err
	}
	room := job.MiB(int64(stored.Capacity)) //nolint:gosec // no disk has that much
	switch {
	case !hasRoom(stored, uint64(size)):
		return fmt.Errorf("the volume's files can take only %s, because too little of the team's share of the disk on %s is left "+
			"beside what other volumes hold or have set aside; delete files or other volumes, or use `mezzo job volume move`",
			room, o.Copies[0].At.Host)
	case stored.Grows():
		o.result.Note = "it has no size, and grows by itself; its files can take " + room
	case stored.Capacity > 0:
		o.result.Note = "its files can take " + room
	}
	return nil
}

// hasRoom reports whether a volume's files can take what its file system leaves of the given size. Agents of 0.3.0 tell only the size.
func hasRoom(s volume.Stored, size uint64) bool {
	const journal = 8 << 20 // that of a small volume; a larger journal is within the eighth
	switch {
	case s.Grows():
		return s.Capacity >= size
	case s.Capacity == 0:
		return s.Size >= size
	}
	return s.Size >= size && s.Capacity+journal >= size/8*7
}

// resize asks the agent to grow the volume. If the agent can't do that while the volume is mounted, the volume's jobs stop meanwhile.
func (o *operation) resize(ctx context.Context, size int64) error {
	c := o.Copies[0]
	agent := o.agent(c.From)
	ask := func() error {
		return agent.call(ctx, http.MethodPost, agent.path("grow", c.Volume.Name, "size", fmt.Sprint(size)), nil)
	}
	inUse := func(err error) bool {
		return err != nil && strings.Contains(err.Error(), "can't grow while it's in use")
	}
	err := ask()
	if !inUse(err) {
		return err
	}
	if err := o.stopJobs(ctx); err != nil {
		return err
	}
	for began := time.Now(); inUse(err) && time.Since(began) < unmountTime && backoff.Sleep(ctx, operationPoll) == nil; {
		err = ask()
	}
	return err
}

// lookUp asks the agent about the volume, and updates the volume's status.
func (o *operation) lookUp(ctx context.Context) (volume.Stored, error) {
	c := o.Copies[0]
	volumes, err := o.agent(c.From).list(ctx)
	if err != nil {
		return volume.Stored{}, fmt.Errorf("ask %s: %w", c.At.Host, err)
	}
	stored, found := volumes[c.Volume.Name]
	if !found || c.Volume.ID != "" && stored.ID != c.Volume.ID {
		return stored, fmt.Errorf("%s: %w", c.At.Host, job.NoSuchVolume(o.Request))
	}
	return stored, o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Measured(o.ID, stored) })
}
