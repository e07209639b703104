package daemon

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/httpconn/conntest"
)

// everybodyIsA authenticates all callers as the same principal.
type everybodyIsA struct{ auth.NoAuthentication }

func (everybodyIsA) Authenticate(*http.Request) (auth.Principal, error) {
	return auth.Principal{Name: "a"}, nil
}

// openStreams returns how many requests with a body fit into a budget of 8 MiB over TLS.
func openStreams(t *testing.T, body string) (n int) {
	mux := endpoint.NewMux(everybodyIsA{})
	mux.LimitOpen(1000, endpoint.NewBudget(0))
	mux.Handle(endpoint.Route{Path: "/stream", Realm: "r", Handler: func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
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

func TestMemoryOfConnections(t *testing.T) { //nolint:paralleltest // it measures the process
	always := func(c *x509.Certificate) { c.NotBefore = time.Unix(0, 0) } // time starts over in a bubble
	ca := issue(t, "CA", nil, always)
	needless := issue(t, "needless", nil, func(c *x509.Certificate) { c.DNSNames = strings.Split(strings.Repeat("a", 9000), "") })
	policies := issue(t, "policies", nil, func(c *x509.Certificate) {
		for n := range uint64(4000) {
			oid, _ := x509.OIDFromInts([]uint64{1, 2, n})
			c.Policies = append(c.Policies, oid)
		}
	})
	own, files := issue(t, "a", ca, always), trusting(t, ca)
	certificates := []*config.Authentication{{Scheme: "certificate", CAFile: files.CAFile}}
	conntest.Check(t, conntest.Server{
		Method: http.MethodPost, Prefix: "/api/",
		Clients: map[string]*tls.Config{"certificate": showing(own), "many names": showing(own, needless), "many policies": showing(own, policies)},
		Start: func(t *testing.T, l net.Listener, secure bool, h http.Handler) *http.Server {
			mux, conf := endpoint.NewMux(members{refused: make(chan struct{}, 10_000)}), secured{}
			mux.LimitOpen(1000, endpoint.NewBudget(64<<20))
			mux.Handle(endpoint.Route{Path: "/api", Realm: "r", Handler: func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
				h.ServeHTTP(w, r)
				return nil
			}})
			if secure {
				conf = secured{tls: files, auth: certificates}
			}
			s, err := serveHTTP(l, mux, metrics.NewHTTP(), conf, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			return s.server
		},
	})
}
