package endpoint

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
)

// A header with many short fields takes 15 times as much memory as its text.
func TestHeadersHaveFewFields(t *testing.T) {
	t.Parallel()
	guarded := Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), DefaultLimits(), false)
	for n, want := range map[int]int{server.MaxFields: http.StatusOK, server.MaxFields + 1: http.StatusRequestHeaderFieldsTooLarge} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		for i := range n {
			r.Header.Add("X"+strconv.Itoa(i/2), "")
		}
		w := httptest.NewRecorder()
		guarded.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("header with %d fields: got %d, want %d", n, w.Code, want)
		}
	}
}

func TestLongHost(t *testing.T) {
	t.Parallel()
	guarded := Guard(http.NotFoundHandler(), DefaultLimits(), false)
	for length, want := range map[int]int{server.MaxHost: http.StatusNotFound, server.MaxHost + 1: http.StatusBadRequest} {
		r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.Host = strings.Repeat("a", length)
		if guarded.ServeHTTP(w, r); w.Code != want {
			t.Errorf("host of %d bytes: got %d, want %d", length, w.Code, want)
		}
	}
}

// The proxy reads a body on one goroutine while it writes the response's header on another.
func TestLongBodyLeavesTheHeaderAlone(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err == nil || len(w.Header()) > 0 {
			t.Errorf("got %v, and the header %v; want an error, and an empty header", err, w.Header())
		}
	}), Limits{Header: 1000, Body: 1, BodyTimeout: time.Minute}, false))
	defer s.Close()
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL, io.MultiReader(strings.NewReader("of unknown length")))
	resp, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
}

// Strangers need a new connection for each request, even if it's answered before it reaches the Mux.
func TestEarlyAnswersCloseTheConnection(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(nil)
	s.Config = server.New(t.Context(), Guard(NewMux(auth.NoAuthentication{}), DefaultLimits(), true), DefaultLimits(), slog.New(slog.DiscardHandler))
	s.Start()
	defer s.Close()
	for name, request := range map[string]string{
		"OPTIONS *":    "OPTIONS * HTTP/1.1\r\nHost: localhost\r\n",
		"another host": "GET / HTTP/1.1\r\nHost: example.com\r\n",
		"cross-origin": "POST / HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: cross-site\r\n",
		"many fields":  "GET / HTTP/1.1\r\nHost: localhost\r\n" + strings.Repeat("A: b\r\n", server.MaxFields+1),
	} {
		conn, err := net.Dial("tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, request+"\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is closed
		if err != nil || !resp.Close {
			t.Errorf("%s: got %v, %v; want a response that closes the connection", name, resp, err)
		}
		_ = conn.Close()
	}
}

func TestLongHeaderNamesTheLimit(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(nil)
	s.Config = server.New(t.Context(), Guard(http.NotFoundHandler(), DefaultLimits(), false), DefaultLimits(), slog.Default())
	s.Start()
	defer s.Close()
	for size, want := range map[int]string{20_000: "not found", 30_000: "20480 bytes"} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL, nil)
		req.Header.Set("X-Long", strings.Repeat("a", size))
		resp, err := s.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(resp.Body); resp.Body.Close() != nil || !strings.Contains(string(text), want) {
			t.Errorf("a header of %d bytes: got %q, want %q", size, text, want)
		}
	}
}
