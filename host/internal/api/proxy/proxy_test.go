package proxy_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/proxy"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// rig is a proxy with a real link to one agent.
type rig struct {
	*proxy.Proxy
	url       string
	link      *link.Server
	conn      string
	connected chan string
	messages  chan *linkv1.ToMaster
	agent     *link.Client
	dials     atomic.Int32
}

func (r *rig) Connected(string, string, string, *linkv1.Hello) {}
func (r *rig) Queue(_ string, m *linkv1.ToMaster) int          { r.messages <- m; return 0 }
func (*rig) Settle()                                           {}
func (*rig) Gone(string)                                       {}

type agent struct {
	api       http.Handler
	connected chan string
}

func (agent) Hello() *linkv1.Hello                                   { return &linkv1.Hello{} }
func (a agent) Welcomed(conn, _ string, _ uint64, _ *linkv1.Welcome) { a.connected <- conn }
func (agent) Received(string, *linkv1.ToAgent)                       {}
func (agent) Gone(string)                                            {}
func (a agent) Tunnel(ctx context.Context, c net.Conn, ask link.Ask) {
	proxy.Serve(ctx, c, ask, a.api, slog.New(slog.DiscardHandler))
}

type alice struct{ auth.NoAuthentication }

func (alice) Authenticate(r *http.Request) (auth.Principal, error) {
	return auth.Principal{Name: cmp.Or(r.Header.Get("Name"), "alice"), Groups: []string{"ops"}, Claims: map[string]string{"city": "Zürich"}}, nil
}

func api(auth auth.Authenticator, path string, h endpoint.Handler) http.Handler {
	mux := endpoint.NewMux(auth)
	mux.Handle(endpoint.Route{Path: path, Realm: "test", Body: endpoint.MessageOrStream, Handler: h})
	return mux
}

func newRig(t *testing.T, h endpoint.Handler) *rig {
	t.Helper()
	return newRigWith(t, auth.NewControl(nil), h)
}

func newRigWith(t *testing.T, control *auth.Control, h endpoint.Handler) *rig {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{link: link.NewServer(nil, 2, log), connected: make(chan string, 10), messages: make(chan *linkv1.ToMaster, 1)}
	r.Proxy = proxy.New(proxy.Config{
		Connection: func(string) (string, error) { return r.conn, nil }, OpenTunnel: r.link.OpenTunnel, Control: control,
	})
	r.link.Lead(1, &linkv1.Welcome{}, r)
	go func() { _ = r.link.Serve(l) }()
	r.agent = link.NewClient([]string{l.Addr().String()}, func(_ context.Context, address string) (net.Conn, error) {
		r.dials.Add(1)
		return net.Dial("tcp", address)
	}, agent{api(proxy.Callers{Authenticator: auth.NoAuthentication{}}, "/api/v1", h), r.connected}, log)
	go r.agent.Run(t.Context())
	r.conn = <-r.connected
	s := httptest.NewServer(endpoint.Guard(api(alice{}, proxy.Path, r.Handle), endpoint.DefaultLimits(), true))
	r.url = s.URL + "/agents/S0/api/v1"
	t.Cleanup(s.Close)
	t.Cleanup(r.link.Stop)
	return r
}

func (r *rig) post(t *testing.T, more string, body io.Reader, h http.Header) *http.Response {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, r.url+more, body)
	maps.Copy(req.Header, h)
	resp, err := (&http.Transport{}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func TestAgentLearnsWhoCallsButNoCredentials(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, who auth.Principal) error {
		_, err := fmt.Fprint(w, who.Name, who.Groups, who.Claims, q.Header)
		return err
	})
	secret := []string{"secret"}
	seen, _ := io.ReadAll(r.post(t, "", nil, http.Header{"Authorization": secret, "Cookie": secret, "X-Api-Key": secret, "Mezzo-Caller": secret}).Body)
	if !bytes.HasPrefix(seen, []byte("alice[ops] map[city:Zürich]")) || bytes.Contains(seen, []byte("secret")) {
		t.Errorf("the agent saw %s", seen)
	}
	for _, path := range []string{"/executor", "//executor", "%2fexecutor", "/events/../executor"} {
		if got := r.post(t, path, nil, nil).StatusCode; got != http.StatusNotFound {
			t.Errorf("%s: status %d", path, got)
		}
	}
	if _, err := r.Answer(t.Context(), "", []byte(`{"action":"view_task"}`), func() {}); err == nil {
		t.Error("an agent can ask without an open request")
	}
}

