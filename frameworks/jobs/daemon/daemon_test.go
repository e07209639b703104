package daemon

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Only admitted clients can send several requests on one connection.
func TestStrangersNeedNewConnections(t *testing.T) {
	t.Parallel()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "right" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"principal": "alice"}`)
	}))
	defer master.Close()
	masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
	if err != nil {
		t.Fatal(err)
	}
	team := &api.Team{Team: &scheduler.Team{Name: "team", Principal: "alice"}}
	team.Routes.HandleFunc("GET /v1/endpoints/web", func(http.ResponseWriter, *http.Request) {})
	s := httptest.NewUnstartedServer(nil)
	s.Config = newHTTPServer(&api.Server{Masters: masters, Teams: []*api.Team{team}}, slog.New(slog.DiscardHandler))
	s.Start()
	defer s.Close()
	const member = "GET /v1/endpoints/web HTTP/1.1\r\nAuthorization: right\r\n"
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

// The names of a trailer would stay in memory for as long as their request waits.
func TestTrailersAreDropped(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequest(http.MethodGet, "/a/../b", nil)
	r.Trailer = http.Header{"A": nil}
	if (&api.Server{}).Handler().ServeHTTP(httptest.NewRecorder(), r); r.Trailer != nil {
		t.Errorf("the request still has the trailer %v", r.Trailer)
	}
}
