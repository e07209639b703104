package scheduler

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func secureProbe(l net.Listener) *probe {
	return &probe{Check: job.Check{Path: "/", HTTPS: true, Timeout: "1m"}, address: l.Addr().String()}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestProbeClosesUnfinishedHandshake(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	go func() { _ = newProber(nil).try(ctx, secureProbe(l)) }()
	conn, err := l.Accept()
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err = conn.Read(make([]byte, 1))
	must(t, err)
	giveUp()
	if _, err := io.ReadAll(conn); err != nil {
		t.Errorf("the connection outlasts its probe: %v", err)
	}
}

// serveNames starts a server whose certificate has empty names, which take two bytes each. No two connections get the same one.
func serveNames(t *testing.T, names int, handle http.HandlerFunc) net.Listener {
	public, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{URIs: slices.Repeat([]*url.URL{{}}, names)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	must(t, err)
	s := httptest.NewUnstartedServer(handle)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		own := bytes.Clone(der)
		copy(own[len(own)-32:], hello.Conn.RemoteAddr().String()) // a part of the signature
		return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{own}, PrivateKey: key}}}, nil
	}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener
}

func TestProbeRefusesHugeCertificate(t *testing.T) {
	t.Parallel()
	for names, passes := range map[int]bool{5000: true, 120_000: false} {
		l := serveNames(t, names, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) })
		if err := newProber(nil).try(t.Context(), secureProbe(l)); (err == nil) != passes {
			t.Errorf("%d names: error %v", names, err)
		}
	}
}

//nolint:paralleltest // it measures the heap
func TestMemoryOfSecureProbes(t *testing.T) {
	const probes = 40
	arrived, release := make(chan struct{}, probes), make(chan struct{})
	l := serveNames(t, 18_000, func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-release
	})
	var all sync.WaitGroup
	defer all.Wait()
	defer close(release)
	p := newProber(nil)
	for range probes {
		all.Go(func() {
			if err := p.try(t.Context(), secureProbe(l)); err != nil {
				t.Error(err)
			}
		})
	}
	// Without a limit, all arrive. With one, the heap stays small however long this waits.
	for n, quiet := 0, time.After(time.Minute); n < probes; n++ {
		select {
		case <-arrived:
			quiet = time.After(500 * time.Millisecond)
		case <-quiet:
			n = probes
		}
	}
	var m runtime.MemStats
	runtime.GC()
	if runtime.ReadMemStats(&m); m.HeapAlloc > 100<<20 {
		t.Errorf("%d probes keep %d MB", probes, m.HeapAlloc>>20)
	}
}

func TestProbeLimitsHeaderLines(t *testing.T) {
	t.Parallel()
	const ok = "HTTP/1.1 200 OK\r\n"
	for answer, want := range map[string]error{
		ok + strings.Repeat("a: b\r\n", maxLines-1) + "\r\n" + strings.Repeat("\n", 10_000): nil,
		ok + strings.Repeat("a: b\r\n", maxLines):                                           errManyLines,
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		go func() {
			defer l.Close()
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 1))
				_, _ = io.WriteString(conn, answer)
				_, _ = io.Copy(io.Discard, conn)
			}
		}()
		err = newProber(nil).try(t.Context(), &probe{Check: job.Check{Path: "/", Timeout: "20s"}, address: l.Addr().String()})
		if !errors.Is(err, want) {
			t.Errorf("response of %d bytes: got %v, want %v", len(answer), err, want)
		}
	}
}

// An instance can outlive the version that launched it. Its probes must not keep parts of that version in memory, because nothing counts those.
func TestProbesForgetOldVersions(t *testing.T) {
	t.Parallel()
	p := newProber(nil)
	list := func() (path weak.Pointer[byte]) {
		c := job.Check{Path: strings.Repeat("/", 2000)}
		task := job.Task{Ports: []job.Port{{Name: "http"}}, Health: []job.Check{{}, c}}
		p.list(job.NewState().Apply(job.Change{
			Jobs:      []*job.Job{{Name: "web", Versions: []*job.Version{{Spec: job.Spec{Task: task}}}}},
			Instances: []*job.Instance{{ID: "a", Job: "web", Phase: job.Running, Ports: []job.BoundPort{{Number: 80}}}},
		}))
		return weak.Make(unsafe.StringData(c.Path))
	}
	old := list()
	list()
	if runtime.GC(); old.Value() != nil || len(p.probes) != 2 {
		t.Errorf("%d probes; the old version is kept: %t", len(p.probes), old.Value() != nil)
	}
	runtime.KeepAlive(p)
}
