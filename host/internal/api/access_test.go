package api_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func basic(t *testing.T) *auth.Basic {
	t.Helper()
	path := filepath.Join(t.TempDir(), "credentials.json")
	data := `{"credentials": [{"principal": "alice", "secret": "a"}, {"principal": "bob", "secret": "b"}]}`
	if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := auth.LoadBasic(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func as(principal, secret string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(principal+":"+secret))}
}

func TestAuthenticationRealms(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t)})
	for path, realm := range map[string]string{
		"/state": "mesos-master-readonly", "/metrics/snapshot": "mesos-master-readonly", "/metrics": "mesos-master-readonly",
		"/flags": "mesos-master-readonly", "/tasks": "mesos-master-readonly", "/health": "", "/version": "", "/redirect": "", "/help": "",
	} {
		resp, _ := c.do(t, "GET", path, "")
		if got := resp.Header.Get("WWW-Authenticate"); realm != "" && (resp.StatusCode != 401 || got != `Basic realm="`+realm+`"`) {
			t.Errorf("%s: got %d and WWW-Authenticate %q, want 401 and realm %q", path, resp.StatusCode, got, realm)
		}
		if realm == "" && resp.StatusCode == 401 {
			t.Errorf("%s asks for credentials", path)
		}
		if resp, _ := c.do(t, "GET", path, "", as("alice", "wrong")...); realm != "" && resp.StatusCode != 401 {
			t.Errorf("%s with a wrong secret: got %d, want 401", path, resp.StatusCode)
		}
		if resp, _ := c.do(t, "GET", path, "", as("alice", "a")...); resp.StatusCode == 401 {
			t.Errorf("%s with valid credentials: got 401", path)
		}
	}
	for path, realm := range map[string]string{
		schedulerPath: "mesos-master-scheduler", "/api/v1": "mesos-master-readwrite", "/teardown": "mesos-master-readwrite",
	} {
		if resp, _ := c.post(t, path, "{}"); resp.Header.Get("WWW-Authenticate") != `Basic realm="`+realm+`"` {
			t.Errorf("%s: got header %v, want realm %q", path, resp.Header, realm)
		}
	}
}

func TestCredentialsAreIgnoredWithoutAuthentication(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	if resp, _ := c.do(t, "GET", "/state", "", as("", "")...); resp.StatusCode != 200 {
		t.Errorf("got %s, want 200", resp.Status)
	}
}

func TestPrincipalBinding(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t)})
	resp, text := c.post(t, schedulerPath,
		`{"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "root", "name": "x", "principal": "alice"}}}`, as("bob", "b")...)
	want := "Authenticated principal 'bob' does not match principal 'alice' set in `FrameworkInfo`"
	if resp.StatusCode != 400 || text != want {
		t.Errorf("got %d %q, want 400 %q", resp.StatusCode, text, want)
	}
	s := c.subscribe(t, `{"user": "root", "name": "x"}`, as("alice", "a")...)
	if got := c.loop.State().Framework(s.framework).Principal; got != "alice" {
		t.Errorf("got principal %q, want alice", got)
	}
	body := `{"type": "REVIVE", "framework_id": {"value": "` + s.framework + `"}}`
	if resp, text := c.post(t, schedulerPath, body, append(as("bob", "b"), "Mesos-Stream-Id", s.stream)...); resp.StatusCode != 400 || text != "Framework cannot be found" {
		t.Errorf("call of another principal: got %d %q, want 400", resp.StatusCode, text)
	}
	if resp, _ := c.post(t, schedulerPath, body, append(as("alice", "a"), "Mesos-Stream-Id", s.stream)...); resp.StatusCode != 202 {
		t.Errorf("own call: got %s, want 202", resp.Status)
	}
}

func TestDeniedSubscription(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if a == authorizer.RegisterFramework && o["name"] == "secret" {
			return "rule roles.rego:7"
		}
		return ""
	}}})
	s := c.open(t, `{"user": "root", "name": "x", "roles": ["open", "secret"], "capabilities": [{"type": "MULTI_ROLE"}]}`)
	if got := dig(s.next(), "error", "message"); got != "Not authorized to use role 'secret': rule roles.rego:7 (refused by the master)" {
		t.Errorf("got error %v", got)
	}
	c.subscribe(t, `{"user": "root", "name": "x", "roles": ["open"], "capabilities": [{"type": "MULTI_ROLE"}]}`)
}

