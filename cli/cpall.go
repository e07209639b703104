package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// parallelCopies is how many indexes `mezzo cp --all` copies at a time.
const parallelCopies = 8

// downloadAll copies a path from each index of a batch job. An index that can't be copied doesn't stop the others.
func (c *copyCommand) downloadAll(ctx context.Context, job, from, to string) error {
	if job == "" || slices.ContainsFunc([]string{"index", "previous"}, c.cmd.Flags().Changed) {
		return UsageError{errors.New("--all copies out of a job, as in `mezzo cp --all JOB:PATH FOLDER`, without --index and --previous")}
	}
	var copies errgroup.Group
	var copied atomic.Int64
	var away sync.Map
	copies.SetLimit(parallelCopies)
	q := c.jobs.query(job)
	q.All, q.Results = false, true // the query's All would also list sidecars
	listErr := c.jobs.each(ctx, q, func(t jobtask.Task) error {
		copies.Go(func() error {
			err := c.downloadIndex(ctx, t, from, filepath.Join(to, t.Label), &away)
			if err == nil {
				copied.Add(1)
			} else if ctx.Err() == nil {
				warnf(c.cmd, "index %s: %v", t.Label, err)
			}
			return err
		})
		return ctx.Err()
	})
	copyErr := copies.Wait()
	switch {
	case copyErr != nil && c.jobs.hidesTasks(ctx, c.client):
		return errOnlyJob
	case copyErr == nil && (listErr == nil || copied.Load() == 0):
		return listErr
	case listErr != nil:
		warnf(c.cmd, "%v", listErr)
	}
	return fmt.Errorf("some indexes are missing; copied %d to %s", copied.Load(), to)
}

// downloadIndex copies the files of one index into folder. The away map records the error of each agent that didn't
// answer, so that the other indexes on that agent fail without waiting.
func (c *copyCommand) downloadIndex(ctx context.Context, t jobtask.Task, from, folder string, away *sync.Map) error {
	if err, found := away.Load(t.Agent); found {
		return fmt.Errorf("%v", err)
	}
	// Teammates share job names, so the latest run may be a teammate's. Don't let a teammate's results overwrite an earlier download.
	if _, err := os.Stat(folder); err == nil && t.Teammate != "" {
		return fmt.Errorf("%s exists, and these results are from %s's run; copy them into another folder", folder, t.Teammate)
	}
	if err := os.MkdirAll(folder, 0o777); err != nil { //nolint:gosec // the user's umask applies
		return err
	}
	err := c.download(ctx, fromScheduler(c.client, t), from, folder)
	if leader.IsAway(err) {
		away.Store(t.Agent, err)
	}
	if err != nil {
		_ = os.Remove(folder) // this removes the folder only if it's empty
	}
	return err
}
