package scheduler

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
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
	for names, passes := range map[int]bool{50: true, 5000: false, 120_000: false} {
		l := serveNames(t, names, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) })
		if err := newProber(nil).try(t.Context(), secureProbe(l)); (err == nil) != passes {
			t.Errorf("%d names: error %v", names, err)
		}
	}
}

func TestSecureProbesWaitForEachOther(t *testing.T) {
	t.Parallel()
	const probes = 40
	arrived, release := make(chan struct{}, probes), make(chan struct{})
	l := serveNames(t, 100, func(http.ResponseWriter, *http.Request) {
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
	for range maxSecure {
		<-arrived
	}
	select {
	case <-arrived:
		t.Errorf("more than %d probes use HTTPS at once", maxSecure)
	case <-time.After(500 * time.Millisecond):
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
