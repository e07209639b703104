package frontdoor

import (
	"bufio"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// proxy runs the front door's script with Debian's HAProxy. It listens on free loopback ports,
// and rewrites each instance address 10.0.0.N to 127.0.0.N.
type proxy struct {
	t           *testing.T
	dir         string
	http, https string
	metrics     string
	// tcp is the address on which the proxy listens for the front door's first TCP port.
	tcp    string
	door   *job.FrontDoor
	script *exec.Cmd
	output chan string
	roots  *x509.CertPool
	// markedDown counts how often HAProxy has marked an instance as down, after either a client's request or the initial check.
	markedDown atomic.Int32
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	return l
}

func startProxy(t *testing.T, table *Table) *proxy {
	t.Helper()
	return startDoor(t, table, &job.FrontDoor{HTTPPort: 80, HTTPSPort: 443})
}

func startDoor(t *testing.T, table *Table, door *job.FrontDoor) *proxy {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	program := filepath.Join(cache, "mezzo-test", "haproxy", "usr", "sbin", "haproxy")
	if _, err := os.Stat(program); err != nil {
		t.Fatalf("%v; run scripts/deps", err)
	}
	plain, secure, tcp, metrics := listen(t), listen(t), listen(t), listen(t)
	p := &proxy{t: t, dir: t.TempDir(), http: plain.Addr().String(), https: secure.Addr().String(), output: make(chan string, 1000), roots: x509.NewCertPool()}
	p.door, p.tcp, p.metrics = door, tcp.Addr().String(), metrics.Addr().String()
	metrics.Close()
	tcp.Close()
	plain.Close()
	secure.Close()
	p.write(table)
	// Under nohup, SIGHUP is ignored and the script would inherit that. A shell can't trap a signal that was ignored when it started.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	p.script = exec.CommandContext(t.Context(), "sh", filepath.Join(p.dir, job.DoorScript))
	p.script.Env = append(os.Environ(), "HAPROXY="+program)
	p.script.Cancel = func() error { return p.script.Process.Signal(syscall.SIGTERM) }
	output, err := p.script.StdoutPipe()
	must(t, err)
	p.script.Stderr = p.script.Stdout
	must(t, p.script.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(p.output)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if t.Log(lines.Text()); strings.HasPrefix(lines.Text(), "HAProxy ") {
				p.output <- lines.Text()
			} else if strings.Contains(lines.Text(), " is DOWN, ") {
				p.markedDown.Add(1)
			}
		}
	})
	t.Cleanup(func() {
		reading.Wait()
		_ = p.script.Wait() // the error only says that the context has ended
	})
	p.awaitLoad()
	return p
}

func (p *proxy) write(table *Table) {
	changes := []string{
		"bind :8080", "bind " + p.http, "bind :8443", "bind " + p.https, "bind :8405", "bind " + p.metrics, " 10.0.0.", " 127.0.0.",
	}
	if p.door.TCPPorts != "" { // lower the limit on old HAProxy processes, so that the TCP test can exceed it
		changes = append(changes, "bind :10000", "bind "+p.tcp, "most_old=50", "most_old=3")
	}
	toLoopback := strings.NewReplacer(changes...)
	must(p.t, os.MkdirAll(filepath.Dir(filepath.Join(p.dir, job.DoorScript)), 0o700))
	for _, f := range p.door.Files() {
		path := filepath.Join(p.dir, f.Path)
		must(p.t, os.WriteFile(path+".new", []byte(toLoopback.Replace(table.File(p.door, f.Path))), 0o600))
		must(p.t, os.Rename(path+".new", path))
	}
}

func (p *proxy) awaitLoad() {
	p.t.Helper()
	if line := <-p.output; !strings.Contains(line, " serves ") {
		p.t.Fatalf("the routes aren't loaded: %s", line)
	}
}

func (p *proxy) reload(table *Table) {
	p.t.Helper()
	p.write(table)
	must(p.t, p.script.Process.Signal(syscall.SIGHUP))
	p.awaitLoad()
}

// dial connects to the proxy, whatever the host in the address. Clients have the address 127.0.0.9.
func (p *proxy) dial(ctx context.Context, _, address string) (net.Conn, error) {
	target := p.http
	if strings.HasSuffix(address, ":443") {
		target = p.https
	}
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}).DialContext(ctx, "tcp", target)
	if err == nil {
		context.AfterFunc(p.t.Context(), func() { conn.Close() }) // HAProxy wouldn't exit while the connection is open
	}
	return conn, err
}

func (p *proxy) client() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: p.dial, TLSClientConfig: &tls.Config{RootCAs: p.roots}, ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// fetch returns the status, the location and the body of a response, or the error.
func fetch(ctx context.Context, c *http.Client, method, url string) string {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err.Error()
	}
	return describe(c.Do(request))
}

func describe(response *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s%s", response.StatusCode, response.Header.Get("Location"), body)
}

func (p *proxy) expect(url, want string) {
	p.t.Helper()
	if got := fetch(p.t.Context(), p.client(), http.MethodGet, url); !strings.Contains(got, want) {
		p.t.Errorf("%s: got %q, want %q", url, got, want)
	}
}

// raw sends a request that Go's client would refuse or repair.
func (p *proxy) raw(target, headers string) string {
	conn, err := p.dial(p.t.Context(), "tcp", ":80")
	must(p.t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\n%s\r\n\r\n", target, headers)
	return describe(http.ReadResponse(bufio.NewReader(conn), nil))
}

// certify returns a self-signed certificate with its key, and adds the certificate to roots.
func certify(t *testing.T, roots *x509.CertPool, hosts ...string) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	return certifyKey(t, roots, key, hosts...)
}

func certifyKey(t *testing.T, roots *x509.CertPool, key crypto.Signer, hosts ...string) []byte {
	t.Helper()
	template := &x509.Certificate{DNSNames: hosts, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = hosts[0]
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	roots.AppendCertsFromPEM(certificate)
	return append(certificate, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
}

// serve starts a server for HTTP/1.1 and h2c, and returns it with its port.
func serve(t *testing.T, h http.Handler) (*http.Server, int) {
	t.Helper()
	l, server := listen(t), &http.Server{Handler: h, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(l) }() // Serve returns when the server is closed
	t.Cleanup(func() { server.Close() })
	_, port, _ := net.SplitHostPort(l.Addr().String())
	number, err := strconv.Atoi(port)
	must(t, err)
	return server, number
}

// answering starts a server that answers every request with the given text, and returns its port.
func answering(t *testing.T, text string) int {
	t.Helper()
	_, port := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }))
	return port
}
