//go:build linux || windows

package pull

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// findPinned finds the image with the job's Pin, if it has one. It tries the tag first, because an archive has no other name, and
// because only the tag proves that the name means that image. untagged is set if the tag no longer does.
func (p *puller) findPinned(ctx context.Context) (found *source, untagged bool, err error) {
	pin := p.job.Pin
	found, err = p.find(ctx, p.job.Digest)
	switch {
	case pin == "" || p.job.Digest != "":
		return found, false, err
	case err == nil && found.has(pin):
		return found, false, nil
	case err == nil:
		err = fmt.Errorf("%s has another image with that name by now", found.origin)
	}
	if !p.job.ByDigest || p.readsFolder() {
		return nil, false, fmt.Errorf("the task needs %s, which this agent doesn't have: %w", pin, err)
	}
	if found, err = p.find(ctx, pin); err != nil {
		return nil, false, fmt.Errorf("the task needs %s: %w", pin, err)
	}
	return found, true, nil
}

// has reports whether a digest stands for the image. That of another platform in the same index does, too: images that were
// pulled before agents recorded the index are pinned like that.
func (s *source) has(digest string) bool {
	return s.digest == digest || s.index.digest == digest || slices.Contains(s.index.entries, digest)
}

// indexDigests describes the index from which an image was chosen. It's zero if there was none.
type indexDigests struct {
	digest  string
	entries []string
}

func digestsOf(index v1.ImageIndex) (d indexDigests, _ error) {
	digest, err := index.Digest()
	if err != nil {
		return d, err
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		return d, err
	}
	for _, entry := range manifest.Manifests {
		d.entries = append(d.entries, entry.Digest.String())
	}
	d.digest = digest.String()
	return d, nil
}
