// Package server has the steps that every HTTP request to a master, an agent or a job scheduler goes through: size limits, admission at
// the gate, writing to a slow client, and recovery from panics. Routes and the wording of errors belong to each daemon's API.
//
// It imports only the standard library and internal/server/admit.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
)

// Limits are the limits on what a client may send.
type Limits struct {
	// Body is the maximum length of a request body, in bytes.
	Body int64
	// BodyTimeout is how long a client may take to send its body.
	BodyTimeout time.Duration
	// Header is the maximum length of a request header, in bytes.
	Header int
	// HeaderTimeout is how long a client may take to send its header.
	HeaderTimeout time.Duration
	// IdleTimeout is how long a connection may stay open without a request.
	IdleTimeout time.Duration
	// ManyFields and ManyParams, if set, replace the error messages for exceeding MaxFields and MaxParams.
	ManyFields, ManyParams string
}

const (
	// MaxBody is the default for the maximum length of a request body.
	MaxBody = 16 << 20
	// MaxParams limits the number of query and form parameters, because they stay in memory for as long as the request is open.
	MaxParams = 100
)

// DefaultLimits returns the limits of every listener.
func DefaultLimits() Limits {
	return Limits{
		Body: MaxBody, BodyTimeout: 30 * time.Second, Header: 20 << 10, HeaderTimeout: 10 * time.Second,
		IdleTimeout: 2 * time.Minute,
	}
}

// New returns an HTTP server for h, which must already be wrapped in Limit. Responses have no time limit, because event
// streams stay open. To end the streams at shutdown, cancel the base context with a cause: all requests' contexts
// derive from it. If a handler panics, the server logs an error and closes only that connection.
func New(base context.Context, h http.Handler, limits Limits, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: limits.HeaderTimeout,
		IdleTimeout:       limits.IdleTimeout,
		MaxHeaderBytes:    limits.Header + 8<<10, // leave a margin so that Limit refuses first; net/http's error doesn't name the limit
		BaseContext:       func(net.Listener) context.Context { return base },
		ErrorLog:          slog.NewLogLogger(serverLog{log.Handler()}, slog.LevelError),

		DisableGeneralOptionsHandler: true, // net/http's "OPTIONS *" handler would keep an unauthenticated client's connection open
	}
}

// serverLog demotes the HTTP server's messages to debug level, because any client can trigger them. Panics are still logged as errors.
type serverLog struct{ slog.Handler }

// Handle implements slog.Handler.
func (l serverLog) Handle(ctx context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, "http: panic serving") {
		if r.Level = slog.LevelDebug; !l.Enabled(ctx, r.Level) {
			return nil
		}
	}
	return l.Handler.Handle(ctx, r)
}

// MaxFields limits the number of fields in a request's header, because a parsed field takes much more memory than its text.
const MaxFields = 100

// MaxHost limits the length of the Host header, because redirects and cookies repeat it several times. Any valid host and port will fit.
const MaxHost = 300

func measureHeader(r *http.Request) (fields, size int) {
	for name, values := range r.Header {
		for _, v := range values {
			fields, size = fields+1, size+len(name)+len(v)
		}
	}
	return fields, size + len(r.RequestURI)
}

// Limit returns a handler that enforces the limits and then calls next. It sends errors through the refuse function, such as http.Error.
func Limit(next http.Handler, limits Limits, refuse func(w http.ResponseWriter, text string, status int)) http.Handler {
	largeHeader := fmt.Sprintf("The request's header has more than %d fields or %d bytes", MaxFields, limits.Header)
	manyParams := fmt.Sprintf("The request's query has more than %d parameters", MaxParams)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > limits.Body {
			refuse(w, fmt.Sprintf("The request body is longer than %d bytes", limits.Body), http.StatusRequestEntityTooLarge)
			return
		}
		unlimited := r.Body
		// Don't pass w, because MaxBytesReader would then write to the response's header. When a request is proxied,
		// its body is read on another goroutine, so that write would be a race that could crash the process.
		r.Body = http.MaxBytesReader(nil, r.Body, limits.Body)
		if r.ContentLength != 0 {
			control := http.NewResponseController(w)
			_ = control.SetReadDeadline(time.Now().Add(limits.BodyTimeout))
			r.Body = limitedBody{&timedBody{r.Body, control}, unlimited}
		}
		switch fields, size := measureHeader(r); {
		case fields > MaxFields:
			refuse(w, cmp.Or(limits.ManyFields, largeHeader), http.StatusRequestHeaderFieldsTooLarge)
		case size > limits.Header:
			refuse(w, largeHeader, http.StatusRequestHeaderFieldsTooLarge)
		case len(r.Host) > MaxHost:
			refuse(w, fmt.Sprintf("The request's host is longer than %d bytes", MaxHost), http.StatusBadRequest)
		case strings.Count(r.URL.RawQuery, "&") >= MaxParams:
			refuse(w, cmp.Or(limits.ManyParams, manyParams), http.StatusBadRequest)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// timedBody removes the connection's read deadline once the whole body has been read, because the deadline would break
// a long event stream. If the body is only partly read, the deadline stays until the request ends.
type timedBody struct {
	io.ReadCloser
	control *http.ResponseController
}

// Read implements io.Reader.
func (b *timedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

type limitedBody struct {
	io.ReadCloser
	unlimited io.ReadCloser
}

// Unlimit lifts the limit on the length of a request's body.
func Unlimit(r *http.Request) {
	if limited, ok := r.Body.(limitedBody); ok {
		r.Body = limited.unlimited
	}
}
