package frontdoor

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// hangUp closes a request's connection without an answer, as a crashing instance would.
func hangUp() { panic(http.ErrAbortHandler) }

// startShop starts a proxy with three instances, which serve http://plain.test and https://shop.test.
func startShop(t *testing.T, instance http.HandlerFunc) *proxy {
	t.Helper()
	var ports []int
	for range 3 {
		_, port := serve(t, instance)
		ports = append(ports, port)
	}
	s, roots := site{}, x509.NewCertPool()
	s.run(t, "shop", "web", []string{"shop.test", "plain.test"}, ports...)
	secure := TLS{Certificates: map[string][]byte{"shop.test": certify(t, roots, "shop.test")}}
	p := startProxy(t, New(s, func([]Route) TLS { return secure }))
	p.roots = roots
	return p
}

// The proxy must send an error page. If it just closed the connection or stream, the client would retry and crash another instance.
func TestRequestThatCrashesAnInstanceReachesNoOther(t *testing.T) {
	t.Parallel()
	var crashes atomic.Int32
	p := startShop(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/crash" {
			crashes.Add(1)
			hangUp()
		}
	})
	for _, site := range []string{"http://plain.test", "https://shop.test"} {
		for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost} {
			for _, earlier := range []int{0, 4} {
				client := p.client()
				for range earlier {
					fetch(t.Context(), client, http.MethodGet, site)
				}
				client.Timeout = 5 * time.Second // without a timeout, Go's client retries a refused HTTP/2 stream for a minute
				got := fetch(t.Context(), client, method, site+"/crash")
				if reached := crashes.Swap(0); reached != 1 || !strings.HasPrefix(got, "502") {
					t.Errorf("%s %s after %d requests: it reached %d instances, and got %.60q", method, site, earlier, reached, got)
				}
			}
		}
	}
}

// An instance may close an idle connection just as a request is on its way. In this test, the instances always do.
func TestInstancesThatCloseIdleConnectionsLoseNoRequest(t *testing.T) {
	t.Parallel()
	var used sync.Map
	p := startShop(t, func(w http.ResponseWriter, r *http.Request) {
		connection := r.Context().Value(http.LocalAddrContextKey).(net.Addr) // this pointer identifies the connection
		if _, isReused := used.LoadOrStore(connection, true); isReused {
			hangUp()
		}
		fmt.Fprint(w, "web")
	})
	for _, site := range []string{"http://plain.test", "https://shop.test"} {
		client := p.client()
		for n := range 20 {
			if got := fetch(t.Context(), client, http.MethodPost, site); got != "200 web" {
				t.Fatalf("request %d to %s: %s", n, site, got)
			}
		}
	}
}

// reservePort binds a port without listening. The test can then listen on the port repeatedly, and no other test is assigned that port.
func reservePort(t *testing.T) int {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	must(t, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	must(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	address, err := syscall.Getsockname(fd)
	must(t, err)
	return address.(*syscall.SockaddrInet4).Port
}

// The front door must avoid an instance that it can't reach. If the network is broken, each attempt delays a client by over a second.
func TestDoorAvoidsInstanceUntilItConnectsAgain(t *testing.T) {
	t.Parallel()
	port := reservePort(t)
	start := func(text string) *http.Server {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprint("127.0.0.1:", port))
		must(t, err)
		answer := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
		server := &http.Server{Handler: http.HandlerFunc(answer), ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(l) }() // Serve returns when the server is closed
		return server
	}
	gone := start("gone")
	s := site{}
	s.run(t, "shop", "web", []string{"plain.test"}, answering(t, "a"), answering(t, "b"), port)
	p := startProxy(t, New(s, func([]Route) TLS { return TLS{} }))
	must(t, gone.Close())
	awaitAnswer := func(what string, found func(answer string) bool) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			answer := fetch(t.Context(), p.client(), http.MethodGet, "http://plain.test")
			if !strings.HasPrefix(answer, "200") {
				t.Fatalf("waiting until %s: %s", what, answer)
			}
			if found(answer) {
				return
			}
		}
		t.Fatalf("timed out waiting until %s", what)
	}
	awaitAnswer("the door avoids it", func(string) bool { return p.markedDown.Load() > 0 })

	back := start("back")
	defer back.Close()
	awaitAnswer("the door uses it again", func(answer string) bool { return answer == "200 back" })
}
