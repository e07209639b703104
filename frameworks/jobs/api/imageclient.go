package api

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	inmemory "github.com/google/go-containerregistry/pkg/v1/static"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Images returns the team's tags, and its image quota and usage.
func (c *Client) Images(ctx context.Context) (list job.Images, _ error) {
	err := c.Get(ctx, ImagesPath, &list)
	return list, err
}

// TagImage tags a pushed image as NAME or NAME:TAG. The tag keeps the image stored until RemoveImage is called.
func (c *Client) TagImage(ctx context.Context, name, digest string) error {
	return c.Post(ctx, ImagesPath, job.ImageTag{Name: name, Digest: digest}, new(job.ImageTag))
}

// RemoveImage removes a tag.
func (c *Client) RemoveImage(ctx context.Context, name string) error {
	return c.TagImage(ctx, name, "")
}

// Push is an image to send.
type Push struct {
	// Name is the image's name without the host and the team.
	Name  string
	Image v1.Image
	// Job is a job that uses the image. The policies authorize the push against Job, or against Name if Job is nil.
	Job *job.Spec
	// Progress, if not nil, is called on another goroutine with the number of bytes sent so far and the total to send.
	Progress func(sent, total int64)
}

// blob is the manifest, the config or a layer of an image.
type blob struct {
	digest string
	size   int64
	open   opener
}

// PushImage sends the blobs that the schedulers lack, waits until a majority has the whole image, and returns the
// number of bytes sent. The image is deleted after a while unless a job or a tag refers to it.
func (c *Client) PushImage(ctx context.Context, p Push) (sent int64, _ error) {
	blobs, err := blobsOf(p.Image)
	if err != nil {
		return 0, fmt.Errorf("read image %s: %w", p.Name, err)
	}
	offer := job.UploadOffer{Image: p.Name}
	if p.Job != nil {
		offer.Job = *p.Job
	}
	for round := 0; ; round++ { // each later round waits for replication, and finds any blobs that a new leader lacks
		lacking, size, err := c.offerBlobs(ctx, offer, blobs)
		if err != nil || len(lacking) == 0 {
			return sent, err
		}
		if round == maxSends {
			return sent, fmt.Errorf("the schedulers keep losing parts of image %s; see `mezzo job scheduler members`", p.Name)
		}
		total := sent + size
		for _, b := range lacking {
			before := sent
			offer.Size = b.size
			if _, err := c.upload(ctx, b.digest, offer, b.open, func(n int64) { p.report(before+n, total) }); err != nil {
				return sent, err
			}
			sent += b.size
		}
	}
}

func (p Push) report(sent, total int64) {
	if p.Progress != nil {
		p.Progress(sent, total)
	}
}

// offerBlobs asks the scheduler about each blob, and returns the missing ones and their total size. Each request declares the total so far,
// so an image that doesn't fit is refused before anything is sent, and the image's last layers can't evict its first layers.
func (c *Client) offerBlobs(ctx context.Context, offer job.UploadOffer, blobs []blob) (lacking []blob, size int64, _ error) {
	for _, b := range blobs {
		offer.Size = size + b.size
		stored, err := c.offer(ctx, b.digest, offer)
		if err != nil {
			return nil, 0, err
		}
		if !stored {
			lacking, size = append(lacking, b), offer.Size
		}
	}
	return lacking, size, nil
}

// blobsOf returns an image's layers, config and manifest, without duplicates.
func blobsOf(image v1.Image) (blobs []blob, _ error) {
	layers, err := image.Layers()
	if err != nil {
		return nil, err
	}
	config, err := partial.ConfigLayer(image)
	if err != nil {
		return nil, err
	}
	manifest, err := image.RawManifest()
	if err != nil {
		return nil, err
	}
	seen := map[v1.Hash]bool{}
	for _, l := range slices.Concat(layers, []v1.Layer{config, inmemory.NewLayer(manifest, "")}) {
		d, err := partial.Descriptor(l)
		if err != nil {
			return nil, err
		}
		if !seen[d.Digest] {
			blobs = append(blobs, blob{d.Digest.String(), d.Size, l.Compressed})
		}
		seen[d.Digest] = true
	}
	return blobs, nil
}
