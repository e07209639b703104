package endpoint

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestLargeCallsDontWaitForever(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, body := NewCalls(), []byte("{}"+strings.Repeat(" ", longBody))
		decode := func(ctx context.Context) error {
			_, err := calls.Decode(ctx, auth.Principal{Name: "a"}, JSON, body, &scheduler.Call{})
			return err
		}
		end, _ := calls.turn(t.Context(), auth.Principal{Name: "b"}, body)
		if e, ok := errors.AsType[*Error](decode(t.Context())); !ok || e.Status != http.StatusServiceUnavailable {
			t.Errorf("got %v, want status 503", e)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := decode(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("after the client has left: %v", err)
		}
		end()
		if err := decode(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// However many large calls a principal has waiting, another one waits for only one of them.
func TestPrincipalsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, body, served := NewCalls(), make([]byte, longBody), make(chan string)
		for _, name := range []string{"a", "a", "a", "b"} {
			go func() {
				end, _ := calls.turn(t.Context(), auth.Principal{Name: name}, body)
				served <- name
				end()
			}()
			synctest.Wait()
		}
		if got := []string{<-served, <-served, <-served, <-served}; !slices.Equal(got, []string{"a", "b", "a", "a"}) {
			t.Errorf("the order was %v", got)
		}
	})
}

// Even short calls wait behind their own principal's calls, but not behind other principals'.
func TestShortCallsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := NewCalls()
		decode := func(name string) error {
			_, err := calls.Decode(t.Context(), auth.Principal{Name: name}, JSON, []byte("{}"), &scheduler.Call{})
			return err
		}
		leave, _ := calls.starts.Admit(t.Context(), auth.Principal{Name: "busy"})
		if e, ok := errors.AsType[*Error](decode("busy")); !ok || e.Status != http.StatusServiceUnavailable {
			t.Errorf("got %v, want status 503", e)
		}
		other := decode("other")
		leave()
		if err := errors.Join(other, decode("busy"), decode("busy")); err != nil {
			t.Error(err)
		}
	})
}

// Requests without a body wait for their principal's turn, too. So do those that are refused because too many are open.
func TestRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mux := NewMux(auth.NoAuthentication{})
		mux.LimitOpen(1, nil)
		mux.Handle(Route{
			Path: "/a", Realm: "realm",
			Also:    func(r *http.Request) (auth.Principal, error) { return auth.Principal{Name: r.URL.RawQuery}, nil },
			Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error { return nil },
		})
		answers := make(chan int, 4)
		leave, _ := mux.starts.Take(t.Context(), auth.Principal{Name: "busy"}, 1)
		_, _ = mux.starts.Take(t.Context(), auth.Anonymous, 1)
		for _, name := range []string{"busy", "busy", "other", ""} {
			go func() {
				w := httptest.NewRecorder()
				mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/a?"+name, nil))
				answers <- w.Code
			}()
			synctest.Wait()
		}
		if len(answers) != 2 {
			t.Errorf("%d requests were answered, want only the 2 of other callers", len(answers))
		}
		leave()
		count := map[int]int{}
		for range cap(answers) {
			count[<-answers]++
		}
		if count[http.StatusOK] != 3 || count[http.StatusTooManyRequests] != 1 {
			t.Errorf("got the statuses %v, want 200 three times and 429 once", count)
		}
	})
}

// A call needs a second turn only if its body arrives after its header.
func TestLateBodiesTakeAnotherTurn(t *testing.T) {
	t.Parallel()
	for delay, want := range map[time.Duration]int{0: http.StatusOK, time.Millisecond: http.StatusServiceUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			mux, calls, who := NewMux(auth.NoAuthentication{}), NewCalls(), auth.Principal{Name: "a"}
			mux.Handle(Route{
				Path: "/a", Realm: "realm",
				Also: func(*http.Request) (auth.Principal, error) { return who, nil },
				Handler: func(_ http.ResponseWriter, r *http.Request, who auth.Principal) error {
					_, err := calls.Read(r, who, &scheduler.Call{})
					return err
				},
			})
			_, _ = calls.starts.Admit(t.Context(), who) // so a second turn never comes
			body, client := io.Pipe()
			time.AfterFunc(delay, func() { _, _ = io.WriteString(client, "{}"); _ = client.Close() })
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/a", body)
			r.Header.Set("Content-Type", "application/json")
			if mux.ServeHTTP(w, r); w.Code != want {
				t.Errorf("with a body after %v: got status %d, want %d", delay, w.Code, want)
			}
		})
	}
}
