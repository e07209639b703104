package frontdoor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestRequestsFindTheirRoute(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test", "Bücher.test."}, answering(t, "web"))
	s.run(t, "billing", "api", []string{"shop.test/api"}, answering(t, "api"))
	s.run(t, "shop", "deep", []string{"shop.test/api/v2/"}, answering(t, "deep"))
	s.run(t, "shop", "empty", []string{"empty.test"})
	p := startProxy(t, New(s, nil))
	for target, want := range map[string]string{
		"/": "200 web", "/apix": "200 web", "/API": "200 web", "/x/api": "200 web", "/?/api": "200 web", "/...": "200 web", "/a%20b+c": "200 web",
		"/api": "200 api", "/api/": "200 api", "/api?x=/../": "200 api", "/api/v2x": "200 api", "/api/v2/cart": "200 deep",
		"/%61pi": "200 api", "//api": "200 api", "/api%2fv2": "200 deep", "http://shop.test/api": "200 api",
		"/x/../api": "400", "/api/..": "400", "/./api": "400", "/x/%2e%2E/api": "400", "/x%2f..%2fapi": "400", "/x/..;/api": "400",
		`/x\..\api`: "400", "/%00/api": "400", "/%zz": "400", "http://other.test/api": "400",
	} {
		if got := p.raw(target, "Host: shop.test"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %.40q, want %q", target, got, want)
		}
	}
	for host, want := range map[string]string{
		"SHOP.test": "200 web", "shop.test.": "200 web", "shop.test:80": "200 web", "xn--bcher-kva.test": "200 web", "empty.test": "503",
		"shop.test.evil.test": "404", "xshop.test": "404", "shop.tes": "404",
		"shop.test/api": "400", "other.test, shop.test": "400", "shop.test\r\nHost: other.test": "400",
	} {
		if got := p.raw("/", "Host: "+host); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %.40q, want %q", host, got, want)
		}
	}
}

func TestClientsCannotForgeTheirAddress(t *testing.T) {
	t.Parallel()
	_, port := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Host, r.URL, " ", r.Header) }))
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test/a"}, port)
	p := startProxy(t, New(s, nil))
	headers := "Host: shop.test"
	for _, name := range strings.Fields("X-Forwarded-For x-forwarded-for X-Forwarded-Proto X-Forwarded-Port Forwarded X-Real-IP X_Forwarded_For X_Real_IP") {
		headers += "\r\n" + name + ": forged"
	}
	const want = "200 shop.test/a/%62?c map[Connection:[close] X-Forwarded-For:[127.0.0.9] X-Forwarded-Host:[shop.test] X-Forwarded-Proto:[http] X-Real-Ip:[127.0.0.9]]"
	if got := p.raw("/a/%62?c", headers); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestHTTPS(t *testing.T) {
	t.Parallel()
	_, port := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Forwarded-Proto")) }))
	s, roots := site{}, x509.NewCertPool()
	s.run(t, "shop", "web", []string{"shop.test", "www.shop.test", "later.test", "broken.test", "mismatched.test"}, port)
	plain := spec(t, "plain", "shop.test/plain", "plain.test")
	plain.Routes[0].TLS, plain.Routes[1].TLS = job.TLSNone, job.TLSNone
	s.deploy("shop", plain, port)
	// The first certificate also covers later.test, but isn't assigned to that host.
	good, other := certify(t, roots, "shop.test", "www.shop.test", "later.test"), string(certify(t, roots, "mismatched.test"))
	secure := TLS{Thumbprint: "thumb-print", Certificates: map[string][]byte{
		"shop.test": good, "www.shop.test": good, "broken.test": []byte("@routes.map\nlater.test/ x\n"),
		"mismatched.test": append([]byte(other[:strings.Index(other, "-----BEGIN PRIVATE")]), good[strings.Index(string(good), "-----BEGIN PRIVATE"):]...),
	}}
	p := startProxy(t, New(s, func([]Route) TLS { return secure }))
	p.roots = roots
	p.expect("https://shop.test/", "200 https")
	p.expect("https://www.shop.test/", "200 https")
	p.expect("http://shop.test/a%20b?c=d", "308 https://shop.test/a%20b?c=d")
	p.expect("http://shop.test/plain", "200 http")
	for _, host := range []string{"later.test", "broken.test", "mismatched.test"} {
		p.expect("http://"+host, "200 http")
		p.expect("https://"+host, "remote error: tls")
	}
	p.expect("http://shop.test/.well-known/acme-challenge/to_ken", "200 to_ken.thumb-print")
	p.expect("http://later.test/.well-known/acme-challenge/to_ken", "200 to_ken.thumb-print")
	p.expect("http://later.test/.well-known/acme-challenge/%3Cb%3E", "200 http")
	p.expect("http://plain.test/.well-known/acme-challenge/to_ken", "200 http")
	p.expect("http://unknown.test/.well-known/acme-challenge/to_ken", "404")
}

