package httpconn

import (
	"crypto/tls"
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
