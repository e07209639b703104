// Package conntest checks that the connections of an HTTP server take no more memory than httpconn counts. It sends many kinds of
// requests, pauses them at each stage, and measures the heap and the stacks. Only tests import it.
package conntest

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/httpconn"
)

const (
	// Credentials is the Authorization header of the only client that the server must admit.
	Credentials = "Basic YTpi"
	// each is how many connections are measured together.
	each = 12
	// slack is for the test's own memory, and for the runtime's rounding of stacks.
	slack = each * 16 << 10
)

// Server describes the server to check.
type Server struct {
	// Requests use Method, and paths that begin with Prefix.
	Method, Prefix string
	// Start serves l, and passes the requests of the admitted client to h. It runs in a synctest bubble.
	Start func(t *testing.T, l net.Listener, secure bool, h http.Handler) *http.Server
	// Clients has additional TLS client settings to try.
	Clients map[string]*tls.Config
}

// Check runs the checks. It measures the whole process, so the test must not be parallel.
func Check(t *testing.T, s Server) {
	t.Helper()
	for name, settings := range map[string]*tls.Config{"plain": nil, "TLS": client()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := start(t, s, settings)
				r.requests()
				if settings != nil {
					r.handshakes()
				}
			})
		})
	}
}

func client() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true, CurvePreferences: []tls.CurveID{tls.X25519}} //nolint:gosec // it's ours
}

// rig is a running server.
type rig struct {
	Server

	t        *testing.T
	settings *tls.Config // of an ordinary client; nil without TLS
	listener *Listener
	conns    sync.Map // the contexts of the server's connections, by connection
}

func start(t *testing.T, s Server, settings *tls.Config) *rig {
	r := &rig{Server: s, t: t, settings: settings, listener: Listen()}
	server := s.Start(t, r.listener, settings != nil, http.HandlerFunc(r.handle))
	synctest.Wait()
	connContext, connState := server.ConnContext, server.ConnState
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		ctx = connContext(ctx, conn)
		r.conns.Store(conn, ctx)
		return ctx
	}
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		if connState(conn, state); state == http.StateClosed {
			r.conns.Delete(conn)
		}
	}
	t.Cleanup(func() { _ = server.Close(); time.Sleep(time.Minute) }) // fake time, so that all goroutines end
	return r
}

func (r *rig) handle(w http.ResponseWriter, req *http.Request) {
	switch name := strings.TrimPrefix(req.URL.Path, r.Prefix); {
	case strings.HasPrefix(name, "answer"):
		_ = req.ParseForm()
	case strings.HasPrefix(name, "read"):
		_, _ = io.Copy(io.Discard, req.Body)
	case strings.HasPrefix(name, "stream"):
		_ = http.NewResponseController(w).Flush()
		select {
		case <-req.Context().Done():
		case <-time.After(time.Second):
		}
	}
}

// request returns a request without its body.
func (r *rig) request(s shape, handler, credentials string) string {
	return cmp.Or(s.method, r.Method) + " " + r.Prefix + handler + s.suffix + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: " + credentials +
		"\r\n" + s.fields + "\r\n"
}

func (r *rig) requests() {
	first := r.request(shape{}, "answer", Credentials)
	for _, s := range shapes() {
		for _, at := range stages() {
			if at.body && s.body == "" {
				continue
			}
			name := s.name + ", " + at.name
			r.measure(name, r.settings, at.text(first, r.request(s, at.handler, Credentials), s.body), at.reads)
			if at.stranger {
				r.measure(name+", stranger", r.settings, at.text(first, r.request(s, at.handler, "none"), s.body), at.reads)
			}
		}
	}
}

