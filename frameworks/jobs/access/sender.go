package access

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The values of the "upload" field in the policies' input.
const (
	folderUpload = "folder"
	imageUpload  = "image"
)

// sendersOf returns the "image_senders" field for a job. An image without a digest is left out, because it can't run.
func sendersOf(state *job.State, s *job.Spec) map[string]string {
	names := s.Task.ClusterImages()
	if len(names) == 0 {
		return nil
	}
	known, senders := job.SendersIn(state.Notes), map[string]string{}
	for _, name := range names {
		if _, digest, pinned := strings.Cut(*name, "@"); pinned {
			senders[*name] = known.Of(digest)
		}
	}
	return senders
}

// changesSender reports whether an image's blob is a stored manifest whose sender isn't the caller yet.
func (t *Team) changesSender(digest string) bool {
	sender := t.caller.Principal
	return sender != "" && t.team.Uploads.IsManifest(t.Name(), digest) && job.SendersIn(t.state().Notes).Of(digest) != sender
}

// noteSender makes the caller the sender of an image. Call it only if the caller has sent the manifest: knowing a digest isn't enough.
func (t *Team) noteSender(ctx context.Context, digest string) error {
	return t.team.NoteSender(ctx, job.ImageSender{Digest: digest, Principal: t.caller.Principal})
}

// checkDigest returns an error unless the content has the digest.
func checkDigest(content io.Reader, digest string) error {
	hash := sha256.New()
	if _, err := io.Copy(hash, content); err != nil {
		return fmt.Errorf("read upload %s: %w", digest, err)
	}
	if fmt.Sprintf("sha256:%x", hash.Sum(nil)) != digest {
		return fmt.Errorf("%w: the upload doesn't have the digest %s", job.ErrInvalid, digest)
	}
	return nil
}