func TestStreamsSurviveReloads(t *testing.T) {
	t.Parallel()
	rpc, checks := grpc.NewServer(), health.NewServer()
	healthv1.RegisterHealthServer(rpc, checks)
	mux := http.NewServeMux()
	mux.Handle("/grpc.health.v1.Health/", rpc)
	mux.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		if socket, err := websocket.Accept(w, r, nil); err == nil {
			conn := websocket.NetConn(r.Context(), socket, websocket.MessageText)
			_, _ = io.Copy(conn, conn) // if the echo fails, the client fails the test
			conn.Close()
		}
	})
	_, port := serve(t, mux)
	s, roots := site{}, x509.NewCertPool()
	s.run(t, "shop", "web", []string{"shop.test", "plain.test"}, port)
	secure := TLS{Certificates: map[string][]byte{"shop.test": certify(t, roots, "shop.test")}}
	table := New(s, func([]Route) TLS { return secure })
	p := startProxy(t, table)
	p.roots = roots
	streams := []func(){
		p.openWebSocket("ws://plain.test/echo"), p.openWebSocket("wss://shop.test/echo"),
		p.watchHealth("plain.test:80", insecure.NewCredentials(), checks), p.watchHealth("shop.test:443", credentials.NewTLS(&tls.Config{RootCAs: roots}), checks),
	}
	for range 3 {
		p.reload(table)
		for _, use := range streams {
			use()
		}
	}
}

// openWebSocket opens a WebSocket. The returned function sends a message on it, and checks that the message is echoed.
func (p *proxy) openWebSocket(url string) func() {
	ctx := p.t.Context()
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: p.client()}) //nolint:bodyclose // the socket owns it
	must(p.t, err)
	return func() {
		must(p.t, socket.Write(ctx, websocket.MessageText, []byte("ping")))
		if _, echo, err := socket.Read(ctx); string(echo) != "ping" {
			p.t.Fatalf("%s: got %q, %v", url, echo, err)
		}
	}
}

// watchHealth opens a gRPC stream. The returned function checks that the stream still delivers messages and that a new call works.
func (p *proxy) watchHealth(address string, security credentials.TransportCredentials, server *health.Server) func() {
	dial := func(ctx context.Context, address string) (net.Conn, error) { return p.dial(ctx, "tcp", address) }
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithContextDialer(dial))
	must(p.t, err)
	context.AfterFunc(p.t.Context(), func() { conn.Close() })
	client, request := healthv1.NewHealthClient(conn), &healthv1.HealthCheckRequest{Service: address}
	stream, err := client.Watch(p.t.Context(), request)
	must(p.t, err)
	last, err := stream.Recv()
	must(p.t, err)
	return func() {
		next := last.GetStatus()%2 + 1
		server.SetServingStatus(address, next)
		if last, err = stream.Recv(); last.GetStatus() != next {
			p.t.Fatalf("%s: got %v, %v", address, last, err)
		}
		_, err = client.Check(p.t.Context(), request)
		must(p.t, err)
	}
}

func TestCanariesGetTheirShareAndDeadInstancesNone(t *testing.T) {
	t.Parallel()
	dead, deadPort := serve(t, nil)
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test"}, answering(t, "old"), answering(t, "old"), answering(t, "old"))
	s.run(t, "shop", "half", []string{"half.test"}, deadPort, answering(t, "alive"))
	s.change("shop", "web", func(j *job.Job) []*job.Instance {
		j.Versions = append(j.Versions, &job.Version{Number: 2, Revision: 2, Spec: *j.Spec()})
		canary, standby, unready := instance(j, answering(t, "canary")), instance(j, answering(t, "standby")), instance(j, answering(t, "unready"))
		canary.Trial, standby.Standby, unready.Unmet = true, true, job.Ready
		return []*job.Instance{canary, standby, unready}
	})
	p := startProxy(t, New(s, nil))
	dead.Close()
	client, counts := p.client(), map[string]int{}
	for range 100 {
		counts[fetch(t.Context(), client, http.MethodGet, "http://shop.test")]++
		counts[fetch(t.Context(), client, http.MethodPost, "http://half.test")]++
	}
	if got := fmt.Sprint(counts); got != "map[200 alive:100 200 canary:25 200 old:75]" {
		t.Error(got)
	}
}