// signIn makes an ordinary request, and waits until the server is done with it. A server may check credentials again from time to time.
// During a measurement, any number of connections would do that at once, and leave stopped timers and unused stacks behind.
func (r *rig) signIn() {
	defer synctest.Wait()
	raw := r.listener.Dial()
	defer raw.Close()
	conn := raw
	if r.settings != nil {
		conn = tls.Client(raw, r.settings)
	}
	_, _ = io.WriteString(conn, r.request(shape{}, "answer", Credentials))
	if answer, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(answer, " 200 ") {
		r.t.Fatalf("an ordinary request gets %q", answer)
	}
}

func (r *rig) handshakes() {
	name, protocols := client(), client()
	name.ServerName, protocols.NextProtos = strings.Repeat("a", 30_000), strings.Split(strings.Repeat("ab", 7500), "")
	all := map[string]*tls.Config{"ordinary handshake": client(), "long server name": name, "many protocols": protocols}
	maps.Copy(all, r.Clients)
	for name, settings := range all {
		r.measure(name+", in the handshake", settings, "", false)
		r.measure(name+", idle", settings, r.request(shape{}, "answer", Credentials), true)
	}
}

// measure compares the memory of connections that have sent text with the amount that httpconn counts. The clock doesn't advance meanwhile.
func (r *rig) measure(name string, settings *tls.Config, text string, reads bool) {
	r.signIn()
	before, clients := live(), make([]net.Conn, each)
	for i := range clients {
		clients[i] = r.listener.Dial()
		go send(clients[i], settings, text, reads)
	}
	synctest.Wait()
	for _, c := range clients {
		_ = c.SetDeadline(time.Now()) // ends the client's goroutines, and frees its memory
	}
	synctest.Wait()
	taken, counted := live()-before, 0
	r.conns.Range(func(key, value any) bool {
		if conn, _ := key.(net.Conn); conn.SetWriteDeadline(time.Time{}) == nil { // no budget counts a closed connection
			ctx, _ := value.(context.Context)
			counted += price(ctx)
		}
		return true
	})
	r.t.Logf("%s: %d KiB, counted as %d", name, taken/each>>10, counted/each>>10)
	if taken > counted+slack {
		r.t.Errorf("%s: a connection takes %d KiB, but counts as %d KiB", name, taken/each>>10, counted/each>>10)
	}
	for _, c := range clients {
		_ = c.Close()
	}
	time.Sleep(2 * time.Second) // fake time, so that the server lets go of them
	runtime.KeepAlive(text)
}

// price returns what a request without a body would be charged on the connection with this context. It declines the charge, so it has
// no side effects.
func price(ctx context.Context) (bytes int) {
	_, _ = httpconn.Charge(new(http.Request).WithContext(ctx), 0, func(n int) error {
		bytes = n
		return errors.ErrUnsupported
	})
	return bytes
}

// send is a client. Without any text, it stops after the first message of its handshake.
func send(conn net.Conn, settings *tls.Config, text string, reads bool) {
	if settings != nil {
		below := buffered{conn, bufio.NewReader(conn)}
		if text == "" {
			below.from = strings.NewReader("")
		}
		secure := tls.Client(below, settings)
		if conn = secure; secure.Handshake() != nil { //nolint:noctx // the connection gets a deadline
			return
		}
	}
	if reads {
		go io.Copy(io.Discard, conn) //nolint:errcheck // it ends with the deadline
	}
	_, _ = io.WriteString(conn, text)
}

// buffered reads ahead, so that the server doesn't wait in the middle of its handshake.
type buffered struct {
	net.Conn

	from io.Reader
}

// Read implements net.Conn.
func (b buffered) Read(p []byte) (int, error) { return b.from.Read(p) }

// live returns the size of the live heap and the stacks.
func live() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		m.StackInuse = 0 // the race detector needs larger stacks
	}
	return int(m.HeapAlloc + m.StackInuse) //nolint:gosec // it fits
}

// Listener accepts connections without any buffers, so a write waits until the other end reads.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen returns a Listener.
func Listen() *Listener { return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})} }

// Dial returns the client's end of a new connection.
func (l *Listener) Dial() net.Conn {
	ours, theirs := net.Pipe()
	l.conns <- theirs
	return ours
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