func TestDeniedTask(t *testing.T) {
	t.Parallel()
	var seen map[string]any
	var mu sync.Mutex
	c := newCluster(t, options{auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if a != authorizer.RunTask {
			return ""
		}
		mu.Lock()
		defer mu.Unlock()
		seen = o
		if o["id"] == "bad" {
			return "no task may be called bad"
		}
		return ""
	}}})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "root", "name": "x", "labels": {"labels": [{"key": "team", "value": "eng"}]}}`)
	s.launch(s.wait("OFFERS"), "bad", "run")
	status := dig(s.wait("UPDATE"), "update", "status").(map[string]any)
	if status["state"] != "TASK_ERROR" || status["reason"] != "REASON_TASK_UNAUTHORIZED" || status["uuid"] != nil ||
		!strings.Contains(status["message"].(string), "Not authorized to launch task 'bad' as user 'root': no task may be called bad") {
		t.Errorf("got status %v", status)
	}
	s.launch(s.wait("OFFERS"), "good", "run")
	s.update("good", "TASK_RUNNING")
	mu.Lock()
	defer mu.Unlock()
	if seen["user"] != "root" || seen["role"] != "*" || dig(seen, "labels", "a") != "b" || dig(seen, "framework", "labels", "team") != "eng" {
		t.Errorf("the authorizer was asked about %v", seen)
	}
}

// While the authorizer is down, requests that need a decision are refused, and all others still work.
func TestAuthorizerDown(t *testing.T) {
	t.Parallel()
	p := &policy{}
	c := newCluster(t, options{auth: p})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "root", "name": "x"}`)
	offers := s.wait("OFFERS")
	s.launch(offers, "before", "run")
	s.update("before", "TASK_RUNNING")
	offer := dig(dig(s.wait("OFFERS"), "offers", "offers").([]any)[0], "id", "value").(string)
	p.setDown(true)
	launch := `{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "` + offer + `"}], "operations": [{"type": "LAUNCH", "launch": {"task_infos": [{
		"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": "a"}, "command": {"value": "run"}}]}}]}}`
	if status, text := s.call(launch); status != 503 || !strings.Contains(text, "it has died") {
		t.Errorf("ACCEPT: got %d %q, want 503", status, text)
	}
	for _, path := range []string{"/state", "/frameworks", "/tasks", "/flags", "/metrics/snapshot"} {
		resp, _ := c.do(t, "GET", path, "")
		if resp.StatusCode != 503 || resp.Header.Get("Retry-After") == "" {
			t.Errorf("%s: got %d and header %v, want 503 with Retry-After", path, resp.StatusCode, resp.Header)
		}
	}
	for _, call := range []string{"GET_TASKS", "GET_FLAGS"} {
		if resp, _ := c.post(t, "/api/v1", `{"type": "`+call+`"}`); resp.StatusCode != 503 {
			t.Errorf("%s: got %s, want 503", call, resp.Status)
		}
	}
	if resp, _ := c.post(t, schedulerPath, `{"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "u", "name": "n"}}}`); resp.StatusCode != 503 {
		t.Errorf("SUBSCRIBE: got %s, want 503", resp.Status)
	}
	for _, path := range []string{"/health", "/version"} {
		if resp, _ := c.do(t, "GET", path, ""); resp.StatusCode != 200 {
			t.Errorf("%s: got %s, want 200", path, resp.Status)
		}
	}
	s.accept(`{"type": "KILL", "kill": {"task_id": {"value": "before"}}}`)
	s.update("before", "TASK_KILLED")
	p.setDown(false)
	s.launch(s.wait("OFFERS"), "after", "run")
	s.update("after", "TASK_RUNNING")
}

