package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// opUpload is authorized like running the job that uses the upload, so the rules about labels, images and names apply.
var opUpload = operation{authorizer.RunJob, "upload", "UPLOAD", "upload files for"}

// UploadLimits returns the team's upload limits and usage.
func (t *Team) UploadLimits(ctx context.Context) (job.UploadLimits, error) {
	if _, err := t.List(ctx); err != nil {
		return job.UploadLimits{}, err
	}
	return t.team.Uploads.Limits(t.Name()), nil
}

// Upload stores an upload on a majority of the schedulers. If content is nil, Upload replicates this scheduler's
// existing copy. If there's no such copy either, Upload only checks that the upload would be accepted.
func (t *Team) Upload(ctx context.Context, digest string, offer job.UploadOffer, content io.Reader) (r job.UploadReceipt, _ error) {
	if err := t.allowUpload(ctx, digest, offer, content != nil); err != nil {
		return r, err
	}
	if t.state().UploadKey() == "" { // the leader is about to create the key
		return r, store.ErrNotLeader
	}
	uploads, name := t.team.Uploads, t.Name()
	if offer.Image != "" {
		name = upload.ImagesOf(name)
	}
	if complete, err := t.receive(ctx, name, digest, offer, content); err != nil || !complete {
		return r, err
	}
	if offer.Image != "" {
		var cancel context.CancelFunc
		ctx, cancel = upload.Briefly(ctx)
		defer cancel()
	}
	err := uploads.Spread(ctx, name, digest)
	if errors.Is(err, upload.ErrCopying) {
		return job.UploadReceipt{Copying: true}, nil
	}
	return job.UploadReceipt{Stored: err == nil}, err
}

// receive stores an upload in this scheduler's folder with the given name. It returns false if it still needs the content. That's
// also the case for a stored manifest that somebody else has sent, so that the caller becomes the sender of the image.
func (t *Team) receive(ctx context.Context, folder, digest string, offer job.UploadOffer, content io.Reader) (complete bool, err error) {
	uploads := t.team.Uploads
	newSender := func() bool { return offer.Image != "" && t.changesSender(digest) }
	switch {
	case !uploads.Has(folder, digest):
		if err := uploads.Check(folder, digest, offer.Size); err != nil || content == nil {
			return false, err
		}
		err = uploads.Put(folder, digest, offer.Size, content)
	case !newSender():
		return true, nil
	case content == nil:
		return false, nil
	default:
		err = checkDigest(io.LimitReader(content, upload.MaxManifest), digest)
	}
	if err == nil && newSender() {
		err = t.noteSender(ctx, digest)
	}
	return true, err
}

// allowUpload validates and authorizes an announced upload. An allowed upload gets an audit record only when its content is sent.
func (t *Team) allowUpload(ctx context.Context, digest string, offer job.UploadOffer, sent bool) error {
	if !job.ValidDigest(digest) || offer.Size <= 0 {
		return errBadOffer
	}
	state := t.state()
	s, err := t.onOffer(ctx, state, digest, offer)
	if err != nil {
		return err
	}
	s.detail = ", upload " + digest
	verdicts, err := t.allow(ctx, state, []step{s})
	if err == nil && sent {
		rest.Record(ctx, audit.Entry{Action: s.record, Object: s.target + s.detail, Revision: verdicts[0].revision})
	}
	return err
}

var errBadOffer = fmt.Errorf("%w: an upload needs its size, and a job that has its digest or its image", job.ErrInvalid)

// onOffer returns the authorization check that an announced upload must pass.
func (t *Team) onOffer(ctx context.Context, state *job.State, digest string, offer job.UploadOffer) (step, error) {
	if offer.Image != "" && offer.Job.Name == "" {
		image, err := t.parseTag(offer.Image)
		return t.onImage(opUpload, image), err
	}
	ch := Change{Submission: job.Submission{Jobs: []job.Spec{offer.Job}}}
	if err := t.prepare(ctx, &ch); err != nil {
		return step{}, err
	}
	v := &job.Version{Spec: ch.Jobs[0], ImageDefaults: job.ImageDefaults(state.Job(ch.Jobs[0].Name))}
	hasUpload := slices.ContainsFunc(v.Spec.Task.AllUploads(), func(u *job.Upload) bool { return u.Digest == digest })
	if !hasUpload && (offer.Image == "" || len(v.Spec.Task.ClusterImages()) == 0) {
		return step{}, errBadOffer
	}
	v.Spec.DropDefaults(v.ImageDefaults)
	s := t.onVersion(state, opUpload, v)
	o := s.object.(*jobObject) //nolint:forcetypeassert // onVersion always sets a *jobObject
	if o.upload = folderUpload; offer.Image != "" {
		o.upload = imageUpload
	}
	return s, nil
}