func TestHostileResponses(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, _ auth.Principal) error {
		for _, name := range []string{"Set-Cookie", "Location", "Refresh", "Www-Authenticate", "Content-Security-Policy", "Clear-Site-Data"} {
			w.Header().Set(name, "evil")
		}
		w.Header().Set("Content-Type", q.FormValue("type"))
		status, _ := strconv.Atoi(q.FormValue("status"))
		w.WriteHeader(status)
		_, err := io.WriteString(w, "<html><script>alert(1)</script>")
		return err
	})
	for _, media := range []string{"", "text/html", "text/javascript", "image/svg+xml", "text/plain;a=b,text/html"} {
		h := r.post(t, "?status=200&type="+url.QueryEscape(media), nil, nil).Header
		if strings.Contains(fmt.Sprint(h), "evil") || h.Get("Content-Type") != "application/octet-stream" ||
			h.Get("X-Content-Type-Options") != "nosniff" || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox") {
			t.Errorf("%q: %v", media, h)
		}
	}
	for sent, want := range map[int]int{307: 502, 401: 403, 407: 502, 404: 404} {
		if resp := r.post(t, fmt.Sprint("?status=", sent), nil, nil); resp.StatusCode != want || strings.Contains(fmt.Sprint(resp.Header), "evil") {
			t.Errorf("%d became %d %v", sent, resp.StatusCode, resp.Header)
		}
	}
}

// A session ends at one end when the other end goes away, even if nobody is typing.
func TestFullDuplex(t *testing.T) {
	t.Parallel()
	ended := make(chan bool, 2)
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, _ auth.Principal) error {
		for lines := bufio.NewScanner(q.Body); http.NewResponseController(w).Flush() == nil && lines.Scan(); {
			fmt.Fprintln(w, strings.ToUpper(lines.Text()))
		}
		ended <- true
		return nil
	})
	session := func() io.ReadCloser {
		from, to := io.Pipe()
		t.Cleanup(func() { _ = to.Close() })
		out := r.post(t, "", from, http.Header{"Content-Type": {endpoint.TypeRecordIO}}).Body
		for range 3 {
			fmt.Fprintln(to, "ping")
			if got, err := bufio.NewReader(out).ReadString('\n'); got != "PING\n" {
				t.Fatalf("got %q, %v", got, err)
			}
		}
		return out
	}
	_ = session().Close()
	<-ended
	out := session()
	if n := r.dials.Load(); n != 2 {
		t.Errorf("the agent has dialed %d times, want one link and one tunnel", n)
	}
	r.agent.Redial(r.conn)
	_, _ = io.Copy(io.Discard, out)
	<-ended
}

func TestUnreadDownloadsBlockNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
		for data := make([]byte, 1<<20); ; {
			if _, err := w.Write(data); err != nil {
				return nil //nolint:nilerr // the client has left
			}
		}
	})
	if n := r.dials.Load(); n != 1 {
		t.Errorf("an idle agent has %d connections", n)
	}
	for range 5 {
		r.post(t, "", nil, nil)
	}
	if _, err := io.CopyN(io.Discard, r.post(t, "", nil, nil).Body, 32<<20); err != nil {
		t.Error(err)
	}
	r.agent.Send(r.conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{}}})
	<-r.messages
}

// Only the agent knows which of its GETs change something.
func TestAgentLearnsWhatCausedABrowsersRequest(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(w http.ResponseWriter, q *http.Request, _ auth.Principal) error {
		_, err := io.WriteString(w, q.Header.Get("Sec-Fetch-Site"))
		return err
	})
	if seen, _ := io.ReadAll(r.post(t, "", nil, http.Header{"Sec-Fetch-Site": {"none"}}).Body); string(seen) != "none" {
		t.Errorf("the agent saw %q", seen)
	}
}