func TestHealthReportsProblems(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var problems []string
	c := newCluster(t, options{change: func(m *api.MasterConfig) {
		m.Problems = func() []string {
			mu.Lock()
			defer mu.Unlock()
			return problems
		}
	}})
	if resp, body := c.do(t, "GET", "/health", ""); resp.StatusCode != 200 || body != "" {
		t.Errorf("without problems: got %d %q, want 200 and no body", resp.StatusCode, body)
	}
	mu.Lock()
	problems = []string{`allocator "drf" has failed: exit status 1`}
	mu.Unlock()
	if resp, body := c.do(t, "GET", "/health", ""); resp.StatusCode != 503 || body != problems[0]+"\n" {
		t.Errorf("with a problem: got %d %q, want 503 %q", resp.StatusCode, body, problems[0])
	}
	if _, body := c.post(t, "/api/v1", `{"type": "GET_HEALTH"}`); body != `{"type":"GET_HEALTH","get_health":{"healthy":false}}` {
		t.Errorf("GET_HEALTH: got %s", body)
	}
}

// Each of two users may see only the frameworks with their own principal. The policy decides this once with a
// predicate, and once for each object.
func TestOnlyOwnTasksAreVisible(t *testing.T) {
	t.Parallel()
	own := func(s authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		switch a {
		case authorizer.ViewFramework:
			p := authorizer.Compare(authorizer.Eq, authorizer.Field("principal"), authorizer.Const(authorizer.StringValue(s.Principal)))
			return &authorizer.FilterAnswer{Predicate: p, Revision: "r1"}
		case authorizer.ViewTask:
			p := authorizer.Negate(authorizer.Compare(authorizer.Eq, authorizer.Field("labels", "hidden"), authorizer.Const(authorizer.StringValue("yes"))))
			return &authorizer.FilterAnswer{Predicate: p, Revision: "r1"}
		case authorizer.ViewFlags:
			return &authorizer.FilterAnswer{Predicate: authorizer.Never(), Revision: "r1"}
		}
		return nil
	}
	batches := func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		return &authorizer.FilterAnswer{NeedsBatch: a == authorizer.ViewFramework, Predicate: authorizer.Always(), Revision: "r1"}
	}
	for name, p := range map[string]*policy{
		"predicate": {filter: own},
		"batch": {filter: batches, deny: func(s authorizer.Subject, a authorizer.Action, o map[string]any) string {
			if a == authorizer.ViewFramework && o["principal"] != s.Principal {
				return "not yours"
			}
			return ""
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, options{auth: p, authn: basic(t)})
			c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
			c.subscribe(t, `{"user": "root", "name": "of-alice"}`, as("alice", "a")...)
			c.subscribe(t, `{"user": "root", "name": "of-bob"}`, as("bob", "b")...)
			for who, want := range map[string]string{"alice": "of-alice", "bob": "of-bob"} {
				for _, path := range []string{"/state", "/frameworks", "/state-summary"} {
					_, body := c.do(t, "GET", path, "", as(who, who[:1])...)
					var got struct{ Frameworks []struct{ Name string } }
					if err := json.Unmarshal([]byte(body), &got); err != nil {
						t.Fatal(err)
					}
					if len(got.Frameworks) != 1 || got.Frameworks[0].Name != want {
						t.Errorf("%s as %s: got frameworks %v, want only %s", path, who, got.Frameworks, want)
					}
				}
				_, body := c.post(t, "/api/v1", `{"type": "GET_FRAMEWORKS"}`, as(who, who[:1])...)
				if !strings.Contains(body, want) || strings.Count(body, `"framework_info"`) != 1 {
					t.Errorf("GET_FRAMEWORKS as %s: got %s, want only %s", who, body, want)
				}
			}
			_, body := c.do(t, "GET", "/state", "", as("alice", "a")...)
			if strings.Contains(body, `"flags"`) != (name == "batch") {
				t.Errorf("want flags in /state: %v, got %s", name == "batch", body)
			}
		})
	}
}

