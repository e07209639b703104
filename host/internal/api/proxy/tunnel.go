package proxy

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
)

const (
	// A tunnel without requests is closed after idleTime, or at once if there are more than maxIdle tunnels.
	idleTime = 30 * time.Second
	maxIdle  = 256
	// maxStreams is how many requests a tunnel carries at a time. Others wait. The master's ledger has room for fewer, so nobody can take all.
	maxStreams = 1024
	// requestMemory is the memory that a request uses on the master if its client doesn't read: the HTTP/2 window plus copy buffers.
	requestMemory = endpoint.TunnelWindow + 80<<10
	// maxFrame is small enough that an HTTP/2 frame fits into one link frame.
	maxFrame = 63 << 10
	// A tunnel is pinged after quietTime without data, and closed if the reply takes that long, too.
	quietTime = 20 * time.Second
	// maxHeader is the maximum length of a header, in bytes.
	maxHeader = 64 << 10
)

// protocol returns the settings for both ends. There's room for all bodies, so one that nobody reads doesn't block others.
func protocol() (*http.Protocols, *http.HTTP2Config) {
	p := &http.Protocols{}
	p.SetUnencryptedHTTP2(true)
	return p, &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, MaxReadFrameSize: maxFrame, WriteByteTimeout: time.Minute,
		SendPingTimeout: quietTime, PingTimeout: quietTime,
		MaxReceiveBufferPerStream: endpoint.TunnelWindow, MaxReceiveBufferPerConnection: maxStreams * endpoint.TunnelWindow,
	}
}

// tunnels has one tunnel for each agent that clients are using.
type tunnels struct {
	transport *http.Transport

	mu  sync.Mutex
	all map[string]*tunnel // by the agent's connection
}

type tunnel struct {
	connection string
	ready      chan struct{} // closed when conn or err is set
	conn       *http.ClientConn
	err        error

	users int
	idle  *time.Timer
}

func newTunnels(open func(context.Context, string) (net.Conn, error)) *tunnels {
	t := &http.Transport{DisableCompression: true, MaxResponseHeaderBytes: maxHeader}
	t.Protocols, t.HTTP2 = protocol()
	t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return open(ctx, strings.TrimSuffix(address, ":80"))
	}
	return &tunnels{transport: t, all: map[string]*tunnel{}}
}

// roundTrip sends a request. The tunnel is in use until the request's context ends.
func (ts *tunnels) roundTrip(connection string, r *http.Request) (*http.Response, error) {
	t := ts.use(connection)
	context.AfterFunc(r.Context(), func() { ts.release(t) })
	select {
	case <-t.ready:
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if t.err != nil {
		return nil, t.err
	}
	return exchange(t.conn, r)
}

func (ts *tunnels) use(connection string) *tunnel {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.all[connection]
	if t == nil || t.broken() {
		t = &tunnel{connection: connection, ready: make(chan struct{})}
		t.idle = time.AfterFunc(idleTime, func() { ts.closeIdle(t) })
		ts.all[connection] = t
		go func() {
			defer close(t.ready)
			t.conn, t.err = ts.transport.NewClientConn(context.Background(), "http", connection+":80")
		}()
	}
	t.users++
	return t
}

func (t *tunnel) broken() bool {
	select {
	case <-t.ready:
		return t.err != nil || t.conn.Err() != nil
	default:
		return false
	}
}

func (ts *tunnels) release(t *tunnel) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.users--
	if len(ts.all) > maxIdle || t.broken() {
		t.idle.Reset(0)
	} else {
		t.idle.Reset(idleTime)
	}
}

func (ts *tunnels) closeIdle(t *tunnel) {
	<-t.ready
	ts.mu.Lock()
	idle := t.users == 0
	if idle && ts.all[t.connection] == t {
		delete(ts.all, t.connection)
	}
	ts.mu.Unlock()
	if idle && t.err == nil {
		_ = t.conn.Close()
	}
}
