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
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	logs "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// receiver is a fake log store. It keeps each request's lines, unless its refuse callback rejects the request.
type receiver struct {
	mu     sync.Mutex
	lines  []string
	refuse func(http.ResponseWriter, *http.Request) bool
	// requests has all requests, including the one that refuse is deciding about.
	requests []*logs.ResourceLogs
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
	r.requests = append(r.requests, sent.GetResourceLogs()[0])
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

// Each line arrives whole and exactly once, no matter how the agent splits and repeats the bytes. That holds even if the
// receiver fails and the plugin restarts.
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

// records returns the log records of the latest request.
func (r *receiver) records() []*logs.LogRecord {
	return r.requests[len(r.requests)-1].GetScopeLogs()[0].GetLogRecords()
}

// A refused line doesn't block later lines. Loki answers 400 if one line is bad, but stores the request's other lines.
// A proxy answers 413 if a request is too large, so the other lines must be sent again.
func TestRefusedLinesDoNotBlockTheStream(t *testing.T) {
	t.Parallel()
	for status, want := range map[int][]string{
		http.StatusBadRequest:            {"later"},
		http.StatusRequestEntityTooLarge: {"one", "two", "three", "four", "later"},
	} {
		r := &receiver{}
		r.refuse = func(w http.ResponseWriter, _ *http.Request) bool {
			bad := slices.ContainsFunc(r.records(), func(l *logs.LogRecord) bool { return l.GetBody().GetStringValue() == "bad" })
			if bad {
				w.WriteHeader(status)
			}
			return bad
		}
		l, offset := start(t, t.TempDir(), r.serve(t)), 0
		for _, data := range []string{"on", "e\ntwo\nbad\nthree\nfour\nla", "ter\n"} {
			if err := l.Write(t.Context(), piece(offset, data)); err != nil {
				t.Fatalf("status %d: %v", status, err)
			}
			offset += len(data)
		}
		if !slices.Equal(r.lines, want) {
			t.Errorf("status %d: got %q, want %q", status, r.lines, want)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]int{"600": 1, time.Now().Add(time.Hour).UTC().Format(http.TimeFormat): 1, "0": 2, "": 2, "soon": 2} {
		r := &receiver{refuse: func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Retry-After", header)
			w.WriteHeader(http.StatusTooManyRequests)
			return true
		}}
		l := start(t, t.TempDir(), r.serve(t))
		for range 2 {
			if l.Write(t.Context(), piece(0, "hello\n")) == nil {
				t.Errorf("%q: the line counts as sent", header)
			}
		}
		if len(r.requests) != want {
			t.Errorf("%q: got %d requests, want %d", header, len(r.requests), want)
		}
	}
}

func TestRepeatedLinesKeepTheirTimes(t *testing.T) {
	t.Parallel()
	r := &receiver{}
	r.refuse = func(w http.ResponseWriter, _ *http.Request) bool {
		fail := len(r.requests)%2 == 1
		if fail {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
		return fail
	}
	dir, c := t.TempDir(), r.serve(t)
	_ = start(t, dir, c).Write(t.Context(), piece(0, "one\ntwo\n"))
	_ = start(t, dir, c).Write(t.Context(), piece(0, "one\ntwo\nthree\nfour"))
	for range 2 {
		_ = start(t, dir, c).Close(t.Context(), logger.CloseRequest{Container: logger.Container{ID: "c"}})
	}
	times := map[string]uint64{}
	for _, request := range r.requests {
		for _, record := range request.GetScopeLogs()[0].GetLogRecords() {
			line, at := record.GetBody().GetStringValue(), record.GetTimeUnixNano()
			if first, repeated := times[line]; repeated && first != at {
				t.Errorf("%q has the times %d and %d", line, first, at)
			}
			times[line] = at
		}
	}
	if len(r.requests) != 4 || times["four"] <= times["three"] {
		t.Errorf("got %d requests with the times %v", len(r.requests), times)
	}
	if old := (position{Tried: time.Now().Add(-time.Hour)}); old.nextTime().Equal(old.Tried) {
		t.Error("a time is kept after Loki would refuse it")
	}
}

func TestLinesHaveTheTimesAtWhichTheyWerePrinted(t *testing.T) {
	t.Parallel()
	r := &receiver{}
	first, second := time.Unix(1000, 0), time.Unix(2000, 0)
	request := piece(100, "one\r\ntwo\nthree\n")
	request.Times = []logger.Time{{Offset: 100, Printed: first}, {Offset: 109, Printed: second}}
	if err := start(t, t.TempDir(), r.serve(t)).Write(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	var got []uint64
	for _, record := range r.records() {
		got = append(got, record.GetTimeUnixNano())
	}
	if want := []uint64{1000e9, 1000e9 + 5, 2000e9}; !slices.Equal(got, want) {
		t.Errorf("got the times %v, want %v", got, want)
	}
}

func TestOmitInstanceID(t *testing.T) {
	t.Parallel()
	for _, omit := range []bool{false, true} {
		r, line := &receiver{}, piece(0, "hello\n")
		c := r.serve(t)
		c.OmitInstanceID, line.Container.Task = omit, "web.1"
		if err := start(t, t.TempDir(), c).Write(t.Context(), line); err != nil {
			t.Fatal(err)
		}
		got := r.requests[0].GetResource().String()
		if strings.Contains(got, "service.instance.id") == omit || !strings.Contains(got, "mezzo.task") {
			t.Errorf("with omit_instance_id = %v, got %s", omit, got)
		}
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
		"must be a URL":      {Endpoint: "logs.test:4318"},
		"headers_file":       {Endpoint: "https://me:secret@logs.test"},
		"insecure = true":    {Endpoint: "http://logs.test:4318"},
		"line 1 of":          {Endpoint: "https://logs.test", HeadersFile: file(t, "secret")},
		"no PEM certificate": {Endpoint: "https://logs.test", CAFile: file(t, "text")},
	} {
		if _, err := New(t.Context(), sdk.Host{}, c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
