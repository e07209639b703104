package apiserver

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The master can be slow to reject credentials, for example if it asks a directory.
func TestUserGoesAheadOfAStrangersFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const checkTime = 500 * time.Millisecond
		masters := pipedMasters(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "right" {
				_, _ = io.WriteString(w, `{"principal": "alice"}`)
				return
			}
			time.Sleep(checkTime)
			_, _ = io.WriteString(w, `{"required": true, "problem": "wrong"}`)
		})
		s := &Server{Masters: masters, Gate: NewGate(0)}
		s.SetRoster(&Roster{Admins: []string{"alice"}})
		s.Handler()
		var flooding sync.WaitGroup
		defer flooding.Wait()
		for n := range 100 {
			flooding.Go(func() { _, _ = s.signIn.Identify(t.Context(), fmt.Sprint("192.0.2.1:", n), fmt.Sprint("wrong", n)) })
		}
		synctest.Wait()
		stats, began := s.Gate.Stats(), time.Now()
		if stats.Taken[admit.Strangers] != stats.Seats[admit.Strangers] {
			t.Errorf("the master checks %d credentials at once", stats.Taken[admit.Strangers])
		}
		if who, err := s.signIn.Identify(t.Context(), "192.0.2.2:1", "right"); who.Principal != "alice" || time.Since(began) > checkTime {
			t.Errorf("after %s, the user is %q: %v", time.Since(began), who.Principal, err)
		}
	})
}

// The master is slow to refuse a header that is too long, so such credentials would tie up the slots that other clients need.
func TestLongCredentialsDontReachTheMaster(t *testing.T) {
	t.Parallel()
	master := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"principal": "alice"}`)
	}))
	master.Config.MaxHeaderBytes = 16 << 10 // as on a real master
	master.Start()
	defer master.Close()
	masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
	if err != nil {
		t.Fatal(err)
	}
	h := (&Server{Masters: masters}).Handler()
	for length, want := range map[int]int{
		remoteauth.MaxCredentials:     http.StatusForbidden, // the master has accepted them, but there is no team
		remoteauth.MaxCredentials + 1: http.StatusRequestHeaderFieldsTooLarge,
		20 << 10:                      http.StatusRequestHeaderFieldsTooLarge,
	} {
		r, w := httptest.NewRequest(http.MethodGet, "/v1/jobs", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", strings.Repeat("x", length))
		if h.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%d bytes: got %d %q, want %d", length, w.Code, w.Body, want)
		}
	}
}

func TestQueriesHaveFewParameters(t *testing.T) {
	t.Parallel()
	h := (&Server{Masters: unreachableMasters(t)}).Handler()
	for parameters, refused := range map[int]bool{server.MaxParams: false, server.MaxParams + 1: true} {
		r, w := httptest.NewRequest(http.MethodGet, "//health?a"+strings.Repeat("&a", parameters-1), nil), httptest.NewRecorder() // gets a redirect
		if h.ServeHTTP(w, r); (w.Code == http.StatusBadRequest) != refused {
			t.Errorf("%d parameters: got %d %q", parameters, w.Code, w.Body)
		}
	}
}

// unreachableMasters returns a client that can't connect to its master.
func unreachableMasters(t *testing.T) *leader.Client {
	t.Helper()
	masters, err := leader.New(leader.Config{Masters: []string{"master:5050"}, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, net.ErrClosed
	}})
	if err != nil {
		t.Fatal(err)
	}
	return masters
}

// pipedMasters returns a client that reaches its masters through pipes, so that timeouts follow synctest's clock.
func pipedMasters(t *testing.T, handlers ...http.HandlerFunc) *leader.Client {
	t.Helper()
	listeners := map[string]*bufconn.Listener{}
	config := leader.Config{Dial: func(_ context.Context, _, address string) (net.Conn, error) { return listeners[address].Dial() }}
	for n, h := range handlers {
		address, master := fmt.Sprintf("master%d:5050", n), &httptest.Server{Config: &http.Server{Handler: h}}
		listeners[address], config.Masters = bufconn.Listen(1<<16), append(config.Masters, address)
		master.Listener = listeners[address]
		master.Start()
		t.Cleanup(master.Close)
	}
	masters, err := leader.New(config)
	if err != nil {
		t.Fatal(err)
	}
	return masters
}
