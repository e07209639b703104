// Package balancer is a small HTTP load balancer that follows a job's endpoints. It talks to the scheduler only through its API.
package balancer

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// maxIdle is how many unused connections to an instance stay open. Each one that is closed keeps its port for a minute.
const maxIdle = 256

// dialTimeout is how long a connection to an instance may take.
const dialTimeout = 10 * time.Second

type balancer struct {
	port      string
	targets   atomic.Pointer[[]string]
	turn      atomic.Uint64
	transport http.Transport
	detours   *detours
}

func newBalancer(port string) *balancer {
	return &balancer{port: port, transport: http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: maxIdle,
		MaxResponseHeaderBytes: maxHeader,
		DisableCompression:     true, // otherwise, it asks for gzip on its own, and keeps a decompressor for each response
	}}
}

// New returns a handler that sends each request to the next instance of a job, and never to a second one. It follows changes until
// ctx ends. The empty port name means the first port.
func New(ctx context.Context, c *api.Client, name, port string, options ...Option) (http.Handler, error) {
	s, err := c.Watch(ctx, name, "")
	if err != nil {
		return nil, err
	}
	b := newBalancer(port)
	for _, option := range options {
		option(b)
	}
	b.use(s)
	go b.follow(ctx, c, name, s.Tag)
	proxy := &httputil.ReverseProxy{
		Transport: b, Rewrite: rewrite, ErrorHandler: badGateway(slog.Default()), ErrorLog: debugLog(),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		askForBody(w, r)
		proxy.ServeHTTP(w, r)
	}), nil
}

// rewrite sets the X-Forwarded headers and removes the web UI's cookies. If a browser reaches a master under the same host name, such as
// localhost, the instance could otherwise sign in as the browser's user.
func rewrite(p *httputil.ProxyRequest) {
	p.SetXForwarded()
	cookies := strings.Join(p.Out.Header.Values("Cookie"), "; ")
	if !strings.Contains(cookies, origin.SessionCookie) {
		return
	}
	var kept strings.Builder
	for cookie := range strings.SplitSeq(cookies, ";") {
		if name, _, _ := strings.Cut(cookie, "="); !strings.Contains(name, origin.SessionCookie) {
			kept.WriteString(cookie + ";")
		}
	}
	if p.Out.Header.Del("Cookie"); kept.Len() > 0 {
		p.Out.Header.Set("Cookie", strings.Trim(kept.String(), "; "))
	}
}

// askForBody answers Expect: 100-continue; the server refuses other expectations. Otherwise, the server would answer when the transport
// begins to read the body. Another goroutine may be passing on an instance's early hints just then, and both would write to the same buffer.
func askForBody(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Expect") != "" && r.ProtoAtLeast(1, 1) && r.ContentLength != 0 {
		r.Header.Del("Expect")
		w.WriteHeader(http.StatusContinue)
	}
}

// debugLog returns a debug-level logger for net/http, which logs a line for every request that a client aborts.
func debugLog() *log.Logger { return slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug) }

// badGateway returns a handler for requests that have failed. Any client can make them fail, and put its own text into the error. So it
// logs only the start of an error, once a second.
func badGateway(to *slog.Logger) func(http.ResponseWriter, *http.Request, error) {
	warning := &rate.Sometimes{Interval: time.Second}
	return func(w http.ResponseWriter, r *http.Request, err error) {
		if r.Context().Err() == nil {
			warning.Do(func() { to.Warn("request failed", "error", fmt.Sprintf("%.200s", err)) })
		}
		w.WriteHeader(http.StatusBadGateway)
	}
}

func (b *balancer) follow(ctx context.Context, c *api.Client, name, tag string) {
	defer b.transport.CloseIdleConnections()
	for ctx.Err() == nil {
		switch s, err := c.Watch(ctx, name, tag); {
		case err == nil:
			b.use(s)
			tag = s.Tag
		case leader.IsStatus(err, http.StatusNotFound): // any tenant can now get the ports that the job had
			b.use(api.Service{})
			tag = ""
			slog.Warn("job not found; refusing requests", "job", name)
			_ = backoff.Sleep(ctx, time.Second) // the loop ends if ctx has
		case backoff.Sleep(ctx, time.Second) == nil:
			slog.Warn("cannot get endpoints; still using the previous ones", "error", err)
		}
	}
}

func (b *balancer) use(s api.Service) {
	var targets []string
	places := map[string]place{}
	for _, e := range s.Endpoints {
		if n := slices.IndexFunc(e.Ports, func(p job.BoundPort) bool { return b.port == "" || p.Name == b.port }); n >= 0 {
			address := net.JoinHostPort(e.Address, strconv.Itoa(e.Ports[n].Number))
			targets, places[address] = append(targets, address), place{e.Instance, e.Ports[n].Name, e.Ports[n].Private}
		}
	}
	b.detours.use(places)
	b.targets.Store(&targets)
}

// RoundTrip implements http.RoundTripper. The request is the proxy's own copy.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	targets := *b.targets.Load()
	if len(targets) == 0 {
		return nil, errors.New("no instance with this port is ready")
	}
	if r.Body != nil {
		// An instance can switch protocols before it has the body. The transport and the tunnel would then both read from the client's
		// connection, which isn't safe.
		r.Header.Del("Connection")
		r.Header.Del("Upgrade")
	}
	r.URL.Scheme, r.URL.Host = "http", targets[b.turn.Add(1)%uint64(len(targets))]
	return b.transport.RoundTrip(r)
}

// maxHeader limits the header of a request or a response, in bytes.
const maxHeader = 64 << 10

// Serve serves h until ctx ends.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	server := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeader, ErrorLog: debugLog()}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}
