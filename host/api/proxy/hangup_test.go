package proxy

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/access"
)

// proxyTo returns a Proxy whose agents have this API.
func proxyTo(t *testing.T, agent http.HandlerFunc) *Proxy {
	return New(Config{
		Control:    access.NewControl(nil),
		Connection: func(agent string) (string, error) { return agent, nil },
		OpenTunnel: func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go Serve(t.Context(), theirs, nil, agent, slog.New(slog.DiscardHandler))
			return ours, nil
		},
	})
}

// Some calls, such as REMOVE_CONTAINER, continue after their client has hung up. A principal can't fill the tunnel with such calls.
func TestAbandonedRequestsLeaveRoomInTheTunnel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := proxyTo(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/v1" {
				<-t.Context().Done()
			}
		})
		answered := func(name, path string) bool {
			ctx, hangUp := context.WithCancel(t.Context())
			result := make(chan error)
			go func() {
				resp, err := p.Do(access.Principal{Name: name}, "a", httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
				if err == nil {
					err = resp.Body.Close()
				}
				result <- err
			}()
			synctest.Wait()
			hangUp()
			return <-result == nil
		}
		for range maxStreams {
			answered("greedy", "/api/v1")
		}
		if !answered("other", "/version") {
			t.Error("another principal's request has to wait")
		}
	})
}

// A response is in memory until it's closed, even if its client has shut down its side of the connection.
func TestResponseCountsUntilItIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, who := proxyTo(t, func(http.ResponseWriter, *http.Request) {}), access.Principal{Name: "greedy"}
		ctx, halfClose := context.WithCancel(t.Context())
		defer halfClose()
		resp, err := p.Do(who, "a", httptest.NewRequestWithContext(ctx, http.MethodGet, "/files/download", nil))
		if err != nil {
			t.Fatal(err)
		}
		halfClose()
		synctest.Wait()
		if release, err := p.open.Take(t.Context(), who, maxOpen); err == nil {
			release()
			t.Error("the open response doesn't count")
		}
		_ = resp.Body.Close()
		if _, err := p.open.Take(t.Context(), who, maxOpen); err != nil {
			t.Errorf("after the response was closed: %v", err)
		}
	})
}
