package web

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// A refusal stays in memory until the client has read it, and no budget counts it.
func TestRefusedHandshakesAreShort(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Connection", "Upgrade", "Sec-WebSocket-Version", "Sec-WebSocket-Key", "Origin"} {
		for _, length := range []int{maxHandshakeField, 16_000} {
			r, long := httptest.NewRequest(http.MethodGet, "/ui/input", nil), strings.Repeat("\x80", length)
			r.Header = http.Header{
				"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Origin": {"http://elsewhere"},
				"Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {strings.Repeat("A", 22) + "=="},
			}
			r.Header.Set(name, long)
			w := httptest.NewRecorder()
			if err := new(UI).input(w, r, auth.Anonymous); err != nil {
				endpoint.Fail(w, err)
			}
			if w.Code < http.StatusBadRequest || w.Body.Len() > 3000 {
				t.Errorf("%s of %d bytes: got status %d with %d bytes, want a short refusal", name, length, w.Code, w.Body.Len())
			}
		}
	}
}

// hijackable is a response with a connection.
type hijackable struct {
	http.ResponseWriter

	conn net.Conn
}

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.conn, bufio.NewReadWriter(bufio.NewReader(h.conn), bufio.NewWriter(h.conn)), nil
}

// Frames without data never reach the agent, so the limit on uploads doesn't see them.
func TestEmptyFramesAreLimited(t *testing.T) {
	t.Parallel()
	for name, frames := range map[string]string{
		"pong": strings.Repeat("\x8a\x80mask", 50_000), "text": strings.Repeat("\x81\x80mask", 50_000), "ping": strings.Repeat("\x89\x80mask", 5000),
	} {
		synctest.Test(t, func(t *testing.T) {
			u := New(Config{Agent: func(_ auth.Principal, _ string, r *http.Request) (*http.Response, error) {
				_, _ = io.Copy(io.Discard, r.Body)
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}})
			r := httptest.NewRequest(http.MethodGet, "/ui/input", nil)
			r.Header = http.Header{
				"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {strings.Repeat("A", 22) + "=="},
			}
			page, conn := net.Pipe()
			var server sync.WaitGroup
			defer page.Close()
			defer server.Wait()
			server.Go(func() { _ = u.input(hijackable{httptest.NewRecorder(), conn}, r, auth.Principal{Name: "mallory"}) })
			go func() { _, _ = io.Copy(io.Discard, page) }()
			began := time.Now()
			_, err := io.WriteString(page, frames+"\x88\x80mask") // the last frame closes the socket
			if took := time.Since(began); err != nil || took < time.Second {
				t.Errorf("%s: the frames were read in %v: %v", name, took, err)
			}
		})
	}
}
