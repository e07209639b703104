package access

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// opUpload is decided like running the job that has the upload, so the rules about labels, images and names apply to it.
var opUpload = operation{authorizer.RunJob, "upload", "UPLOAD", "upload files for"}

// UploadLimits returns the room for the team's uploads.
func (t *Team) UploadLimits(ctx context.Context) (job.UploadLimits, error) {
	if _, err := t.List(ctx); err != nil {
		return job.UploadLimits{}, err
	}
	return t.team.Uploads.Limits(t.Name()), nil
}

// Upload stores an upload on a majority of the schedulers. If content is nil, this scheduler must already have the
// upload. If it doesn't, Upload only checks that the upload would be accepted.
func (t *Team) Upload(ctx context.Context, digest string, offer job.UploadOffer, content io.Reader) (r job.UploadReceipt, _ error) {
	if err := t.allowUpload(ctx, digest, offer, content != nil); err != nil {
		return r, err
	}
	if t.state().UploadKey() == "" { // the leader is about to make one
		return r, store.ErrNotLeader
	}
	uploads := t.team.Uploads
	if !uploads.Has(t.Name(), digest) {
		if err := uploads.Check(t.Name(), digest, offer.Size); err != nil || content == nil {
			return r, err
		}
		if err := uploads.Put(t.Name(), digest, offer.Size, content); err != nil {
			return r, err
		}
	}
	err := uploads.Spread(ctx, t.Name(), digest)
	return job.UploadReceipt{Stored: err == nil}, err
}

// allowUpload checks an offer, and asks the policies. An offer that is allowed gets no audit record until it's sent.
func (t *Team) allowUpload(ctx context.Context, digest string, offer job.UploadOffer, sent bool) error {
	ch := Change{Submission: job.Submission{Jobs: []job.Spec{offer.Job}}}
	if err := t.prepare(ctx, &ch); err != nil {
		return err
	}
	hasIt := slices.ContainsFunc(ch.Jobs[0].Task.AllUploads(), func(u *job.Upload) bool { return u.Digest == digest })
	if !hasIt || !job.ValidDigest(digest) || offer.Size <= 0 {
		return fmt.Errorf("%w: an upload needs its size, and a job that has its digest", job.ErrInvalid)
	}
	state := t.state()
	v := &job.Version{Spec: ch.Jobs[0], ImageDefaults: job.ImageDefaults(state.Job(ch.Jobs[0].Name))}
	v.Spec.DropDefaults(v.ImageDefaults)
	s := t.onVersion(state, opUpload, v)
	s.detail = ", upload " + digest
	verdicts, err := t.allow(ctx, state, []step{s})
	if err == nil && sent {
		rest.Record(ctx, audit.Entry{Action: s.record, Object: s.target + s.detail, Revision: verdicts[0].revision})
	}
	return err
}
