package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/api/stream"
	"github.com/mezzo-cluster/mezzo/host/certificate"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// mostLines is how many lines a request's header can have before its connection ends. The API refuses headers with half
// as many, and says why. But it sees only complete ones, and a line of four bytes takes 150 in memory.
const mostLines = 200

// mostCommas limits the commas in the field Trailer. The server makes a map of the names in it before the API sees the request, and
// thousands take milliseconds. For simplicity, all fields that begin with T count; of the usual ones, Tracestate has the most, up to 31.
const mostCommas = 64

var errManyLines = errors.New("the request's header has too many lines or trailer names")

// headerListener accepts connections for an HTTP server, and limits the lines in the headers of their requests.
type headerListener struct {
	net.Listener
	// tls has the TLS settings, or is nil for connections without TLS.
	tls        *tls.Config
	clients    *certificate.Clients
	handshakes *handshakeLog
}

// Accept implements net.Listener.
func (l headerListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &headerConn{Conn: stream.Conn{Conn: raw}, raw: raw, cancel: func() {}}
	if l.tls != nil {
		c.meter = &meteredConn{Conn: raw}
		secure := tls.Server(c.meter, l.tls)
		c.Conn.Conn, c.handshake = secure, func() error { return l.shake(secure, c) }
	}
	return c, nil
}

// handshakeTimeout is how long a client may take for the TLS handshake.
const handshakeTimeout = 10 * time.Second

// shake does what an HTTP server does for connections of type *tls.Conn.
func (l headerListener) shake(conn *tls.Conn, c *headerConn) error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	err := conn.HandshakeContext(ctx)
	endPacing(c.raw)
	if err == nil {
		c.state = new(conn.ConnectionState())
		c.state.VerifiedChains, _ = l.clients.Verify(c.state.PeerCertificates) // the handshake has verified them, but has nowhere to put the chains
		strangers.Trust(conn)                                                  // from here on, the limits on headers and spare connections apply
		return nil
	}
	reason := err.Error()
	var other tls.RecordHeaderError
	if errors.As(err, &other) && other.Conn != nil && slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO"}, string(other.RecordHeader[:])) {
		_, _ = io.WriteString(other.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
		reason = "client sent an HTTP request to an HTTPS server"
	}
	l.handshakes.failed(conn.RemoteAddr().String(), nameShown(err), reason)
	return io.EOF // the server needn't answer
}

// headerConn is a connection of a headerListener. Like the HTTP server, it reads one request after the other.
type headerConn struct {
	stream.Conn

	raw       net.Conn             // below TLS
	meter     *meteredConn         // nil without TLS
	handshake func() error         // nil without TLS, and after the handshake
	state     *tls.ConnectionState // nil without TLS, and before the handshake
	cancel    func()               // ends the context of the connection's requests
	// lines counts the lines of the header so far, and empty is set at the beginning of each.
	lines       int
	empty, body bool
	text        bool // the request has begun: clients may send empty lines before it
	trailer     bool // the current field may be Trailer
	commas      int  // in such fields
}

// begin must be called before the next request.
func (c *headerConn) begin() {
	c.lines, c.empty, c.text, c.body = 0, false, false, false
	c.trailer, c.commas = false, 0
}

// Write implements net.Conn. If it fails, the server closes the connection before the handler can return and free its memory. TLS would
// then wait five seconds for the client to read the closing message.
func (c *headerConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		_ = c.raw.Close()
	}
	return n, err
}

// Close implements net.Conn.
func (c *headerConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// abort closes the connection without TLS's closing message, because the client may not be reading. It also ends the request. The server
// doesn't notice a closed connection while a body is unread, so handlers that wait for something would pile up.
func (c *headerConn) abort() {
	c.cancel()
	_ = c.raw.Close()
}

// Read implements net.Conn.
func (c *headerConn) Read(b []byte) (int, error) {
	if c.handshake != nil {
		if err := c.handshake(); err != nil {
			return 0, err
		}
		c.handshake = nil
		c.meter.delivered()
	}
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.meter.delivered()
	}
	if c.count(b[:n]); c.lines > mostLines || c.commas > mostCommas {
		return 0, errManyLines
	}
	return n, err
}

// count counts lines and commas up to the end of the header, which is an empty line.
func (c *headerConn) count(data []byte) {
	for _, x := range data {
		switch {
		case c.body:
			return
		case x == '\n':
			c.lines++
			c.body, c.empty = c.empty && c.text, true
		case x != '\r':
			if c.empty && x != ' ' && x != '\t' { // an indented line continues a field
				c.trailer = x == 'T' || x == 't'
			}
			if c.trailer && x == ',' {
				c.commas++
			}
			c.empty, c.text = false, true
		}
	}
}

// showConn gives a server's requests their stream.Conn and TLSBuffers, and sets their TLS field. The server can't set it, because it sees
// only a headerConn.
func showConn(s *http.Server) {
	type key struct{}
	connContext, next := s.ConnContext, s.Handler
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if h, ok := conn.(*headerConn); ok {
			ctx, h.cancel = context.WithCancel(context.WithValue(stream.WithConn(ctx, &h.Conn), key{}, h))
			if h.meter != nil {
				ctx = endpoint.WithTLSBuffers(ctx, &h.meter.buffers)
			}
		}
		return connContext(ctx, conn)
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, ok := r.Context().Value(key{}).(*headerConn); ok {
			r.TLS = conn.state
		}
		next.ServeHTTP(w, r)
	})
}
