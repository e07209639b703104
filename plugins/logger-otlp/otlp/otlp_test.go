package otlp

import (
	"compress/gzip"
	"encoding/pem"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// receiver keeps the lines of the requests that refuse lets through.
type receiver struct {
	mu     sync.Mutex
	lines  []string
	refuse func(http.ResponseWriter, *http.Request) bool
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var sent collector.ExportLogsServiceRequest
	unzipped, _ := gzip.NewReader(request.Body)
	body, _ := io.ReadAll(unzipped)
	if proto.Unmarshal(body, &sent) != nil || request.URL.Path != "/v1/logs" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	if r.refuse != nil && r.refuse(w, request) {
		return
	}
	for _, record := range sent.GetResourceLogs()[0].GetScopeLogs()[0].GetLogRecords() {
		r.lines = append(r.lines, record.GetBody().GetStringValue())
	}
}

func (r *receiver) serve(t *testing.T) Config {
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	return Config{Endpoint: server.URL}
}

func start(t *testing.T, dir string, c Config) *Logger {
	t.Helper()
	l, err := New(t.Context(), sdk.Host{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}, c)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func piece(offset int, data string) logger.WriteRequest {
	return logger.WriteRequest{Container: logger.Container{ID: "c"}, Stream: logger.Stdout, Offset: int64(offset), Data: []byte(data)}
}

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Each line arrives once and whole, however the agent splits and repeats the bytes, while the receiver fails and the plugin restarts.
func TestLinesArriveOnce(t *testing.T) {
	t.Parallel()
	long := "x" + strings.Repeat("é", maxLine/2)
	text := strings.Repeat("a\n\n", 3*maxLines) + "windows\r\nbad \xff byte\n" + long + "\nno line break"
	want := append(slices.Repeat([]string{"a", ""}, 3*maxLines), "windows", "bad \uFFFD byte", long[:maxLine-1], "é", "no line break")
	for seed := range uint64(10) {
		random, failures, dir := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1)), t.TempDir()
		r := &receiver{refuse: func(w http.ResponseWriter, _ *http.Request) bool {
			fail := failures.IntN(3) == 0
			if fail {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return fail
		}}
		c := r.serve(t)
		for sent := 0; sent < len(text); {
			from, to := max(0, sent-random.IntN(50)), min(len(text), sent+random.IntN(7000))
			if start(t, dir, c).Write(t.Context(), piece(from, text[from:to])) == nil {
				sent = to
			}
		}
		for done := false; !done; {
			done = start(t, dir, c).Close(t.Context(), logger.CloseRequest{Container: logger.Container{ID: "c"}}) == nil
		}
		if !slices.Equal(r.lines, want) {
			t.Errorf("seed %d: got %d lines that end with %.20q, want %d", seed, len(r.lines), r.lines[max(0, len(r.lines)-5):], len(want))
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("seed %d: %v is left", seed, left)
		}
	}
}

func TestPartialSuccessIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := &receiver{refuse: func(w http.ResponseWriter, _ *http.Request) bool {
		answer, _ := proto.Marshal(&collector.ExportLogsServiceResponse{PartialSuccess: &collector.ExportLogsPartialSuccess{RejectedLogRecords: 1}})
		w.Header().Set("Content-Type", "application/x-protobuf")
		w.Write(answer)
		return true
	}}
	if err := start(t, t.TempDir(), r.serve(t)).Write(t.Context(), piece(0, "one\ntwo\n")); err != nil {
		t.Error(err)
	}
}

func TestTokenAndAuthority(t *testing.T) {
	t.Parallel()
	r := &receiver{refuse: func(w http.ResponseWriter, request *http.Request) bool {
		wrong := request.Header.Get("Authorization") != "Bearer a:b"
		if wrong {
			w.WriteHeader(http.StatusUnauthorized)
		}
		return wrong
	}}
	server := httptest.NewTLSServer(r)
	defer server.Close()
	dir, c := t.TempDir(), Config{Endpoint: server.URL}
	expect := func(text string) {
		t.Helper()
		if err := start(t, dir, c).Write(t.Context(), piece(0, "hello\n")); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
	expect("certificate")
	c.CAFile = file(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	expect("401")
	c.HeadersFile = file(t, "\ufeff# for the log store\r\nAuthorization: Bearer a:b\r\n\r\n")
	if err := start(t, dir, c).Write(t.Context(), piece(0, "hello\n")); err != nil || !slices.Equal(r.lines, []string{"hello"}) {
		t.Errorf("got %q and %v", r.lines, err)
	}
}

func TestBadConfiguration(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]Config{
		"must be a URL":   {Endpoint: "logs.test:4318"},
		"headers_file":    {Endpoint: "https://me:secret@logs.test"},
		"insecure = true": {Endpoint: "http://logs.test:4318"},
		"line 1 of":       {Endpoint: "https://logs.test", HeadersFile: file(t, "secret")},
		"no certificate":  {Endpoint: "https://logs.test", CAFile: file(t, "text")},
	} {
		if _, err := New(t.Context(), sdk.Host{}, c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
