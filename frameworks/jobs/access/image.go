package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// When an image is pushed without a job, the policies are asked about an imaginary job that has the image's name.
var (
	opTagImage    = operation{authorizer.RunJob, "upload", "TAG_IMAGE", "push"}
	opRemoveImage = operation{authorizer.StopJob, "purge", "REMOVE_IMAGE", "remove"}
)

// ListImages returns the tags that the caller may view, and the team's image quota and usage.
func (t *Team) ListImages(ctx context.Context) (job.Images, error) {
	if _, err := t.List(ctx); err != nil {
		return job.Images{}, err
	}
	digests := t.state().ImageTags()
	tags := slices.Sorted(maps.Keys(digests))
	objects := make([]object, len(tags))
	for n, tag := range tags {
		name, _, _ := strings.Cut(tag, ":")
		objects[n] = t.unstored("", name)
	}
	seen, err := t.sees(ctx, objects...)
	if err != nil {
		return job.Images{}, err
	}
	room := t.team.Uploads.Limits(upload.ImagesOf(t.Name()))
	list := job.Images{Team: t.Name(), Tags: []job.ImageTag{}, Quota: room.Quota, Used: room.Used}
	for n, tag := range tags {
		if seen[n].allowed {
			list.Tags = append(list.Tags, job.ImageTag{Name: tag, Digest: digests[tag], Size: t.team.Uploads.ImageSize(t.Name(), digests[tag])})
		}
	}
	return list, nil
}

// SetTag sets a tag for an image that has been uploaded. Without a digest, it removes the tag.
func (t *Team) SetTag(ctx context.Context, tag job.ImageTag) (job.ImageTag, error) {
	if tag.Digest != "" && !job.ValidDigest(tag.Digest) {
		return tag, fmt.Errorf(`%w: a digest is "sha256:" and 64 hexadecimal digits`, job.ErrInvalid)
	}
	image, err := t.parseTag(tag.Name)
	if err != nil {
		return tag, err
	}
	image.Digest, tag.Name = tag.Digest, image.Name+":"+image.Tag
	s := t.onImage(choose(tag.Digest != "", opTagImage, opRemoveImage), image)
	s.detail = strings.TrimSpace(", tag " + image.Tag + " " + image.Digest)
	return commit(ctx, t, func(*job.State) []step { return []step{s} }, func(ctx context.Context) (job.ImageTag, error) {
		return tag, t.team.SetTag(ctx, image)
	})
}

// parseTag reads NAME or NAME:TAG.
func (t *Team) parseTag(name string) (job.ClusterImage, error) {
	image, err := job.ParseClusterImage(job.ClusterImage{Team: t.Name(), Name: name}.String())
	if err != nil || image.Digest != "" {
		return image, fmt.Errorf("%w: image %.200q isn't like NAME or NAME:TAG, with a NAME in lower case", job.ErrInvalid, name)
	}
	return image, nil
}

func (t *Team) onImage(op operation, image job.ClusterImage) step {
	fields := map[string]any{"name": image.Name, "operation": op.name}
	if op.name == opUpload.name {
		fields["upload"] = imageUpload
	}
	return step{operation: op, object: t.plain(fields), target: "image " + audit.ID(image.Name)}
}
