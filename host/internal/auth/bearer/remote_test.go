package bearer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A certificate can take 80 times its size in memory, for as long as its connection is open.
func TestLongHandshakes(t *testing.T) {
	t.Parallel()
	for size, says := range map[int]string{20_000: "<nil>", 40_000: "longer than 32 KiB"} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, strings.Repeat("x", 100_000)) // the limit ends with the handshake
		}))
		server.Config.ErrorLog = slog.NewLogLogger(quiet.Handler(), slog.LevelInfo)
		server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			long := server.TLS.Certificates[0]
			long.Certificate = slices.Repeat(long.Certificate, size/len(long.Certificate[0]))
			return &tls.Config{Certificates: []tls.Certificate{long}}, nil
		}}
		server.StartTLS()
		t.Cleanup(server.Close)
		roots := x509.NewCertPool()
		roots.AddCert(server.Certificate())
		if _, err := fetch(t.Context(), newClient(roots, maxDocument), server.URL); !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("certificates of %d bytes: got error %v, want %s", size, err, says)
		}
	}
}

// An issuer can name another server each time, so a limit for each server isn't enough.
func TestIssuersKeepFewConnections(t *testing.T) {
	t.Parallel()
	for scheme, most := range map[string]int{"https": 0, "http": maxIdle} { // with https, the servers never finish their handshakes
		synctest.Test(t, func(t *testing.T) {
			client, closed := newClient(nil, maxDocument), make(chan struct{}, 10)
			transport := client.Transport.(limitedTransport).next.(*http.Transport) //nolint:forcetypeassert // see newClient
			transport.Proxy = nil
			transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				t.Cleanup(func() { _ = theirs.Close() })
				go func() {
					if _, _ = theirs.Read(make([]byte, 4096)); scheme == "http" {
						fmt.Fprint(theirs, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
					}
					_, _ = io.Copy(io.Discard, theirs)
					closed <- struct{}{}
				}()
				return ours, nil
			}
			for n := range cap(closed) {
				_, _ = fetch(t.Context(), client, fmt.Sprintf("%s://server%d", scheme, n))
			}
			time.Sleep(2 * readTimeout)
			if open := cap(closed) - len(closed); open > most {
				t.Errorf("%s: %d connections are still open", scheme, open)
			}
		})
	}
}

// A connection that ends without a reset keeps its port for a minute.
func TestClosedConnectionsKeepNoPorts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ours, err := dial(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	_ = ours.Close()
	if _, err := io.ReadAll(theirs); err == nil {
		t.Error("the connection ended without a reset")
	}
}
