package listener

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/reread"
)

const (
	handshakeTimeout = 10 * time.Second
	// In each logPeriod, a failed handshake is logged only once for each client and reason. At most maxLogged failures
	// are logged per period, so that a port scanner can't fill the disk.
	logPeriod = time.Minute
	maxLogged = 20
	// maxReason limits the logged length of strings from clients, such as the name in a certificate.
	maxReason = 300
)

// TLS performs server-side handshakes, and logs the failures. It is safe for concurrent use.
type TLS struct {
	Config *tls.Config
	Log    *slog.Logger
	// Chains provides http.Request.TLS.VerifiedChains if Config uses VerifyConnection to verify clients. It may be nil.
	Chains func(shown []*x509.Certificate) ([][]*x509.Certificate, error)

	mu      sync.Mutex
	since   time.Time
	logged  map[string]bool // by client and reason, in the current period
	skipped int
}

// FollowTLS returns a TLS whose Config and Chains come from the load function. They're reloaded when the files change.
func FollowTLS(log *slog.Logger, load func() (*TLS, error), files ...string) (*TLS, error) {
	current, err := reread.New(log, load, files...)
	if err != nil {
		return nil, err
	}
	t := &TLS{Log: log, Config: &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Get().Config, nil }}}
	if current.Get().Chains != nil {
		t.Chains = func(shown []*x509.Certificate) ([][]*x509.Certificate, error) { return current.Get().Chains(shown) }
	}
	return t, nil
}

// Handshake performs the TLS handshake on a connection. The caller must set the connection's deadline first.
func (t *TLS) Handshake(raw net.Conn) (*tls.Conn, error) {
	secure := tls.Server(Batching(raw), t.Config)
	if err := t.handshake(secure); err != nil {
		return nil, err
	}
	return secure, nil
}

func (t *TLS) handshake(c *tls.Conn) error {
	err := c.Handshake() //nolint:noctx // the connection has a deadline
	other, _ := errors.AsType[tls.RecordHeaderError](err)
	if other.Conn != nil && slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO"}, string(other.RecordHeader[:])) {
		_, _ = io.WriteString(other.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
		err = errors.New("client sent an HTTP request to an HTTPS server")
	}
	if err != nil && !errors.Is(err, io.EOF) { // don't log health checks, which connect and then hang up
		t.failed(c.RemoteAddr().String(), nameShown(err), err.Error())
	}
	return err
}

// failed logs a failed handshake. The name argument comes from the client's certificate, if there was one.
func (t *TLS) failed(address, name, reason string) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	name, reason = name[:min(len(name), maxReason)], reason[:min(len(reason), maxReason)]
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); now.Sub(t.since) >= logPeriod {
		if t.skipped > 0 {
			t.Log.Warn("more TLS handshakes failed", "count", t.skipped, "since", t.since)
		}
		t.since, t.logged, t.skipped = now, map[string]bool{}, 0
	}
	key := host + " " + reason
	if t.logged[key] || len(t.logged) >= maxLogged {
		t.skipped++
		return
	}
	t.logged[key] = true
	t.Log.Warn("TLS handshake failed", "client", address, "certificate", name, "reason", reason)
}

func nameShown(err error) string {
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(unverified.UnverifiedCertificates) > 0 {
		return unverified.UnverifiedCertificates[0].Subject.CommonName
	}
	return ""
}

// Listener is like tls.NewListener, for an HTTP/1 server. Any wrapper around its connections must forward ConnectionState.
func (t *TLS) Listener(l net.Listener) net.Listener { return secureListener{l, t} }

type secureListener struct {
	net.Listener

	tls *TLS
}

// Accept implements net.Listener.
func (l secureListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return secureConn{tls.Server(Batching(raw), l.tls.Config), l.tls}, nil
}

type secureConn struct {
	*tls.Conn

	tls *TLS
}

// HandshakeContext does nothing. Otherwise the HTTP server would do the handshake without handshakeTimeout, and log every failure.
func (secureConn) HandshakeContext(context.Context) error { return nil }

// ConnectionState does the handshake. The HTTP server calls it once, in the connection's goroutine, before it reads.
func (c secureConn) ConnectionState() tls.ConnectionState {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	if c.tls.handshake(c.Conn) != nil {
		_ = c.Close()
		return tls.ConnectionState{}
	}
	_ = c.SetDeadline(time.Time{})
	state := c.Conn.ConnectionState()
	if c.tls.Chains != nil && len(state.PeerCertificates) > 0 {
		state.VerifiedChains, _ = c.tls.Chains(state.PeerCertificates) // after an error, the certificate counts as unverified
	}
	return state
}

// Write implements net.Conn. After an error it closes the raw socket, because tls.Conn.Close would wait five seconds for a client
// that doesn't read. Meanwhile, a request that admit.Gate has shed would keep memory that the gate already counts as free.
func (c secureConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		_ = c.NetConn().Close()
	}
	return n, err
}

// SmallChain is a hook for tls.Config.VerifyPeerCertificate. It rejects chains that would tie up megabytes for the life of the
// connection. Parsing makes a chain much larger: a 2-byte URI grows to almost 200 bytes, and a 65-byte certificate to 1,500.
// VerifyConnection would be too late for this check, because with TLS 1.2 it isn't called until the client sends its next message.
func SmallChain(shown [][]byte, _ [][]*x509.Certificate) error {
	const longest, mostURIs, mostBytes = 8, 32, 32 << 10
	if len(shown) > longest {
		return fmt.Errorf("the client has shown %d certificates, and the limit is %d", len(shown), longest)
	}
	uris, bytes := 0, 0
	for _, der := range shown {
		if bytes += len(der); bytes > mostBytes {
			return fmt.Errorf("the certificates have more than %d KiB", mostBytes>>10)
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if uris += len(cert.URIs); uris > mostURIs {
			return fmt.Errorf("the certificates have more than %d URIs", mostURIs)
		}
	}
	return nil
}
