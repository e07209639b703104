package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload/pack"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// uploader packs the jobs' uploads, and fills in their digests.
type uploader struct {
	client *api.Client
	// dir is the base folder for relative sources.
	dir string
	// deliver, if set, is called for each archive.
	deliver func(context.Context, *job.Spec, *job.Upload, pack.Archive, *os.File) error

	// limits is nil until the scheduler has been asked.
	limits *job.UploadLimits
	packed map[packing]pack.Archive
}

// packing is the cache key for an archive: the options that determine its content.
type packing struct {
	source, omit string
	all, git     bool
}

// sendUploads packs the jobs' uploads, and sends the ones that the scheduler lacks.
func (a *app) sendUploads(ctx context.Context, dir string, jobs []job.Spec) error {
	u := &uploader{client: a.client, dir: dir}
	u.deliver = u.send
	return u.prepare(ctx, jobs)
}

// digestUploads computes the digests of the jobs' uploads, without sending anything.
func (a *app) digestUploads(ctx context.Context, dir string, jobs []job.Spec) error {
	return (&uploader{client: a.client, dir: dir}).prepare(ctx, jobs)
}

// omitJobFile excludes the job file from the uploads of the array jobs that it defines. Otherwise, any edit to the
// file, such as raising mem, would also change the uploads, and all indexes would run again.
func omitJobFile(jobs []job.Spec, file string) {
	for n := range jobs {
		for _, up := range jobs[n].Task.AllUploads() {
			if jobs[n].IsArray() {
				up.Omit = file
			}
		}
	}
}

func (u *uploader) prepare(ctx context.Context, jobs []job.Spec) error {
	u.packed = map[packing]pack.Archive{}
	for n := range jobs {
		for _, up := range jobs[n].Task.AllUploads() {
			if up.Digest != "" {
				continue
			}
			if err := u.prepareOne(ctx, &jobs[n], up); err != nil {
				return fmt.Errorf("job %s: upload %q: %w", jobs[n].Name, up.Source, err)
			}
		}
	}
	return nil
}

func (u *uploader) prepareOne(ctx context.Context, spec *job.Spec, up *job.Upload) error {
	key := packing{filepath.FromSlash(up.Source), up.Omit, up.All, up.Sync}
	if !filepath.IsAbs(key.source) {
		key.source = filepath.Join(u.dir, key.source)
	}
	if archive, found := u.packed[key]; found {
		up.Digest, up.File = archive.Digest, archive.File
		return nil
	}
	if u.deliver == nil {
		return u.pack(ctx, io.Discard, key, up)
	}
	file, err := os.CreateTemp("", "mezzo-upload-")
	if err != nil {
		return err
	}
	if os.Remove(file.Name()) != nil { // unlink it now, in case we're killed; this fails on Windows while the file is open
		defer os.Remove(file.Name())
	}
	defer file.Close()
	if err := u.pack(ctx, file, key, up); err != nil {
		return err
	}
	return u.deliver(ctx, spec, up, u.packed[key], file)
}

func (u *uploader) pack(ctx context.Context, w io.Writer, key packing, up *job.Upload) error {
	maxSize, err := u.maxSize(ctx)
	if err != nil {
		return err
	}
	bar := newProgressBar("packing " + up.Source)
	options := pack.Options{Source: key.source, All: key.all, Git: key.git, Omit: key.omit, MaxSize: maxSize, Progress: bar.show}
	archive, err := pack.Write(ctx, w, options)
	if bar.clear(); errors.Is(err, pack.ErrTooLarge) {
		return tooLarge(maxSize, archive.Largest, key.all)
	} else if err != nil {
		return err
	}
	for _, warning := range archive.Warnings {
		warn("warning: upload %q: %s", up.Source, warning)
	}
	up.Digest, up.File, u.packed[key] = archive.Digest, archive.File, archive
	return nil
}

// maxSize returns the upload size limit, so that packing a huge folder can stop early. It returns 0 if the user can't view the limit.
func (u *uploader) maxSize(ctx context.Context) (int64, error) {
	if u.limits == nil {
		limits, err := u.client.UploadLimits(ctx)
		if status, ok := errors.AsType[*leader.StatusError](err); err != nil && (!ok || status.Status != http.StatusForbidden) {
			return 0, err
		}
		u.limits = &limits
	}
	return u.limits.MaxSize, nil
}

func tooLarge(limit int64, largest []pack.Part, all bool) error {
	var parts []string
	for _, p := range largest {
		parts = append(parts, fmt.Sprintf("%s (%s)", p.Name, formatSize(p.Size)))
	}
	files := ".gitignore or .mezzoignore"
	if all {
		files = ".mezzoignore"
	}
	return fmt.Errorf("it has more than the limit of %s when it's compressed. Its largest parts are %s. List what the job doesn't need in %s, "+
		"put data into a volume, or ask an operator to raise the scheduler's max_upload_mib", job.MiB(limit), strings.Join(parts, ", "), files)
}

func (u *uploader) send(ctx context.Context, spec *job.Spec, up *job.Upload, archive pack.Archive, file *os.File) error {
	bar := newProgressBar("uploading " + up.Source)
	offer := job.UploadOffer{Job: *spec, Size: archive.Size}
	sent, err := u.client.Upload(ctx, archive.Digest, offer, file, func(done int64) { bar.show(done, archive.Size) })
	if bar.clear(); sent {
		files := fmt.Sprintf("%d files", archive.Files)
		if archive.Files == 1 {
			files = "1 file"
		}
		warn("uploaded %q: %s, %s", up.Source, files, formatSize(archive.Size))
	}
	return err
}

func formatSize(size int64) string {
	if size < 1<<20 {
		return fmt.Sprintf("%d KiB", (size+1023)>>10)
	}
	if size < 1<<30 {
		return job.MiB(size)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(size)/(1<<30)), ".0") + " GiB"
}
