package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// A refusal must be short, because it stays in memory until the client has read it, and isn't charged to any memory budget.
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
