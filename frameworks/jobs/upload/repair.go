package upload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// repairInterval is how often a scheduler looks for missing uploads. While any are missing, it backs off to maxRepairInterval.
	repairInterval    = 3 * time.Second
	maxRepairInterval = 30 * time.Second
	// catchUpInterval is how often Repair checks whether the store has caught up with the leader.
	catchUpInterval = 100 * time.Millisecond
)

// Progress tracks the progress of Repair. The zero value is ready to use, and it's safe for concurrent use.
type Progress struct {
	// tried is set once Repair has finished its first round, even if some copies failed.
	tried atomic.Bool
	// failed is the number of uploads that the last round couldn't copy.
	failed atomic.Int64
}

// AddTo wraps a function that returns a group.About, so that the result includes the repair progress.
func (p *Progress) AddTo(about func() group.About) func() group.About {
	return func() group.About {
		a := about()
		a.CopyingUploads = !p.tried.Load()
		a.MissingUploads = int(p.failed.Load())
		return a
	}
}

// Repair fetches missing uploads from the other schedulers until ctx ends. An upload that a stored job uses can be
// missing because this scheduler is new, was down, or deleted a damaged copy.
func (g *Group) Repair(ctx context.Context, p *Progress) error {
	for !g.Store.CaughtUp() {
		if err := backoff.Sleep(ctx, catchUpInterval); err != nil {
			return err
		}
	}
	older := sync.OnceFunc(func() { g.copyOlder(ctx) })
	pause := backoff.Backoff{First: repairInterval, Last: maxRepairInterval}
	for {
		lacking := g.lacking(g.allReferences(ctx))
		if len(lacking) == 0 {
			pause.Reset()
		}
		failures := g.obtainAll(ctx, lacking)
		older() // after the files in use, which are more urgent
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if len(failures) > 0 {
			g.Log.Warn("cannot copy all uploads; will try again", "missing", len(failures), "error", failures[0])
		}
		p.failed.Store(int64(len(failures)))
		p.tried.Store(true)
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

type reference struct{ team, digest string }

func (g *Group) allReferences(ctx context.Context) (all []reference) {
	for team, state := range g.Store.States() {
		some, _ := g.references(ctx, team, state) // on error, the missing manifests are still listed, so Repair retries them
		all = append(all, some...)
	}
	return all
}

// references lists the uploads and image blobs that a team uses. It first fetches any missing manifests, because they list the blobs.
func (g *Group) references(ctx context.Context, team string, state *job.State) ([]reference, error) {
	images, manifests := ImagesOf(team), state.UsedImages()
	failures := g.obtainAll(ctx, g.lacking(referencesTo(images, manifests)))
	parts, err := g.withBlobs(images, manifests)
	return append(referencesTo(team, state.NeededUploads()), referencesTo(images, parts)...), errors.Join(append(failures, err)...)
}

func referencesTo(team string, digests map[string]bool) (all []reference) {
	for digest := range digests {
		all = append(all, reference{team, digest})
	}
	return all
}

// lacking returns the uploads that have no file on this scheduler. It doesn't verify the files, which may be gigabytes in size.
func (g *Group) lacking(uploads []reference) []reference {
	return slices.DeleteFunc(uploads, func(u reference) bool {
		_, err := os.Stat(g.path(u.team, u.digest))
		return err == nil
	})
}

// obtainAll copies one upload at a time, and returns an error for each failed copy. An upload that every scheduler has
// lost isn't an error, because the job reports the loss when it starts an instance.
func (g *Group) obtainAll(ctx context.Context, uploads []reference) (failures []error) {
	if len(uploads) > 0 {
		g.survey(ctx) // a new scheduler may not have discovered the other schedulers yet
	}
	for _, u := range uploads {
		if ctx.Err() != nil { // obtain would start a copy even though ctx has ended
			break
		}
		err := g.obtain(ctx, u.team, u.digest)
		if err != nil && !errors.Is(err, uploaduri.ErrMissing) {
			failures = append(failures, fmt.Errorf("upload %s of team %s: %w", u.digest, u.team, err))
		}
	}
	return failures
}
