package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// maxTags limits a team's image tags. Tags are stored in job.State.Notes, and must leave room for the other entries there.
const maxTags = 1000

// PinImages adds the digest to each cluster image that has only a tag, so that a version always runs the same image. PinImages
// runs before authorization, so it must not reveal whether a tag exists. Instead, checkImageNames reports unknown tags later.
func PinImages(state *job.State, jobs []job.Spec) {
	for _, name := range clusterImages(jobs) {
		if image, err := job.ParseClusterImage(*name); err == nil && image.Digest == "" {
			image.Digest = state.Notes[image.TagNote()]
			*name = image.String()
		}
	}
}

func clusterImages(jobs []job.Spec) (names []*string) {
	for n := range jobs {
		names = append(names, jobs[n].Task.ClusterImages()...)
	}
	return names
}

// checkImageNames rejects images that belong to other teams, and tags that PinImages couldn't resolve to a digest.
func checkImageNames(team string, jobs []job.Spec) error {
	for _, name := range clusterImages(jobs) {
		switch image, err := job.ParseClusterImage(*name); {
		case err != nil:
			return err
		case image.Team != team:
			return fmt.Errorf("%w: team %s can't use the image %s of team %s", job.ErrInvalid, team, image.Name, image.Team)
		case image.Digest == "":
			return fmt.Errorf("%w: the schedulers don't have image %s; send it with `mezzo image push`", job.ErrInvalid, image)
		}
	}
	return nil
}

// checkImages makes sure that a majority of the schedulers has the jobs' images. Images that are already in use aren't checked again.
func (t *Team) checkImages(ctx context.Context, jobs []job.Spec) error {
	names := clusterImages(jobs)
	if err := checkImageNames(t.Name, jobs); err != nil || len(names) == 0 {
		return err
	}
	checked := t.State().UsedImages()
	for _, name := range names {
		if image, _ := job.ParseClusterImage(*name); !checked[image.Digest] { // checkImageNames has validated the name
			admit.From(ctx).Pause() // let other requests run during the slow copy to other schedulers
			if err := t.Uploads.SpreadImage(ctx, image); err != nil {
				return err
			}
			checked[image.Digest] = true
		}
	}
	return nil
}

// checkRollbackImages refuses a rollback to a version whose image or upload has been dropped, before it can stop any instances.
func (t *Team) checkRollbackImages(ctx context.Context, name string, r job.Rollback) error {
	j := t.State().Job(name)
	if j == nil || r.Target(j) == nil {
		return nil // the core reports the missing version
	}
	earlier := r.Target(j)
	jobs := []job.Spec{earlier.Spec}
	if err := cmp.Or(t.checkImages(ctx, jobs), t.checkUploads(ctx, jobs)); err != nil {
		return fmt.Errorf("roll back to version %d: %w", earlier.Number, err)
	}
	return nil
}

// SetTag points an image's tag at the image's digest. If the digest is empty, it removes the tag.
func (t *Team) SetTag(ctx context.Context, image job.ClusterImage) error {
	if image.Digest != "" {
		admit.From(ctx).Pause() // let other requests run during the slow copy to other schedulers
		if err := t.Uploads.SpreadImage(ctx, image); err != nil {
			return err
		}
	}
	state := t.State()
	switch exists := state.Notes[image.TagNote()] != ""; {
	case !exists && image.Digest == "":
		return fmt.Errorf("image %s: %w; see `mezzo image list`", image, job.ErrNotFound)
	case !exists && len(state.ImageTags()) >= maxTags:
		return fmt.Errorf("%w: a team can have %d tags; remove some with `mezzo image remove`", job.ErrConflict, maxTags)
	}
	_, err := ask(ctx, t, func(c *core.Core) (job.Receipt, error) {
		return c.Submit(job.Submission{Notes: map[string]string{image.TagNote(): image.Digest}})
	})
	if err == nil && image.Digest == "" {
		t.Uploads.Release(t.Name, state.Notes[image.TagNote()], time.Now())
	}
	return err
}

// NoteSender stores who has sent an image.
func (t *Team) NoteSender(ctx context.Context, sender job.ImageSender) error {
	_, err := ask(ctx, t, func(c *core.Core) (job.Receipt, error) { return c.NoteSender(sender, t.State()) })
	return err
}
