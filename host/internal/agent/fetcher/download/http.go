package download

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
)

var errStalled = errors.New("the download stalled")

// transport connects through Config.Access, except to a proxy: the operator has chosen that, and it may be on the machine's loopback.
type transport struct{ direct, proxied *http.Transport }

func newTransport(c Config) transport {
	direct := &http.Transport{
		TLSHandshakeTimeout: c.StallTimeout, ResponseHeaderTimeout: c.StallTimeout, MaxIdleConns: 16, IdleConnTimeout: 30 * time.Second,
		DialContext: c.Access.Dial, ForceAttemptHTTP2: true,
	}
	proxied := direct.Clone()
	proxied.Proxy, proxied.DialContext = http.ProxyFromEnvironment, nil
	if c.Uploads != nil {
		direct.RegisterProtocol(fetcher.UploadScheme, c.Uploads)
	}
	return transport{direct, proxied}
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if proxy, err := http.ProxyFromEnvironment(r); proxy != nil || err != nil {
		return t.proxied.RoundTrip(r)
	}
	return t.direct.RoundTrip(r)
}

// openHTTP starts a download. Reading fails with errStalled if nothing comes within the stall timeout.
func (f *Fetcher) openHTTP(ctx context.Context, u *url.URL, room *room) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	watch := time.AfterFunc(f.config.StallTimeout, func() {
		cancel(fmt.Errorf("%w: nothing received for %v", errStalled, f.config.StallTimeout))
	})
	stop := func() {
		watch.Stop()
		cancel(nil)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		stop()
		return nil, err
	}
	if endsIn(u.Path, ".gz", ".tgz") {
		// Servers often describe such a file as Content-Encoding: gzip. With this header, the client leaves it compressed.
		request.Header.Set("Accept-Encoding", "identity")
	}
	response, err := f.client.Do(request)
	if err != nil {
		err = plain(ctx, err)
		stop()
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		stop()
		return nil, fmt.Errorf("the server answered %s", response.Status)
	}
	if err := room.check(response.ContentLength); err != nil {
		_ = response.Body.Close()
		stop()
		return nil, err
	}
	return &watchedBody{ctx: ctx, body: response.Body, watch: watch, stall: f.config.StallTimeout, stop: stop}, nil
}

// watchedBody is the body of a response. Every byte restarts the stall timeout.
type watchedBody struct {
	ctx   context.Context //nolint:containedctx // the request's context; its cause is the error
	body  io.ReadCloser
	watch *time.Timer
	stall time.Duration
	stop  func()
}

// Read implements io.Reader.
func (d *watchedBody) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if n > 0 {
		d.watch.Reset(d.stall)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = plain(d.ctx, err)
	}
	return n, err
}

// Close ends the download.
func (d *watchedBody) Close() error {
	d.stop()
	return d.body.Close()
}

// plain returns the reason for an error of the HTTP client, without the URL that the client adds.
func plain(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if inner, ok := errors.AsType[*url.Error](err); ok {
		return inner.Err
	}
	return err
}
