package httpconn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestTLSWithoutDataIsLimited(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		defer theirs.Close()
		_, _ = theirs.Write(make([]byte, 256<<10))
	}()
	c := meter{ours, &Conn{raw: ours, state: &tls.ConnectionState{}}}
	if n, err := io.Copy(io.Discard, c); !errors.Is(err, errNoText) || n > mostWithoutText+mostAhead {
		t.Errorf("got %v after %d bytes", err, n)
	}
}

// After a failed write, the server closes the connection before the handler continues. Closing must not wait for the client.
func TestCloseAfterFailedWrite(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(nil)
	s.Close()
	settings := &tls.Config{Certificates: s.TLS.Certificates}
	synctest.Test(t, func(t *testing.T) {
		raw, other := net.Pipe()
		defer other.Close()
		client, server := tls.Client(other, &tls.Config{InsecureSkipVerify: true}), tls.Server(raw, settings) //nolint:gosec // it's ours
		go client.Read(make([]byte, 1))                                                                       //nolint:errcheck // it reads only the first byte
		c := &Conn{Conn: server, raw: raw}
		if _, err := c.Write([]byte("a")); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_ = c.SetWriteDeadline(began)
		if _, err := c.Write([]byte("b")); err == nil {
			t.Fatal("a write succeeded after its deadline")
		}
		if _ = c.Close(); time.Since(began) > 0 {
			t.Errorf("Close waited for %v", time.Since(began))
		}
	})
}

// A client can send any other certificates along with its own. Only certificates outside of its verified chains cost extra.
func TestUnverifiedCertificatesCount(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(nil)
	s.Close()
	own := s.TLS.Certificates[0]
	shown := tls.Certificate{Certificate: [][]byte{own.Certificate[0], own.Certificate[0]}, PrivateKey: own.PrivateKey}
	memory := func(verified int) int {
		raw, other := net.Pipe()
		defer other.Close()
		go io.Copy(io.Discard, tls.Client(other, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{shown}})) //nolint:gosec // it's ours
		l := Listener{Shaken: func(_ net.Conn, state *tls.ConnectionState, _ error) {
			state.VerifiedChains = [][]*x509.Certificate{state.PeerCertificates[:verified]}
		}}
		c := &Conn{raw: raw}
		if err := l.shake(tls.Server(raw, &tls.Config{Certificates: s.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert}), c); err != nil {
			t.Fatal(err)
		}
		return c.held
	}
	if got, want := memory(1)-memory(2), perCertificateByte*len(own.Certificate[0]); got != want {
		t.Errorf("an unverified certificate counts as %d bytes, want %d", got, want)
	}
}
