package daemon

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/api/stream"
)

// everybodyIsA authenticates all callers as the same principal.
type everybodyIsA struct{ access.NoAuthentication }

func (everybodyIsA) Authenticate(*http.Request) (access.Principal, error) {
	return access.Principal{Name: "a"}, nil
}

// openStreams returns how many requests with a body fit into a budget of 8 MiB over TLS.
func openStreams(t *testing.T, body string) (n int) {
	mux := endpoint.NewMux(everybodyIsA{})
	mux.LimitOpen(1000, endpoint.NewBudget(0))
	mux.Handle(endpoint.Route{Path: "/stream", Realm: "r", Handler: func(w http.ResponseWriter, r *http.Request, _ access.Principal) error {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			return err
		}
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		return nil
	}})
	l, err := listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	s, err := serveHTTP(l, mux, metrics.NewHTTP(), secured{tls: tlsOf(t, "master1")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	for ; ; n++ {
		conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true}) //nolint:gosec // it's ours
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close() //nolint:gocritic,revive // all stay open until the end
		_, _ = io.WriteString(conn, "POST /stream HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n")
		_, _ = fmt.Fprintf(conn, "%x\r\n%s\r\n0\r\n\r\n", len(body), body)
		if status, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(status, " 200 ") {
			return n
		}
	}
}

func TestTLSBuffersAreCharged(t *testing.T) {
	t.Parallel()
	if short, long := openStreams(t, "{}"), openStreams(t, strings.Repeat(" ", 64<<10)); short < 90 || short > 110 || long < 40 || long > 70 {
		t.Errorf("%d streams fit after a short body, and %d after a long one; want about 100 and 50", short, long)
	}
}

func TestTLSWithoutDataIsLimited(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		defer theirs.Close()
		_, _ = theirs.Write(make([]byte, 256<<10))
	}()
	c := &meteredConn{Conn: ours}
	c.delivered()
	if n, err := io.Copy(io.Discard, c); !errors.Is(err, errNoText) || n > mostWithoutText+mostAhead {
		t.Errorf("got %v after %d bytes", err, n)
	}
}

// After a failed write, the server closes the connection before the handler continues. Closing must not wait for the client.
func TestCloseAfterFailedWrite(t *testing.T) {
	t.Parallel()
	files := tlsOf(t, "master1")
	own, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	settings := &tls.Config{Certificates: []tls.Certificate{own}}
	synctest.Test(t, func(t *testing.T) {
		raw, other := net.Pipe()
		defer other.Close()
		client, server := tls.Client(other, &tls.Config{InsecureSkipVerify: true}), tls.Server(raw, settings) //nolint:gosec // it's ours
		go client.Read(make([]byte, 1))                                                                       //nolint:errcheck // it reads only the first byte
		c := &headerConn{Conn: stream.Conn{Conn: server}, raw: raw, cancel: func() {}}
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
