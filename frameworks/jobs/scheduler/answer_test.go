package scheduler

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
)

// probeOf returns a probe for a server that answers with a text.
func probeOf(t *testing.T, answer string) *probe {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, answer)
	}))
	t.Cleanup(s.Close)
	return &probe{Check: job.Check{Path: "/"}, address: s.Listener.Addr().String()}
}

func TestWhichAnswersPassAProbe(t *testing.T) {
	t.Parallel()
	const hints = "HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n"
	for answer, passes := range map[string]bool{
		"HTTP/1.0 200\n\n":                                         true,
		hints + "HTTP/1.1 302 Found\r\n\r\n":                       true,
		hints + "HTTP/1.1 500 Broken\r\n\r\n":                      false,
		"HTTP/1.1 200 OK\r\n":                                      false,
		"HTTP/1.1 OK\r\n\r\n":                                      false,
		"SMTP 220 ready\r\n\r\n":                                   false,
		"HTTP/1.1 200 " + strings.Repeat("a", 65<<10) + "\r\n\r\n": false,
	} {
		if err := newProber(nil).try(t.Context(), probeOf(t, answer)); (err == nil) != passes {
			t.Errorf("%.80q: error %v", answer, err)
		}
	}
}

// An agent's address is its host name if it has no other.
func TestProbeUsesHostNameAndFollowsNoRedirect(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" || r.TLS.ServerName != "localhost" || !strings.HasPrefix(r.Host, "localhost:") {
			t.Errorf("got a request for %s%s, with the server name %q", r.Host, r.URL, r.TLS.ServerName)
		}
		http.Redirect(w, r, "/login", http.StatusFound)
	}))
	defer s.Close()
	b := secureProbe(s.Listener)
	b.address = strings.Replace(b.address, "127.0.0.1", "localhost", 1)
	must(t, newProber(nil).try(t.Context(), b))
}

func TestProbeWithoutResultIsNoFailure(t *testing.T) {
	t.Parallel()
	b := &probe{Check: job.Check{Failures: 3}, instance: &job.Instance{}, condition: job.Healthy, passed: true, reported: time.Now(), err: netcheck.ErrBusy}
	newProber(nil).judge(b)
	if b.failures != 0 || !b.next.IsZero() {
		t.Errorf("the probe has %d failures, and is due at %v", b.failures, b.next)
	}
}
