package endpoint

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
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
}

// DefaultLimits returns the limits of every listener.
func DefaultLimits() Limits {
	return Limits{
		Body: maxBody, BodyTimeout: 30 * time.Second, Header: 20 << 10, HeaderTimeout: 10 * time.Second,
		IdleTimeout: 2 * time.Minute,
	}
}

// NewServer returns an HTTP server for a handler that is wrapped in Guard. Responses have no time limit, because event
// streams stay open. base is the parent of all requests' contexts: cancel it with a cause to end the streams at shutdown.
func NewServer(base context.Context, h http.Handler, limits Limits, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: limits.HeaderTimeout,
		IdleTimeout:       limits.IdleTimeout,
		MaxHeaderBytes:    limits.Header + 8<<10, // net/http's refusal names no limit, so leave the usual cases to Guard
		BaseContext:       func(net.Listener) context.Context { return base },
		ErrorLog:          slog.NewLogLogger(serverLog{log.Handler()}, slog.LevelError),

		DisableGeneralOptionsHandler: true, // it would keep a stranger's connection open
	}
}

// serverLog logs the HTTP server's messages at debug level, because any client can cause them. Only a handler's panic stays an error.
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

// Guard returns a handler that protects next, and the listener, from malicious requests. It limits request bodies and
// refuses cross-origin requests that could change something. On loopback, it also refuses unknown hosts in the Host
// header: a web page could otherwise reach a daemon on the machine of the person who reads it.
//
// loopback says whether the listener is on loopback. hosts are the names that clients may use besides those of
// loopback.
func Guard(next http.Handler, limits Limits, loopback bool, hosts ...string) http.Handler {
	cross := http.NewCrossOriginProtection()
	cross.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, "Cross-origin requests may not change anything")
	}))
	next = cross.Handler(next)
	if loopback {
		next = checkHost(next, hosts)
	}
	// Refused requests need the limits, too, because the server reads the rest of their bodies.
	return limitBody(next, limits)
}

// refuse responds with an error, and closes the connection, as Mux does for strangers.
func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Connection", "close")
	Fail(w, Errorf(status, format, args...))
}

// maxFields is the maximum number of fields in a request's header. While a request is open, each field takes much more
// memory than its text.
const maxFields = 100

// maxHost has room for the longest host name and a port. Responses repeat the host in redirects and cookies, at several times its length.
const maxHost = 300

// measureHeader returns how many fields a request's header has, and how many bytes they and the URL have.
func measureHeader(r *http.Request) (fields, size int) {
	for name, values := range r.Header {
		for _, v := range values {
			fields, size = fields+1, size+len(name)+len(v)
		}
	}
	return fields, size + len(r.RequestURI)
}

func limitBody(next http.Handler, limits Limits) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > limits.Body {
			refuse(w, http.StatusRequestEntityTooLarge, "The request body is longer than %d bytes", limits.Body)
			return
		}
		unlimited := r.Body
		// Don't pass w: the reader would write to the response's header. The proxy reads on another goroutine, so that could crash the process.
		r.Body = http.MaxBytesReader(nil, r.Body, limits.Body)
		if r.ContentLength != 0 {
			control := http.NewResponseController(w)
			_ = control.SetReadDeadline(time.Now().Add(limits.BodyTimeout))
			r.Body = limitedBody{&timedBody{r.Body, control}, unlimited}
		}
		if fields, size := measureHeader(r); fields > maxFields || size > limits.Header {
			refuse(w, http.StatusRequestHeaderFieldsTooLarge, "The request's header has more than %d fields or %d bytes", maxFields, limits.Header)
			return
		}
		if len(r.Host) > maxHost {
			refuse(w, http.StatusBadRequest, "The request's host is longer than %d bytes", maxHost)
			return
		}
		if strings.Count(r.URL.RawQuery, "&") >= maxParams {
			refuse(w, http.StatusBadRequest, "The request's query has more than %d parameters", maxParams)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// timedBody removes the connection's read deadline once the body has been read to its end: on a long event stream, the
// deadline would break the connection. If the body isn't read to its end, the deadline stays until the server is done
// with the request.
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

func checkHost(next http.Handler, hosts []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "" && !isLoopbackHost(r.Host) && !slices.Contains(hosts, hostname(r.Host)) {
			refuse(w, http.StatusForbidden,
				"This listener is on loopback and doesn't accept requests for the host '%s'; use localhost", hostname(r.Host))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func isLoopbackHost(hostport string) bool {
	host := hostname(hostport)
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback()
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// hostname returns the name in a Host header in lower case, without the port, brackets or a final dot.
func hostname(hostport string) string {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
