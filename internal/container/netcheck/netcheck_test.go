package netcheck_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func serve(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/go":
		http.Redirect(w, r, r.URL.RawQuery, http.StatusFound)
	case "/away":
		http.Redirect(w, r, "http://"+strings.Replace(r.Host, ".1:", ".2:", 1), http.StatusFound)
	case "/loop":
		http.Redirect(w, r, "/loop", http.StatusFound)
	case "/header":
		w.Header().Set("Long", strings.Repeat("x", 1<<20))
	case "/endless":
		w.WriteHeader(http.StatusEarlyHints)
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 4096))
		}
	case "/other":
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, "private words\n")
		_ = conn.Close()
	default:
		w.WriteHeader(http.StatusTeapot)
	}
}

// Each of these URIs takes two bytes to send, and almost 200 in the agent for as long as the server delays its answer.
func TestCertificateWithManyURIs(t *testing.T) {
	t.Parallel()
	public, key, _ := ed25519.GenerateKey(nil)
	for uris, want := range map[int]int{2: 418, 30_000: 0} {
		template := &x509.Certificate{URIs: slices.Repeat([]*url.URL{{}}, uris)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewUnstartedServer(http.HandlerFunc(serve))
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
		server.StartTLS()
		t.Cleanup(server.Close)
		dial := func(context.Context, netip.AddrPort) (net.Conn, error) {
			return net.Dial("tcp", server.Listener.Addr().String())
		}
		if got, err := new(netcheck.Budget).Run(t.Context(), "web", dial, isolator.CheckRequest{Scheme: "https", Address: "127.0.0.1:1"}); got != want {
			t.Errorf("%d URIs: status %d, error %v", uris, got, err)
		}
	}
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	dial := func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address.String())
	}
	for _, server := range []*httptest.Server{httptest.NewServer(http.HandlerFunc(serve)), httptest.NewTLSServer(http.HandlerFunc(serve))} {
		t.Cleanup(server.Close)
		port := netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
		for path, want := range map[string]any{
			"": 418, "/go?/": 418, "/go?http://127.0.0.1:1/": 302, "/away": 302, "/endless": 200,
			"/loop":        "more than 5 redirects",
			"/header":      "the response's header is too long",
			"/other":       "no valid response from " + server.URL,
			"/\r\nHost: x": "the check's path isn't valid in a URL",
		} {
			var got any
			got, err := new(netcheck.Budget).Run(t.Context(), "web", dial, isolator.CheckRequest{Scheme: strings.Split(server.URL, ":")[0], Address: fmt.Sprint("127.0.0.1:", port), Path: path})
			if err != nil {
				got = err.Error()
			}
			if got != want {
				t.Errorf("%s%s: got %v, want %v", server.URL, path, got, want)
			}
		}
	}
}

// answering connects to a server that sends a text and then nothing more.
func answering(text []byte) netcheck.Dial {
	return func(context.Context, netip.AddrPort) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, server) }()
		go func() { _, _ = server.Write(text) }()
		return client, nil
	}
}

// Short fields of a header take many times their length in memory, for as long as the server delays the rest.
func TestUnfinishedHeaders(t *testing.T) { //nolint:paralleltest // it measures the heap
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc >> 20)
	}
	unfinished := []byte("HTTP/1.1 200 OK\r\n")
	for i := 0; len(unfinished) < 60<<10; i++ {
		unfinished = fmt.Appendf(unfinished, "%x:\n", i)
	}
	synctest.Test(t, func(t *testing.T) {
		var budget netcheck.Budget
		var all sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		p, before := isolator.CheckRequest{Scheme: "http", Address: "127.0.0.1:1"}, heap()
		for range 100 {
			all.Go(func() { _, _ = budget.Run(ctx, "mallory", answering(unfinished), p) })
			synctest.Wait()
		}
		if grown := heap() - before; grown > 30 {
			t.Errorf("the probes take %d MB", grown)
		}
		if _, err := budget.Run(ctx, "mallory", answering(append(unfinished, '\n')), p); !errors.Is(err, netcheck.ErrBusy) {
			t.Errorf("one more probe: %v", err)
		}
		if status, err := budget.Run(ctx, "shop", answering(append(unfinished, '\n')), p); status != http.StatusOK {
			t.Errorf("the probe of another owner: %v", err)
		}
		stop()
		all.Wait()
		for range 20 {
			if status, err := budget.Run(t.Context(), "mallory", answering(append(unfinished, '\n')), p); status != http.StatusOK {
				t.Fatalf("after the others have ended: %v", err)
			}
		}
	})
}

// busyConn keeps its probe busy until done is closed, like a certificate that is slow to check.
type busyConn struct {
	net.Conn
	done <-chan struct{}
}

func (c busyConn) Close() error {
	<-c.done
	return c.Conn.Close()
}

// The probes of one owner keep only one CPU busy, and don't delay those of others.
func TestProbesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var budget netcheck.Budget
		ok, done, passed := answering([]byte("HTTP/1.1 200 OK\r\n\r\n")), make(chan struct{}), make(chan string, 4)
		start := func(owner string, dial netcheck.Dial) {
			go func() {
				if _, err := budget.Run(t.Context(), owner, dial, isolator.CheckRequest{Scheme: "http", Address: "127.0.0.1:1"}); err == nil {
					passed <- owner
				}
			}()
			synctest.Wait()
		}
		start("mallory", func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
			conn, err := ok(ctx, address)
			return busyConn{conn, done}, err
		})
		start("mallory", ok)
		start("shop", answering(nil)) // a probe that waits for its server has no turn
		start("shop", ok)
		if n := len(passed); n != 1 || <-passed != "shop" {
			t.Errorf("%d probes have passed, want only that of the other owner", n)
		}
		close(done)
		if synctest.Wait(); len(passed) != 2 {
			t.Errorf("%d more probes have passed, want 2", len(passed))
		}
	})
}
