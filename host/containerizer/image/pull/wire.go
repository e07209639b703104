//go:build linux || windows

package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// wire sends requests to registries. It refuses to do so without TLS, gives up on registries that stall, and counts what comes.
type wire struct{ *puller }

func newWire(p *puller) http.RoundTripper { return &wire{p} }

// http1 returns a transport that only uses HTTP/1. HTTP/2 would buffer up to 4 MiB of each layer.
var http1 = sync.OnceValue(func() http.RoundTripper {
	t := remote.DefaultTransport.(*http.Transport).Clone() //nolint:forcetypeassert // the library's own
	t.Protocols = &http.Protocols{}
	t.Protocols.SetHTTP1(true)
	t.TLSClientConfig = nil // the cloned config offers HTTP/2
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		return dial(ctx, network, pinLocalhost(address))
	}
	return t
})

// pinLocalhost replaces the host localhost with 127.0.0.1. The name usually stands for ::1 as well, and Go tries that first. If a registry
// listens only on 127.0.0.1, any user could take its port on ::1, and pose as it without TLS.
func pinLocalhost(address string) string {
	if port, ok := strings.CutPrefix(address, "localhost:"); ok {
		return "127.0.0.1:" + port
	}
	return address
}

// RoundTrip implements http.RoundTripper.
func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" && !w.mayBeOpen(r.URL) {
		return nil, fmt.Errorf("%s doesn't use TLS: if that's intended, add it to insecure_registries on the agent", r.URL.Host)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	stall := w.job.Sources.StallTimeout
	watch := time.AfterFunc(stall, func() { cancel(fmt.Errorf("it has sent nothing for %v", stall)) })
	response, err := http1().RoundTrip(r.WithContext(ctx))
	if err != nil {
		watch.Stop()
		defer cancel(nil)
		return nil, reason(ctx, err)
	}
	if w.describing.Load() {
		response.Body = w.job.Memory.JSON(response.Body)
	}
	response.Body = &body{ReadCloser: response.Body, wire: w, ctx: ctx, cancel: cancel, watch: watch}
	return response, nil
}

// reason returns why a request was canceled, or err if it wasn't.
func reason(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// mayBeOpen reports whether a registry may be used without TLS.
func (w *wire) mayBeOpen(u *url.URL) bool {
	if ip := net.ParseIP(u.Hostname()); u.Hostname() == "localhost" || ip != nil && ip.IsLoopback() {
		return true
	}
	return slices.Contains(w.job.Sources.Insecure, u.Host)
}

// body is the body of a response. Everything that comes restarts the stall timeout.
type body struct {
	io.ReadCloser
	wire   *wire
	ctx    context.Context //nolint:containedctx // the request's context; its cause is the error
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
		err = reason(b.ctx, err)
	}
	return n, err
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.watch.Stop()
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
