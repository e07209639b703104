package daemon

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/httpconn/conntest"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/strangers/pacetest"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// fakeMaster returns the URL of a master that knows one client.
func fakeMaster(t *testing.T) string {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // a synctest bubble can't wait for an idle connection
		if r.Header.Get("Authorization") != conntest.Credentials {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"principal": "alice"}`)
	}))
	t.Cleanup(master.Close)
	return master.URL
}

// oneTeam returns an API that passes the requests for endpoints to h.
func oneTeam(t *testing.T, master string, h http.Handler) *api.Server {
	masters, err := leader.New(leader.Config{Masters: []string{master}})
	if err != nil {
		t.Fatal(err)
	}
	team := &api.Team{Team: &scheduler.Team{Name: "team", Principal: "alice"}}
	team.Routes.Handle("GET /v1/endpoints/web/", h)
	team.Routes.Handle("GET /v1/endpoints/web", h)
	return &api.Server{Masters: masters, Teams: []*api.Team{team}}
}

// Teams decide how many connections the scheduler closes. None of them may keep its port, or all teams would run out of ports.
func TestClosedConnectionsAreReset(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s, err := (&Config{Masters: []string{l.Addr().String()}, Teams: []Team{{Name: "a"}}}).newServer(nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	get := leader.Request{Method: http.MethodGet, Path: "/"}
	for name, send := range map[string]func(context.Context) (*http.Response, error){
		"sign-in": func(ctx context.Context) (*http.Response, error) { return s.Masters.Do(ctx, get) },
		"team":    func(ctx context.Context) (*http.Response, error) { return s.Teams[0].Masters.Do(ctx, get) },
		"leader": func(ctx context.Context) (*http.Response, error) {
			r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+l.Addr().String(), nil)
			return s.Peers.RoundTrip(r)
		},
	} {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		go send(ctx) //nolint:errcheck // there is no response
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = conn.Read(make([]byte, 1))
		hangUp()
		if _, err := io.ReadAll(conn); err == nil {
			t.Errorf("%s: the connection wasn't reset", name)
		}
	}
}

// A web page can make its own name point to loopback. The browser then lets it send anything, and read the answers.
func TestLoopbackRefusesOtherHosts(t *testing.T) {
	t.Parallel()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"required": false}`) }))
	defer master.Close()
	for _, tt := range []struct {
		listen, host string
		want         int
	}{
		{DefaultAddress, "localhost:5055", http.StatusOK},
		{DefaultAddress, "evil.example:5055", http.StatusForbidden},
		{":5055", "jobs.example:5055", http.StatusOK},
	} {
		c := &Config{Masters: []string{master.URL}, Listen: tt.listen, Insecure: true, Teams: []Team{{Name: "a"}}}
		s, err := c.newServer(nil, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		s.Teams[0].Routes.HandleFunc("GET /v1/endpoints/web", func(http.ResponseWriter, *http.Request) {})
		r, w := httptest.NewRequest(http.MethodGet, "http://"+tt.host+"/v1/endpoints/web", nil), httptest.NewRecorder()
		r.RemoteAddr = "127.0.0.1:1"
		if s.Handler().ServeHTTP(w, r); w.Code != tt.want {
			t.Errorf("%s on %s: got %d %q, want %d", tt.host, tt.listen, w.Code, w.Body, tt.want)
		}
	}
}

// Only admitted clients can send several requests on one connection.
func TestStrangersNeedNewConnections(t *testing.T) {
	t.Parallel()
	master := fakeMaster(t)
	s := httptest.NewUnstartedServer(nil)
	s.Config, s.Listener = newHTTPServer(oneTeam(t, master, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), s.Listener, nil, slog.New(slog.DiscardHandler))
	s.Start()
	defer s.Close()
	const member = "GET /v1/endpoints/web HTTP/1.1\r\nAuthorization: " + conntest.Credentials + "\r\n"
	for _, request := range []string{
		member,
		"OPTIONS * HTTP/1.1\r\n",
		"GET /v1/jobs HTTP/1.1\r\n",
		"GET /a/../b HTTP/1.1\r\n",
		"POST / HTTP/1.1\r\nSec-Fetch-Site: cross-site\r\n",
		"GET / HTTP/1.1\r\n" + strings.Repeat("A: b\r\n", 101),
	} {
		conn, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, request+"Host: localhost\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is closed
		if want := request != member; err != nil || resp.Close != want {
			t.Errorf("%.50q: got %v, %v; want Close to be %t", request, resp, err, want)
		}
		_ = conn.Close()
	}
}

func TestMemoryOfConnections(t *testing.T) { //nolint:paralleltest // it measures the process
	public, key, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
	if err != nil {
		t.Fatal(err)
	}
	master := fakeMaster(t)
	conntest.Check(t, conntest.Server{
		Method: http.MethodGet, Prefix: "/v1/endpoints/web/",
		Start: func(t *testing.T, l net.Listener, secure bool, h http.Handler) *http.Server {
			var settings *tls.Config
			if secure {
				settings = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
			}
			server, l := newHTTPServer(oneTeam(t, master, h), l, settings, slog.New(slog.DiscardHandler))
			go server.Serve(l)
			return server
		},
	})
}

// The more memory a team's requests use, the fewer it can have open.
func TestLongRequestsOfATeam(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(nil)
	s.Config, s.Listener = newHTTPServer(oneTeam(t, fakeMaster(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})), s.Listener, nil, slog.New(slog.DiscardHandler))
	s.Start()
	defer s.Close()
	for range 200 {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+"/v1/endpoints/web?"+strings.Repeat("a", 19_000), nil)
		r.Header.Set("Authorization", conntest.Credentials)
		resp, err := s.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close() //nolint:gocritic,revive // all stay open until the end
		if resp.StatusCode == http.StatusTooManyRequests {
			return
		}
	}
	t.Error("no request was refused")
}

// Otherwise, Raft's heartbeats would wait behind a burst of handshakes, and the scheduler would lose the lead.
func TestHandshakesTakeTurns(t *testing.T) {
	t.Parallel()
	pacetest.Check(t, func(l net.Listener, settings *tls.Config) net.Listener {
		_, l = newHTTPServer(&api.Server{}, l, settings, slog.New(slog.DiscardHandler))
		return l
	})
}

// Otherwise, the API would wait behind an answer for each connection of a flood.
func TestDNSQueriesTakeTurns(t *testing.T) {
	t.Parallel()
	pacetest.Check(t, func(l net.Listener, _ *tls.Config) net.Listener { return strangers.Limit(l, dnsStrangers) })
}

func TestUploadsTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	pacetest.CheckReads(t, func(l net.Listener, h http.Handler) {
		go func() { _ = http.Serve(limit(l, false), h) }()
	})
}
