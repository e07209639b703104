package proxy

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"sync/atomic"
	"time"
)

// If a request fails just as its response arrives, Go's client keeps the data, but nobody gets a body to close. The tunnel's window then
// shrinks for good, until no response gets through. To prevent that, the agent announces each response with status 102. Before that, the
// master can give up, and Go discards the response properly. Afterward, the master waits for the response and closes it.

// maxAnnounced is how long the master waits for an announced response that it no longer needs.
const maxAnnounced = 5 * time.Second

var errGivenUp = errors.New("the request has ended")

// exchange sends a request in a tunnel. The request's context must end eventually.
func exchange(tunnel http.RoundTripper, r *http.Request) (*http.Response, error) {
	var decided atomic.Bool // by the announcement or by giveUp, whichever comes first
	returned := make(chan struct{})
	defer close(returned)
	giveUp := sync.OnceFunc(func() {
		if decided.Swap(true) {
			select {
			case <-returned:
			case <-time.After(maxAnnounced):
			}
		}
	})
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	context.AfterFunc(r.Context(), func() { giveUp(); cancel() })
	out := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		Got1xxResponse: func(int, textproto.MIMEHeader) error {
			if decided.Swap(true) {
				return errGivenUp
			}
			return nil
		},
	}))
	if r.Body != nil && r.Body != http.NoBody {
		out.Body = failingBody{r.Body, giveUp}
	}
	return tunnel.RoundTrip(out)
}

// failingBody is a request's body that calls onError before a read returns an error.
type failingBody struct {
	io.ReadCloser
	onError func()
}

// Read implements io.Reader.
func (b failingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // Go's client compares it this way
		b.onError()
	}
	return n, err
}

// reply is the agent's end of an exchange. It announces the response. It also drops "Connection: close": handlers mean the connection of
// one client, but all clients share the tunnel.
type reply struct {
	http.ResponseWriter

	// early is the header until the announcement, and nil afterward. Go would send the real one with status 102, and can still be reading it
	// when the handler continues. That could crash the agent.
	early http.Header
}

// Header implements http.ResponseWriter. Call it again to set trailers.
func (r *reply) Header() http.Header {
	if r.early != nil {
		return r.early
	}
	return r.ResponseWriter.Header()
}

// Unwrap returns the real writer, also for http.ResponseController.
func (r *reply) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (r *reply) WriteHeader(status int) { r.begin().WriteHeader(status) }

// Write implements http.ResponseWriter.
func (r *reply) Write(p []byte) (int, error) { return r.begin().Write(p) }

// FlushError flushes the response.
func (r *reply) FlushError() error { return http.NewResponseController(r.begin()).Flush() }

func (r *reply) begin() http.ResponseWriter {
	if r.early != nil {
		r.ResponseWriter.WriteHeader(http.StatusProcessing)
		r.early.Del("Connection")
		maps.Copy(r.ResponseWriter.Header(), r.early)
		r.early = nil
	}
	return r.ResponseWriter
}
