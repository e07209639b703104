package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const maxSends = 3

// UploadLimits returns the team's upload limits and usage.
func (c *Client) UploadLimits(ctx context.Context) (limits job.UploadLimits, _ error) {
	err := c.Get(ctx, "/v1/uploads", &limits)
	return limits, err
}

// Upload sends an archive unless the scheduler already has it, and reports whether it was sent. It returns once a majority
// of the schedulers has the archive. It calls the progress function on another goroutine, with the number of bytes sent.
func (c *Client) Upload(ctx context.Context, digest string, offer job.UploadOffer, archive io.ReaderAt, progress func(int64)) (sent bool, _ error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(archive, 0, offer.Size)), nil }
	return c.upload(ctx, digest, offer, open, progress)
}

// offer announces an upload, and reports whether a majority of the schedulers already has it. It waits while they're still copying it.
func (c *Client) offer(ctx context.Context, digest string, offer job.UploadOffer) (stored bool, _ error) {
	for {
		var receipt job.UploadReceipt
		if err := c.Post(ctx, UploadsPath+digest, offer, &receipt); err != nil || !receipt.Copying {
			return receipt.Stored, err
		}
	}
}

// opener returns a new reader that starts at the beginning of the content.
type opener func() (io.ReadCloser, error)

func (c *Client) upload(ctx context.Context, digest string, offer job.UploadOffer, open opener, progress func(int64)) (sent bool, _ error) {
	for attempt := 1; ; attempt++ {
		// c.offer checks whether the upload is already stored. It also selects a working scheduler for sendUpload, which tries only one.
		if stored, err := c.offer(ctx, digest, offer); err != nil || stored {
			return attempt > 1, err
		}
		content, err := open()
		if err != nil {
			return false, err
		}
		err = c.sendUpload(ctx, digest, offer, content, progress)
		_ = content.Close() // the content was only read, so a Close error doesn't matter
		if status, answered := errors.AsType[*leader.StatusError](err); answered && (status.Status != http.StatusServiceUnavailable || attempt == maxSends) {
			return false, plainError{status}
		}
		if err == nil || attempt == maxSends || ctx.Err() != nil {
			return err == nil, err
		}
	}
}

func (c *Client) sendUpload(ctx context.Context, digest string, offer job.UploadOffer, content io.Reader, progress func(int64)) error {
	schedulers, err := c.schedulers(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(UploadStall, func() { cancel(fmt.Errorf("no progress for %v", UploadStall)) })
	defer watch.Stop()
	line, _ := json.Marshal(offer) // can't fail: the same offer was just sent
	body := io.MultiReader(bytes.NewReader(append(line, '\n')), &countingReader{from: content, report: func(n int64) {
		watch.Reset(UploadStall)
		progress(n)
	}})
	u := schedulers[int(c.turn.Load())%len(schedulers)]
	answer, err := c.login.Send(ctx, u, leader.Request{ //nolint:bodyclose // Read closes it
		Method: http.MethodPut, Path: UploadsPath + digest, Stream: body,
		Header: http.Header{TeamHeader: {c.team}, "Content-Type": {"application/octet-stream"}},
	})
	if err != nil {
		return fmt.Errorf("the connection to %s broke off (%w); run the command again", u.Host, err)
	}
	_, err = leader.Read(answer)
	return err
}

type countingReader struct {
	from   io.Reader
	count  int64
	report func(int64)
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.count += int64(n)
	c.report(c.count)
	return n, err
}