// Clients don't retry a POST, so any dropped connection would show up as a failed request.
func TestUpdatesLoseNoRequest(t *testing.T) {
	t.Parallel()
	s, roots := site{}, x509.NewCertPool()
	secure := TLS{Certificates: map[string][]byte{"shop.test": certify(t, roots, "shop.test")}}
	update := func(version int) (*http.Server, *Table) {
		server, port := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, r.Header.Get("X-Forwarded-For"), " ", version)
		}))
		s = site{}
		s.run(t, "shop", "web", []string{"shop.test", "plain.test"}, port)
		return server, New(s, func([]Route) TLS { return secure })
	}
	old, table := update(0)
	p := startProxy(t, table)
	p.roots = roots
	idle := p.client()
	fetch(t.Context(), idle, http.MethodPost, "http://plain.test")

	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var seen [4]atomic.Value
	for n := range seen {
		clients.Go(func() {
			for client := p.client(); ctx.Err() == nil; {
				got := fetch(t.Context(), client, http.MethodPost, []string{"http://plain.test", "https://shop.test"}[n%2])
				if seen[n].Store(got); !strings.HasPrefix(got, "200 127.0.0.9 ") {
					t.Errorf("client %d: %s", n, got)
					stop()
				}
			}
		})
	}
	for version := 1; version <= 5; version++ {
		next, table := update(version)
		p.reload(table)
		for n := range seen { // as a drain would, wait until every client has reached the new version
			for ctx.Err() == nil && seen[n].Load() != fmt.Sprint("200 127.0.0.9 ", version) {
				time.Sleep(time.Millisecond)
			}
		}
		old.Close()
		old = next
	}
	if got := fetch(t.Context(), idle, http.MethodPost, "http://plain.test"); got != "200 127.0.0.9 5" {
		t.Errorf("on a connection to the first HAProxy: %s", got)
	}
}

// Even if the store contains malicious text, HAProxy must load the files, and must serve only routes that Normalize accepts.
func TestHostileTextsStayText(t *testing.T) {
	t.Parallel()
	pieces := []string{
		"a", "b.test", "/", "/x", "-", ".", "..", "~", "\n", "\r", " ", "\t", "#", `"`, "'", `\`, "${HAPROXY}", "%[src]", "+", ",", "@", "*", "\x00", "é",
		"\nbackend evil\n", "\n@haproxy.cfg\n", " no-route",
	}
	text := rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 3).Draw(t, "pieces"), "")
	})
	s, port := site{}, answering(t, "web")
	s.run(t, "shop", "web", []string{"shop.test"}, port)
	var accepted []string
	for seed := range 1000 {
		hostile := spec(t, fmt.Sprint("job", seed), "x.test")
		r := &hostile.Routes[0]
		if r.Host = fmt.Sprint("h", seed); seed%2 == 0 {
			r.Host += text.Example(seed)
		} else {
			r.Path += text.Example(seed)
		}
		if checked := hostile; checked.Normalize() == nil {
			hostile, accepted = checked, append(accepted, checked.Routes[0].String())
		}
		hostile.Name += text.Example(-seed)
		s.deploy(text.Example(seed%7), hostile, port)
	}
	table := New(s, nil)
	if len(accepted) < 50 || len(accepted) > 900 || len(table.routes) != 1+len(accepted) {
		t.Fatalf("%d routes are accepted, and %d served", len(accepted), len(table.routes))
	}
	p := startProxy(t, table)
	for _, route := range append(accepted, "shop.test") {
		p.expect("http://"+route, "200 web")
	}
}

func TestStoppingDoorAnswersOnOpenConnections(t *testing.T) {
	t.Parallel()
	s := site{}
	s.run(t, "shop", "web", []string{"shop.test"}, answering(t, "web"))
	p := startProxy(t, New(s, nil))
	client := p.client()
	fetch(t.Context(), client, http.MethodPost, "http://shop.test")
	must(t, p.script.Process.Signal(syscall.SIGTERM))
	p.awaitLoad()
	// The door first refuses new clients, which can then try another door. One that got in now could be left without an answer.
	for {
		conn, err := p.dial(t.Context(), "tcp", ":80")
		if err != nil {
			break
		}
		conn.Close()
		time.Sleep(10 * time.Millisecond)
	}
	if got := fetch(t.Context(), client, http.MethodPost, "http://shop.test"); got != "200 web" {
		t.Error(got)
	}
	for line := range p.output { // the loop ends once the script and all HAProxy processes have exited
		t.Error(line)
	}
}
