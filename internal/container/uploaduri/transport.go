package uploaduri

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// patience is how long a download keeps retrying while no scheduler can serve it. That's enough time for a scheduler to restart.
const patience = 30 * time.Second

// Transport downloads upload URIs. If a scheduler fails, even in mid-download, it continues with the next scheduler.
// Reading ends with io.EOF only if the content matches its digest.
type Transport struct {
	// Schedulers is the transport that connects to the schedulers.
	Schedulers http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	link, err := parse(r.URL)
	if err != nil {
		return nil, err
	}
	d := &download{ctx: r.Context(), link: link, transport: t.Schedulers, hash: sha256.New()}
	d.next = rand.N(len(link.Schedulers)) //nolint:gosec // the random number only spreads the agents over the schedulers
	if err := d.connect(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: d, ContentLength: d.size, Request: r}, nil
}

type download struct {
	ctx       context.Context //nolint:containedctx // Read needs the request's context to resume the download
	link      Link
	transport http.RoundTripper

	// next selects the scheduler for the next attempt, and breaks counts the attempts that failed in mid-download.
	next, breaks   int
	body           io.ReadCloser
	size, received int64
	hash           hash.Hash
}

func (d *download) connect() error {
	for began := time.Now(); ; {
		var failures []string
		missing := 0
		for range d.link.Schedulers {
			scheduler := d.link.Schedulers[d.next%len(d.link.Schedulers)]
			d.next++
			err := d.resume(scheduler)
			if err == nil {
				return nil
			}
			if failures = append(failures, fmt.Sprintf("%s: %v", scheduler, err)); errors.Is(err, ErrMissing) {
				missing++
			}
		}
		if missing == len(d.link.Schedulers) {
			return errors.New("no job scheduler has the upload; send it again with `mezzo job run`")
		}
		if time.Since(began) > patience || backoff.Sleep(d.ctx, time.Second) != nil {
			return fmt.Errorf("get the upload from a job scheduler: %s", strings.Join(failures, "; "))
		}
	}
}

// resume opens the upload on a scheduler, and skips the bytes that were already received.
func (d *download) resume(scheduler string) error {
	body, size, err := d.link.Open(d.ctx, d.transport, scheduler)
	if err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, body, d.received); err != nil {
		return errors.Join(err, body.Close())
	}
	d.body, d.size = body, size
	return nil
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	const maxBreaks = 10
	n, err := d.body.Read(p)
	d.received += int64(n)
	d.hash.Write(p[:n])
	switch {
	case err == nil:
		return n, nil
	case errors.Is(err, io.EOF) && fmt.Sprintf("sha256:%x", d.hash.Sum(nil)) != d.link.Digest:
		return n, errors.New("the upload doesn't match its digest")
	case errors.Is(err, io.EOF), d.breaks == maxBreaks:
		return n, err
	}
	d.breaks++
	_ = d.body.Close() // reading the body has already failed
	return n, d.connect()
}

// Close implements io.Closer.
func (d *download) Close() error { return d.body.Close() }