func TestHiddenTasksAndRoles(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{auth: &policy{filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		var p authorizer.Predicate
		switch a {
		case authorizer.ViewTask:
			p = authorizer.Compare(authorizer.Eq, authorizer.Field("name"), authorizer.Const(authorizer.StringValue("done-1")))
		case authorizer.ViewRole:
			p = authorizer.Compare(authorizer.Ne, authorizer.Field("name"), authorizer.Const(authorizer.StringValue("eng/dev")))
		default:
			return nil
		}
		return &authorizer.FilterAnswer{Predicate: p, Revision: "r1"}
	}}})
	populate(t, c)
	_, body := c.do(t, "GET", "/tasks", "")
	if strings.Contains(body, "run-1") || strings.Contains(body, "old-1") || !strings.Contains(body, "done-1") {
		t.Errorf("/tasks: got %s", body)
	}
	_, body = c.do(t, "GET", "/roles", "")
	if strings.Contains(body, "eng/dev") || !strings.Contains(body, `"name":"eng"`) {
		t.Errorf("/roles: got %s", body)
	}
	_, body = c.do(t, "GET", "/slaves", "")
	var got struct {
		Slaves []struct {
			Used      map[string]any `json:"used_resources"`
			Resources map[string]any
		}
	}
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	if a := got.Slaves[0]; a.Used["cpus"] != 0.0 || a.Resources["cpus"] != 4.0 {
		t.Errorf("/slaves: got %+v", a)
	}
}

func TestGuardRefusesForeignRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{hosts: []string{"mesos.example"}})
	for _, tt := range []struct {
		name, method, path string
		header             []string
		status             int
	}{
		{"another host", "GET", "/state", []string{"Host", "evil.example:5050"}, 403},
		{"a configured host", "GET", "/version", []string{"Host", "mesos.example"}, 200},
		{"loopback by name", "GET", "/version", []string{"Host", "localhost:5050"}, 200},
		{"loopback by address", "GET", "/version", []string{"Host", "[::1]:5050"}, 200},
		{"from another site", "POST", "/teardown", []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"from another origin", "POST", schedulerPath, []string{"Origin", "http://evil.example", "Content-Type", "application/json"}, 403},
		{"reading from another site", "GET", "/version", []string{"Sec-Fetch-Site", "cross-site"}, 200},
	} {
		if resp, body := c.do(t, tt.method, tt.path, "", tt.header...); resp.StatusCode != tt.status {
			t.Errorf("%s: got %d %q, want %d", tt.name, resp.StatusCode, body, tt.status)
		}
	}
}

// A browser that loads a script over plain HTTP may send neither Origin nor Sec-Fetch-Site, so the request looks like one from curl.
func TestBrowsersKeepAnswersFromOtherOrigins(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{hosts: []string{"mesos.example"}})
	for _, tt := range []struct{ host, path, want string }{
		{"mesos.example:5050", "/state?jsonp=steal", "same-origin"},
		{"[::ffff:7f00:1]:5050", "/flags?jsonp=steal", "same-origin"},
		{"mesos.example:5050", "/health", ""}, // the web UI looks for other masters at endpoints that are open to everybody
	} {
		resp, _ := c.do(t, "GET", tt.path, "", "Host", tt.host)
		if got := resp.Header.Get("Cross-Origin-Resource-Policy"); resp.StatusCode != 200 || got != tt.want {
			t.Errorf("%s%s: got %d with the policy %q, want 200 with %q", tt.host, tt.path, resp.StatusCode, got, tt.want)
		}
	}
}

func TestBodyLimit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{limits: endpoint.Limits{Header: 1000, Body: 1000, BodyTimeout: time.Minute}})
	long := `{"type": "SUBSCRIBE", "x": "` + strings.Repeat("y", 2000) + `"}`
	resp, text := c.post(t, schedulerPath, long)
	if resp.StatusCode != 413 || text != "The request body is longer than 1000 bytes" {
		t.Errorf("got %d %q, want 413", resp.StatusCode, text)
	}
	raw := dial(t, c)
	writeAll(t, raw, "POST /api/v1/scheduler HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"+chunk(long)+"0\r\n\r\n")
	buf := make([]byte, 12)
	if _, err := raw.Read(buf); err != nil || string(buf) != "HTTP/1.1 413" {
		t.Errorf("chunked body: got %q, %v; want a 413", buf, err)
	}
}

