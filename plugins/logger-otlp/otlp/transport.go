package otlp

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// maxRetryAfter caps the pause that a Retry-After header can ask for, so that one bad response can't stop all output for days.
const maxRetryAfter = 10 * time.Minute

// transport captures the parts of a response that OpenTelemetry's exporter doesn't expose: the status and Retry-After.
type transport struct {
	next http.RoundTripper

	mu        sync.Mutex
	notBefore time.Time
}

type statusKey struct{}

func withStatus(ctx context.Context, status *int) context.Context {
	return context.WithValue(ctx, statusKey{}, status)
}

// RoundTrip sends a request. During a pause that the receiver asked for, it fails without sending.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if until := t.pausedUntil(); time.Now().Before(until) {
		_ = r.Body.Close() // the body is in memory, so Close can't fail
		return nil, fmt.Errorf("the receiver has asked for a pause until %s", until.Format(time.TimeOnly))
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if status, ok := r.Context().Value(statusKey{}).(*int); ok {
		*status = response.StatusCode
	}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusServiceUnavailable {
		t.pause(retryAfter(response.Header.Get("Retry-After")))
	}
	return response, nil
}

func (t *transport) pausedUntil() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.notBefore
}

func (t *transport) pause(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if until := time.Now().Add(min(d, maxRetryAfter)); until.After(t.notBefore) {
		t.notBefore = until
	}
}

// retryAfter parses a Retry-After header, which is a number of seconds or a date. It returns 0 for anything else.
func retryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(header); err == nil {
		return time.Until(date)
	}
	return 0
}
