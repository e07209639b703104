//go:build linux || windows

package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Client is for requests whose response is complete at once. Each request gets its own connection.
var Client = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: Dial}}

// secured has a *tls.Config for each address of a cluster with Site.TLS.
var secured sync.Map

// Secure wraps a connection in TLS if its daemon has Site.TLS. That lets tests use the same URLs with and without TLS.
func Secure(conn net.Conn) net.Conn {
	if conf, ok := secured.Load(conn.RemoteAddr().String()); ok {
		return tls.Client(conn, conf.(*tls.Config)) //nolint:forcetypeassert // the map holds nothing else
	}
	return conn
}

// Dial connects and calls Secure. Use it as the DialContext of an http.Transport.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return Secure(conn), nil
}

// Reply is an HTTP response whose body has been read.
type Reply struct {
	Status int
	Header http.Header
	Body   string
}

// Request makes an HTTP request. Headers are given as names and values in turn.
func Request(method, address, path, contentType string, body []byte, header ...string) (Reply, error) {
	req, err := http.NewRequest(method, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		return Reply{}, err
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := Client.Do(req)
	if err != nil {
		return Reply{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return Reply{resp.StatusCode, resp.Header, string(text)}, err
}

// Ask is like Request, but an error fails the test.
func Ask(t *testing.T, method, address, path, contentType string, body []byte, header ...string) Reply {
	t.Helper()
	r, err := Request(method, address, path, contentType, body, header...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// GetJSON reads a JSON document into a value, which may be nil.
func GetJSON(address, path string, into any, header ...string) error {
	r, err := Request(http.MethodGet, address, path, "", nil, header...)
	if err != nil {
		return err
	}
	if r.Status != http.StatusOK {
		return fmt.Errorf("GET %s: %d %s", path, r.Status, r.Body)
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal([]byte(r.Body), into); err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

// Login is a principal and its secret. The zero value means no credentials.
type Login struct{ Principal, Secret string }

// Header returns the name and the value of the Authorization header, or nothing without credentials.
func (l Login) Header() []string {
	if l.Principal == "" {
		return nil
	}
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(l.Principal, l.Secret)
	return []string{"Authorization", r.Header.Get("Authorization")}
}

// ports counts the ports that FreeAddress has given out. They're below the range for outgoing connections.
var ports atomic.Int32

// FreeAddress returns a loopback address with a port that no other test uses, even in another suite, until this one ends.
func FreeAddress(t testing.TB) string {
	t.Helper()
	const first, count = 18000, 12000
	ports.CompareAndSwap(0, rand.Int32N(count)) // suites that run at the same time have the same process ID
	for range count {
		port := first + int(ports.Add(1))%count
		// The port is free while its daemon is down, so a listener on another address marks it as taken.
		claim, err := net.Listen("tcp", fmt.Sprintf("127.255.%d.%d:11999", port/256, port%256))
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		if address := fmt.Sprintf("127.0.0.1:%d", port); isFree(address) {
			return address
		}
	}
	t.Fatal("there is no free port")
	return ""
}

// isFree reports whether a program could listen at an address. No test may start a process meanwhile: until its exec, the child
// would keep a copy of the listener open, and a daemon would then refuse the address as taken.
func isFree(address string) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", address)
	return err == nil && l.Close() == nil
}