// A client that doesn't send its body can't hold a connection forever, whatever else is wrong with its request. Once a
// body has arrived, its time limit no longer applies: it must not end an event stream.
func TestMissingBody(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{limits: endpoint.Limits{Header: 1000, Body: 1000, BodyTimeout: 100 * time.Millisecond}, noOffers: true})
	s := c.subscribe(t, `{"user": "root", "name": "x"}`)
	for want, header := range map[string]string{
		"400": "POST /api/v1/scheduler HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json",
		"415": "POST /api/v1/scheduler HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain",
		"403": "POST /api/v1/scheduler HTTP/1.1\r\nHost: evil.example",
		"405": "PUT /api/v1/scheduler HTTP/1.1\r\nHost: localhost",
		"200": "POST /version HTTP/1.1\r\nHost: localhost",
	} {
		raw := dial(t, c)
		writeAll(t, raw, header+"\r\nContent-Length: 10\r\n\r\n{")
		if answer, err := io.ReadAll(raw); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 "+want) {
			t.Errorf("got %q, %v; want status %s", answer, err, want)
		}
	}
	s.accept(`{"type": "RECONCILE", "reconcile": {"tasks": [{"task_id": {"value": "x"}}]}}`)
	s.wait("UPDATE")
}

func TestBytesThatAreNotHTTP(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	raw := dial(t, c)
	writeAll(t, raw, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n")
	data := make([]byte, 1024)
	for {
		if _, err := raw.Read(data); err != nil {
			break // the connection is closed
		}
	}
	if resp, _ := c.do(t, "GET", "/health", ""); resp.StatusCode != 200 {
		t.Errorf("/health afterwards: got %s, want 200", resp.Status)
	}
}

// syncBuffer is a buffer that is safe for concurrent use.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func TestAudit(t *testing.T) {
	t.Parallel()
	out := &syncBuffer{}
	c := newCluster(t, options{
		authn: basic(t), auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, _ map[string]any) string {
			if a == authorizer.TeardownFramework {
				return "only the owner may"
			}
			return ""
		}},
		change: func(m *api.MasterConfig) { m.Log = slog.New(slog.NewTextHandler(out, nil)) },
	})
	s := c.subscribe(t, `{"user": "root", "name": "x", "failover_timeout": 60}`, as("alice", "a")...)
	resp, text := c.post(t, "/api/v1", `{"type": "TEARDOWN", "teardown": {"framework_id": {"value": "`+s.framework+`"}}}`, as("bob", "b")...)
	if resp.StatusCode != http.StatusForbidden || text != "Principal 'bob' is not authorized to teardown_framework: only the owner may" {
		t.Errorf("got %d %q, want 403", resp.StatusCode, text)
	}
	for _, want := range []string{
		`msg=audit principal=alice address=`, `action=SUBSCRIBE object="framework \"x\"" decision=allowed revision=r1`,
		`action=TEARDOWN object="framework ` + s.framework + `" reason=`, `decision=denied revision=r1`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, out)
		}
	}
}

func TestFiltersAreCached(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	asked := map[authorizer.Action]int{}
	p := &policy{filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		mu.Lock()
		defer mu.Unlock()
		asked[a]++
		return &authorizer.FilterAnswer{Predicate: authorizer.Always(), Revision: "r1", ValidUntil: time.Now().Add(time.Hour)}
	}}
	control := auth.NewControl(p)
	followed := make(chan struct{}, 1)
	go control.Run(t.Context(), func(authorizer.Revision) { followed <- struct{}{} })
	<-followed
	c := newCluster(t, options{change: func(m *api.MasterConfig) { m.Control = control }})
	for range 5 {
		c.do(t, "GET", "/roles", "")
	}
	mu.Lock()
	defer mu.Unlock()
	if asked[authorizer.ViewRole] != 1 {
		t.Errorf("the authorizer was asked %d times, want 1", asked[authorizer.ViewRole])
	}
}

// If an administrator opens a page from a mail program, and that page redirects here, the request looks as if they had typed the address.
func TestOpeningAnAddressChangesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	for _, tt := range []struct {
		method, path, site string
		status             int
	}{
		{"GET", "/logging/toggle?level=3&duration=100weeks", "none", 403},
		{"GET", "/debug/pprof/goroutine", "none", 403},
		{"GET", "/state", "none", 200},
		{"GET", "/debug/pprof/goroutine", "", 200},
		{"POST", "/debug/pprof/goroutine", "none", 200}, // from a browser's extension
	} {
		if resp, body := c.do(t, tt.method, tt.path, "", "Sec-Fetch-Site", tt.site); resp.StatusCode != tt.status {
			t.Errorf("%s %s from %q: got %d %.100q, want %d", tt.method, tt.path, tt.site, resp.StatusCode, body, tt.status)
		}
	}
}
