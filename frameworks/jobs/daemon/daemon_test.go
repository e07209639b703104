package daemon

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// fakeMaster returns the URL of a master that knows one client.
func fakeMaster(t *testing.T) string {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Basic YTpi" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"principal": "alice"}`)
	}))
	t.Cleanup(master.Close)
	return master.URL
}

// teamsOf returns the teams of a configuration, with an empty store.
func teamsOf(t *testing.T, c *Config) *teams {
	t.Helper()
	c.DataDir = t.TempDir() // for the audit files
	shared, err := c.openDocuments()
	if err != nil {
		t.Fatal(err)
	}
	data, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { data.Close() })
	all, err := c.newServer(data, shared, slog.New(slog.DiscardHandler))
	if err == nil {
		err = all.update()
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Teams decide how many connections the scheduler closes. None of them may keep its port, or all teams would run out of ports.
func TestClosedConnectionsAreReset(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := teamsOf(t, &Config{Masters: []string{l.Addr().String()}, Teams: []Team{{Name: "a"}}}).server
	get := leader.Request{Method: http.MethodGet, Path: "/"}
	for name, send := range map[string]func(context.Context) (*http.Response, error){
		"sign-in": func(ctx context.Context) (*http.Response, error) { return s.Masters.Do(ctx, get) },
		"team":    func(ctx context.Context) (*http.Response, error) { return s.Roster().Teams[0].Masters.Do(ctx, get) },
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
		s := teamsOf(t, c).server
		s.Roster().Teams[0].Routes.HandleFunc("GET /v1/endpoints/web", func(http.ResponseWriter, *http.Request) {})
		r, w := httptest.NewRequest(http.MethodGet, "http://"+tt.host+"/v1/endpoints/web", nil), httptest.NewRecorder()
		r.RemoteAddr = "127.0.0.1:1"
		if s.Handler().ServeHTTP(w, r); w.Code != tt.want {
			t.Errorf("%s on %s: got %d %q, want %d", tt.host, tt.listen, w.Code, w.Body, tt.want)
		}
	}
}
