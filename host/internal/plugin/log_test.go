//go:build unix

package plugin

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

func TestOutput(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`{"@level":"warn","@message":"low","@timestamp":"2026","left":3,"a":"b"}`: `{"level":"WARN","msg":"low","a":"b","left":3}`,
		`{"@level":"trace","@message":"x"}`:                                       `{"level":"DEBUG","msg":"x"}`,
		`{"@level":"warning","@message":"x"}`:                                     `{"level":"WARN","msg":"x"}`,
		`{"@level":"CRITICAL","@message":"x"}`:                                    `{"level":"ERROR","msg":"x"}`,
		`{"@level":"unheard of","@message":"x"}`:                                  `{"level":"INFO","msg":"x"}`,
		`{"no":"message"}`:                                                        `{"level":"INFO","msg":"{\"no\":\"message\"}"}`,
		`{broken`:                                                                 `{"level":"INFO","msg":"{broken"}`,
		`words`:                                                                   `{"level":"INFO","msg":"words"}`,
		"panic: at the disco":                                                     `{"level":"ERROR","msg":"panic: at the disco"}`,
		"\xff\xfe":                                                                `{"level":"INFO","msg":"�"}`,
		`{"@level":"info","@message":""}`:                                         `{"level":"INFO","msg":""}`,
		``:                                                                        ``,
		"  \t":                                                                    ``,
	} {
		var b bytes.Buffer
		o := newOutput(slog.New(slog.NewJSONHandler(&b, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})))
		_, _ = o.stderr().Write([]byte(line + "\n"))
		if got := strings.TrimSuffix(b.String(), "\n"); got != want {
			t.Errorf("%q: got\n%s, want\n%s", line, got, want)
		}
	}
}

func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// All lines after the beginning of a panic belong to its trace.
func TestPanicTrace(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	o := newOutput(slog.New(slog.NewJSONHandler(&b, nil)))
	_, _ = o.stderr().Write([]byte("before\npanic: x\n\ngoroutine 1 [running]:\n"))
	if n := strings.Count(b.String(), `"ERROR"`); n != 2 {
		t.Errorf("got %d error lines:\n%s", n, &b)
	}
	if got := o.lastLines(); got != "; it printed:\n  before\n  panic: x\n  goroutine 1 [running]:" {
		t.Errorf("lastLines: got %q", got)
	}
}

// Health reports need no login, so they must not show what a plugin has logged.
func TestHealthHidesMessagesWithSeveralLines(t *testing.T) {
	t.Parallel()
	o := newOutput(slog.New(slog.DiscardHandler))
	_, _ = o.stderr().Write([]byte(`{"@level":"error","@message":"bind failed:\npassword=secret"}` + "\n"))
	if got := report.OneLine(o.lastLines()); strings.Contains(got, "secret") {
		t.Errorf("got %q", got)
	}
}

// The lines of an exception's trace are errors, up to the exception itself. Later lines aren't.
func TestPythonTrace(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	o := newOutput(slog.New(slog.NewJSONHandler(&b, &slog.HandlerOptions{Level: slog.LevelError})))
	_, _ = o.stderr().Write([]byte("before\nTraceback (most recent call last):\n  File \"x.py\", line 1\n    import y\nModuleNotFoundError: No module named 'y'\nafter\n"))
	if n := strings.Count(b.String(), "\n"); n != 4 || strings.Contains(b.String(), "after") || !strings.Contains(b.String(), "No module named") {
		t.Errorf("got %d error lines:\n%s", n, &b)
	}
}

// Lines beyond the limit are counted, and the count is logged with the next line that fits.
func TestTooMuchOutput(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	o := newOutput(slog.New(slog.NewJSONHandler(&b, nil)))
	o.limit.SetLimit(0)
	o.limit.SetBurst(10)
	w := o.stderr()
	for range 100 {
		_, _ = w.Write([]byte("line\n"))
	}
	if n := strings.Count(b.String(), "\n"); n != 10 {
		t.Errorf("got %d lines, want 10", n)
	}
	o.limit.SetLimit(1e9)
	b.Reset()
	time.Sleep(time.Millisecond) // let the limiter's clock advance
	_, _ = w.Write([]byte("more\n"))
	var first struct {
		Lines int `json:"lines"`
	}
	if err := json.Unmarshal([]byte(strings.SplitN(b.String(), "\n", 2)[0]), &first); err != nil || first.Lines != 90 {
		t.Errorf("got %v and the log\n%s, want 90 dropped lines", err, &b)
	}
}

func TestQuantiles(t *testing.T) {
	t.Parallel()
	var m metrics
	for i := range 1000 {
		m.observe("/mezzo.x.v1.X/Call", time.Duration(i+1)*time.Millisecond, codes.OK)
	}
	m.observe("/mezzo.x.v1.X/Call", time.Hour, codes.Internal)
	rpcs, bugs := m.rpcs()
	if len(rpcs) != 1 || bugs != 1 || rpcs[0].Method != "Call" || rpcs[0].Count != 1001 || rpcs[0].Errors != 1 {
		t.Fatalf("got %+v, %d bugs", rpcs, bugs)
	}
	for _, q := range []struct{ got, exact time.Duration }{{rpcs[0].P50, 500 * time.Millisecond}, {rpcs[0].P90, 900 * time.Millisecond}, {rpcs[0].P99, 990 * time.Millisecond}} {
		if q.got < q.exact || q.got > q.exact*6/5 {
			t.Errorf("got quantile %v, want at least %v and at most a fifth more", q.got, q.exact)
		}
	}
}
