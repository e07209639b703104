package proxy

import (
	"context"
	"encoding/base64"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// proxyTo returns a Proxy whose agents have this API.
func proxyTo(t *testing.T, agent http.HandlerFunc) *Proxy {
	return New(Config{
		Control:    auth.NewControl(nil),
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
		mux := endpoint.NewMux(Callers{auth.NoAuthentication{}})
		mux.Gate = admit.New(admit.Defaults())
		for _, path := range []string{"/api/v1", "/version"} {
			mux.Handle(endpoint.Route{Path: path, Realm: "test", Class: endpoint.In(admit.Changes), Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error {
				if path == "/api/v1" {
					<-t.Context().Done()
				}
				return nil
			}})
		}
		p := proxyTo(t, mux.ServeHTTP)
		answered := func(name, path string) bool {
			ctx, hangUp := context.WithCancel(t.Context())
			result := make(chan error)
			go func() {
				resp, err := p.Do(auth.Principal{Name: name}, "a", httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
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
		p, who := proxyTo(t, func(http.ResponseWriter, *http.Request) {}), auth.Principal{Name: "greedy"}
		ctx, halfClose := context.WithCancel(t.Context())
		defer halfClose()
		gate := admit.New(admit.Config{Memory: requestMemory + 2*admit.Overhead})
		ticket, _ := gate.Admit(ctx, admit.Streams, who.Name, 0)
		defer ticket.Done()
		resp, err := p.Do(who, "a", httptest.NewRequestWithContext(ticket.Context(), http.MethodGet, "/files/download", nil))
		if err != nil {
			t.Fatal(err)
		}
		if _, seated := ticket.Seated(); seated {
			t.Error("the request has a seat while it waits for the agent")
		}
		halfClose()
		synctest.Wait()
		fits := func() bool {
			next, err := gate.Admit(t.Context(), admit.Streams, who.Name, requestMemory)
			next.Done()
			return err == nil
		}
		if fits() {
			t.Error("the open response doesn't count")
		}
		if _ = resp.Body.Close(); !fits() {
			t.Error("the closed response still counts")
		}
	})
}

// stuckBody fails when it's told to. Close blocks until release is closed, which keeps Go's client from cleaning up the request.
type stuckBody struct{ fail, release chan struct{} }

func (b stuckBody) Read([]byte) (int, error) { <-b.fail; return 0, io.ErrUnexpectedEOF }
func (b stuckBody) Close() error             { <-b.release; return nil }

// Responses that arrive just after their requests have failed don't use up the tunnel's window.
func TestLateResponsesLeaveRoomInTheWindow(t *testing.T) {
	t.Parallel()
	for _, hangsUp := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			respond, data := make(chan struct{}), make([]byte, endpoint.TunnelWindow)
			p := proxyTo(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					<-respond
				}
				_, _ = w.Write(data)
			})
			for range maxStreams + 1 {
				body := stuckBody{make(chan struct{}), make(chan struct{})}
				ctx, hangUp := context.WithCancel(t.Context())
				go func() {
					if resp, err := p.Do(auth.Anonymous, "a", httptest.NewRequestWithContext(ctx, http.MethodPost, "/api/v1", body)); err == nil {
						_ = resp.Body.Close()
					}
				}()
				if synctest.Wait(); hangsUp {
					hangUp()
					synctest.Wait()
				}
				close(body.fail)
				synctest.Wait()
				respond <- struct{}{}
				synctest.Wait()
				close(body.release)
				hangUp()
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			resp, err := p.Do(auth.Anonymous, "a", httptest.NewRequestWithContext(ctx, http.MethodGet, "/version", nil))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err != nil {
				t.Errorf("read the next response (hung up: %v): %v", hangsUp, err)
			}
		})
	}
}

// A request that has been answered frees its stream, even if its client still withholds the body.
func TestWithheldBodiesLeaveRoomInTheTunnel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := proxyTo(t, func(http.ResponseWriter, *http.Request) {})
		withheld, client := io.Pipe()
		defer client.Close()
		for n := range maxStreams + 1 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/agents/a/health", withheld)
			err := p.Handle(httptest.NewRecorder(), r, auth.Principal{Name: "greedy"})
			if cancel(); err != nil {
				t.Fatalf("request %d: %v", n, err)
			}
		}
	})
}

// If a client hangs up after its response was announced, the master waits for the response, but not forever.
func TestAnnouncedResponseIsAwaited(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{maxAnnounced / 2, 2 * maxAnnounced} {
		synctest.Test(t, func(t *testing.T) {
			ctx, hangUp := context.WithCancel(t.Context())
			p := proxyTo(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusOK) // only the announcement is sent at once
				synctest.Wait()
				hangUp()
				time.Sleep(delay)
			})
			resp, err := p.Do(auth.Anonymous, "a", httptest.NewRequestWithContext(ctx, http.MethodGet, "/version", nil))
			if err == nil {
				_ = resp.Body.Close()
			}
			if (err == nil) != (delay < maxAnnounced) {
				t.Errorf("a response after %v: got the error %v", delay, err)
			}
			time.Sleep(delay)
		})
	}
}

// earlyHeader fails a test if its header is used before the announcement. Go reads that map on another goroutine, even after the client has hung up.
type earlyHeader struct {
	*httptest.ResponseRecorder

	t *testing.T
}

func (w earlyHeader) Header() http.Header {
	if w.Code != http.StatusProcessing {
		w.t.Error("the announcement shares the handler's header")
	}
	return w.ResponseRecorder.Header()
}

func TestAnnouncementHasNoHeader(t *testing.T) {
	t.Parallel()
	w, r := earlyHeader{httptest.NewRecorder(), t}, httptest.NewRequest(http.MethodGet, "/version", nil)
	r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString([]byte("{}")))
	withCaller(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Allow", "GET") }), nil, nil).ServeHTTP(w, r)
	if got := w.Header().Get("Allow"); got != "GET" {
		t.Errorf("the response has Allow %q, want GET", got)
	}
}
