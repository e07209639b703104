package pull

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory/capped"
)

// wire is the HTTP transport for a pull from one registry. It times out if a server stalls, and counts the bytes
// received. It returns a *transientError for failures that are worth retrying.
type wire struct {
	*puller
	registry   string   // the registry whose TLS settings apply
	transports sync.Map // *http.Transport by host
}

func newWire(p *puller, registry string) *wire { return &wire{puller: p, registry: registry} }

// RoundTrip implements http.RoundTripper.
func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	transport, err := w.transport(r.Context(), r.URL.Host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	stall := w.job.Sources.StallTimeout
	watch := time.AfterFunc(stall, func() { cancel(&transientError{text: fmt.Sprintf("it has sent nothing for %v", stall)}) })
	response, err := transport.RoundTrip(r.WithContext(ctx))
	if err != nil {
		watch.Stop()
		defer cancel(nil)
		if _, known := w.answered.Load(r.URL.Scheme + r.URL.Host); broken(err, known) {
			err = &transientError{text: "the connection failed: " + err.Error()}
		}
		return nil, reason(ctx, err)
	}
	w.answered.Store(r.URL.Scheme+r.URL.Host, true)
	response.Body = &body{ReadCloser: response.Body, wire: w, ctx: ctx, cancel: cancel, watch: watch}
	if w.describing.Load() {
		response.Body = capped.JSON(w.job.Memory, response.Body)
	}
	if err := busy(response); err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}

func (w *wire) transport(ctx context.Context, host string) (http.RoundTripper, error) {
	if known, ok := w.transports.Load(host); ok {
		return known.(http.RoundTripper), nil //nolint:forcetypeassert // the map holds only the transports stored below
	}
	t, err := cmp.Or(w.loaded, new(w.job.Sources.Endpoints())).Transport(ctx, w.registry, host)
	if err == nil {
		w.transports.Store(host, t)
	}
	return t, err
}

func reason(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// body is the body of a response. Any data that arrives restarts the stall timeout.
type body struct {
	io.ReadCloser
	wire   *wire
	ctx    context.Context //nolint:containedctx // Read reports this context's cause if the request was canceled
	cancel context.CancelCauseFunc
	watch  *time.Timer
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.watch.Reset(b.wire.job.Sources.StallTimeout)
		b.wire.downloaded.Add(int64(n))
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = reason(b.ctx, &transientError{text: "the download was cut off: " + err.Error()})
	}
	return n, err
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.watch.Stop()
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
