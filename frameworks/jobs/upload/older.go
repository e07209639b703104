package upload

import (
	"context"
	"errors"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
)

// collector collects the files of a team's stored versions, which a rollback may need. Old versions lose their files when
// the team needs the room, so a file that can't be found is no error.
type collector struct {
	*Group

	// cutOff is set once a copy has failed. Further copies would only wait for the same scheduler.
	cutOff bool
}

// ofAllVersions returns the uploads and the parts of images of a team's stored versions, as far as they still exist.
// It copies those that only other schedulers have.
func (c *collector) ofAllVersions(ctx context.Context, team string, state *job.State) (all []reference) {
	uploads := map[string]bool{}
	for _, former := range state.FormerUploads() {
		uploads[former.Digest] = true
	}
	for _, u := range referencesTo(team, uploads) {
		if job.ValidDigest(u.digest) && c.has(ctx, u) {
			all = append(all, u)
		}
	}
	for _, digest := range slices.Compact(slices.Sorted(slices.Values(state.ImageHistory()))) {
		all = append(all, c.wholeImage(ctx, reference{ImagesOf(team), digest})...)
	}
	return all
}

// wholeImage returns an image's manifest, config and layers, or nil if any of them is missing.
func (c *collector) wholeImage(ctx context.Context, image reference) []reference {
	if !c.has(ctx, image) {
		return nil
	}
	m, err := c.manifest(image.team, image.digest)
	if err != nil {
		return nil
	}
	parts := []reference{image}
	for _, digest := range m.blobs {
		part := reference{image.team, digest}
		if !c.has(ctx, part) {
			return nil
		}
		parts = append(parts, part)
	}
	return parts
}

// has reports whether this scheduler has a file, after trying to copy it. Unlike Group.Has, it starts no grace period.
func (c *collector) has(ctx context.Context, u reference) bool {
	if len(c.lacking([]reference{u})) == 0 {
		return true
	}
	if c.cutOff || ctx.Err() != nil {
		return false
	}
	err := c.obtain(ctx, u.team, u.digest)
	if c.cutOff = err != nil && !errors.Is(err, uploaduri.ErrMissing); c.cutOff {
		c.Log.Warn("cannot copy the files of old versions", "team", u.team, "error", err)
	}
	return err == nil
}

// copyOlder copies the files of all stored versions that this scheduler lacks. Otherwise, they'd be lost once all
// schedulers have been replaced.
func (g *Group) copyOlder(ctx context.Context) {
	g.survey(ctx)
	c := collector{Group: g}
	for team, state := range g.Store.States() {
		c.ofAllVersions(ctx, team, state)
	}
}
