package proxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// A response waits behind its own principal's responses, but not behind other principals'.
func TestResponsesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		agent := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "text") })
		p := New(Config{
			Control:    auth.NewControl(nil),
			Connection: func(agent string) (string, error) { return agent, nil },
			OpenTunnel: func(context.Context, string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				go Serve(t.Context(), theirs, nil, agent, slog.New(slog.DiscardHandler))
				return ours, nil
			},
		})
		leave, _ := p.pieces.Admit(t.Context(), auth.Principal{Name: "busy"})
		ended := make(chan string, 2)
		for _, name := range []string{"busy", "other"} {
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/agents/a/files/download", nil)
				if err := p.Handle(w, r, auth.Principal{Name: name}); err != nil || w.Body.String() != "text" {
					t.Errorf("%s got %q and error %v", name, w.Body, err)
				}
				ended <- name
			}()
			synctest.Wait()
		}
		leave()
		if first, _ := <-ended, <-ended; first != "other" {
			t.Errorf("the response for %s didn't wait", first)
		}
	})
}
