package listener

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func selfSigned(t *testing.T, template *x509.Certificate) tls.Certificate {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// pipes is a listener that accepts the connections sent to it.
type pipes chan net.Conn

func (l pipes) Addr() net.Addr { return &net.UnixAddr{} }
func (l pipes) Close() error   { close(l); return nil }

func (l pipes) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipes) dial() net.Conn {
	client, server := net.Pipe()
	l <- server
	return client
}

func TestOnlyTheHandshakeHasATimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		secure := &TLS{Config: &tls.Config{Certificates: []tls.Certificate{selfSigned(t, &x509.Certificate{})}}, Log: slog.New(slog.DiscardHandler)}
		l, server := make(pipes), &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Hour)
			fmt.Fprint(w, "secure: ", r.TLS.HandshakeComplete)
		})}
		go server.Serve(secure.Listener(l))
		defer server.Close()
		began, silent := time.Now(), l.dial()
		client := tls.Client(l.dial(), &tls.Config{InsecureSkipVerify: true})
		if _, err := io.WriteString(client, "GET / HTTP/1.0\r\n\r\n"); err != nil || time.Since(began) > 0 {
			t.Errorf("a handshake behind a silent client took %v: %v", time.Since(began), err)
		}
		if _, _ = io.ReadAll(silent); time.Since(began) != handshakeTimeout {
			t.Errorf("a silent client stayed for %v", time.Since(began))
		}
		if got, err := io.ReadAll(client); !strings.HasSuffix(string(got), "secure: true") {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// A port scanner can't fill the log: each client and reason is logged once a minute, up to maxLogged lines in all.
func TestFailedHandshakesAreLimited(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	h := &TLS{Log: slog.New(slog.NewTextHandler(&out, nil))}
	left, server := net.Pipe()
	left.Close()
	if _, err := h.Handshake(server); err == nil || out.Len() > 0 {
		t.Errorf("a health check got %v, and the log has %q", err, &out)
	}
	for i := range 1000 {
		h.failed(fmt.Sprint("10.0.0.1:", i), "", "no certificate")
	}
	if got := strings.Count(out.String(), "\n"); got != 1 {
		t.Errorf("one client is logged %d times", got)
	}
	long := strings.Repeat("x", 100_000)
	for i := range 1000 {
		h.failed(fmt.Sprintf("10.0.%d.%d:1", i/250, i%250), long, long)
	}
	if got := strings.Count(out.String(), "\n"); got != maxLogged || out.Len() > 20_000 {
		t.Errorf("%d lines with %d bytes, want %d short ones", got, out.Len(), maxLogged)
	}
	h.since = h.since.Add(-logPeriod)
	h.failed("10.9.9.9:1", "", "no certificate")
	if !strings.Contains(out.String(), "count=1980") || !strings.Contains(out.String(), "client=10.9.9.9:1") {
		t.Errorf("the next period has neither a summary nor the next failure: %s", &out)
	}
}

func TestSmallChain(t *testing.T) {
	t.Parallel()
	withURIs := selfSigned(t, &x509.Certificate{URIs: slices.Repeat([]*url.URL{{Scheme: "a"}}, 4)}).Certificate
	for want, chain := range map[string][][]byte{
		"<nil>":             slices.Repeat(withURIs, 8),
		"9 certificates":    slices.Repeat(withURIs, 9),
		"more than 32 URIs": selfSigned(t, &x509.Certificate{URIs: slices.Repeat([]*url.URL{{Scheme: "a"}}, 33)}).Certificate,
		"more than 32 KiB":  selfSigned(t, &x509.Certificate{DNSNames: slices.Repeat([]string{"a"}, 12_000)}).Certificate,
	} {
		if got := fmt.Sprint(SmallChain(chain, nil)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
