package pull

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// longestPause is the longest Retry-After that a pull waits for. Docker Hub can ask for hours, and then it's better to fail at once.
const longestPause = 2 * time.Minute

// transientError is a failure that is worth retrying. It doesn't wrap its cause, because callers of Read would mistake
// a wrapped io.EOF for the normal end of the data.
type transientError struct {
	text  string
	after time.Duration // the delay that Retry-After asks for
}

// Error implements error.
func (e *transientError) Error() string { return e.text }

// busy returns a transientError if the response's status calls for a retry, or else nil.
func busy(r *http.Response) error {
	const nginxClosed, cloudflareTimeout = 499, 522
	advice := ""
	switch r.StatusCode {
	case http.StatusTooManyRequests:
		advice = " (the registry limits how often images are pulled: set docker_config, or a mirror, on the agent)"
	case http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout, nginxClosed, cloudflareTimeout:
	default:
		return nil
	}
	answer, ok := errors.AsType[*transport.Error](transport.CheckError(r))
	if !ok { // the response's body was cut off
		answer = &transport.Error{StatusCode: r.StatusCode}
	}
	return &transientError{text: statusText(answer) + advice, after: retryAfter(r.Header.Get("Retry-After"))}
}

func retryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date).Round(time.Second)
	}
	return 0
}

// broken reports whether a request failed because of the network, rather than a bad address or certificate. Pass known=true if the
// server has answered before. A refused connection then counts as a network failure too, because the server may be restarting.
func broken(err error, known bool) bool {
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return true
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsTemporary {
		return known
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Op == "read" || e.Op == "write" || known && (e.Op == "dial" || e.Op == "proxyconnect")
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// attempts counts the failures of one download, and pauses after each.
type attempts struct {
	*puller
	most, failed int
}

func (p *puller) newAttempts() *attempts {
	return &attempts{puller: p, most: cmp.Or(p.job.Sources.Attempts, image.DefaultAttempts)}
}

func (a *attempts) do(ctx context.Context, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		if err = a.pause(ctx, err); err != nil {
			return err
		}
	}
}

// pause waits before the next attempt. If the download should be given up, pause returns an error, which is never a transientError.
func (a *attempts) pause(ctx context.Context, failure error) error {
	transient, ok := errors.AsType[*transientError](failure)
	if !ok {
		return failure
	}
	if a.failed++; a.failed >= a.most {
		return fmt.Errorf("%s; gave up after attempt %d (images.download_attempts on the agent)", failure.Error(), a.failed)
	}
	if transient.after > longestPause {
		return fmt.Errorf("%s; it asks to wait for %v", failure.Error(), transient.after)
	}
	const mostDoublings = 5
	pause := max(cmp.Or(a.job.Sources.FirstPause, time.Second)<<min(a.failed-1, mostDoublings), transient.after)
	pause += rand.N(pause/4 + 1) //nolint:gosec // this is only jitter, so that agents don't all retry at once
	a.report(fmt.Sprintf("Pulling image %s: trying again in %v after: %v", a.job.Name, pause.Round(time.Second/10), transient))
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
