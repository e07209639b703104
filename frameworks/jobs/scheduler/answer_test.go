package scheduler

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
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
		"HTTP/1.1 200 " + strings.Repeat("a", 17<<10) + "\r\n\r\n": false,
	} {
		if err := newProber(nil).try(t.Context(), probeOf(t, answer)); (err == nil) != passes {
			t.Errorf("%.80q: error %v", answer, err)
		}
	}
}

// A team's tasks can finish hundreds of answers at the same moment.
func TestProbeDoesntParseFields(t *testing.T) { //nolint:paralleltest // it counts allocations
	var names strings.Builder
	for n := range 3000 {
		fmt.Fprintf(&names, "a%x,", n)
	}
	p, b := newProber(nil), probeOf(t, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: "+names.String()+"\r\n\r\n")
	if n := testing.AllocsPerRun(5, func() { must(t, p.try(t.Context(), b)) }); n > 1000 {
		t.Errorf("a probe takes %v allocations", n)
	}
}
