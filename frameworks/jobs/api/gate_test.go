package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The master can be slow to reject credentials, for example if it asks a directory.
func TestStrangersDontLockOutUsers(t *testing.T) {
	t.Parallel()
	for _, addresses := range []string{"192.0.2.1:%d", "[2001:db8::%d]:1", "127.0.0.%d:1"} {
		flood, end := context.WithCancel(t.Context())
		var held atomic.Int64
		asked := make(chan struct{}, 100)
		master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "right" {
				_, _ = io.WriteString(w, `{"principal": "alice"}`)
				return
			}
			defer held.Add(-1)
			if asked <- struct{}{}; held.Add(1) == maxStrangers && flood.Err() == nil {
				t.Errorf("strangers from %s have all slots", addresses)
				end()
			}
			select {
			case <-flood.Done():
			case <-r.Context().Done():
			}
		}))
		masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
		if err != nil {
			t.Fatal(err)
		}
		s := &Server{Masters: masters}
		s.Handler()
		signIn := func(ctx context.Context, from, credentials string) (identity, error) {
			return s.authenticate((&http.Request{RemoteAddr: from, Header: http.Header{"Authorization": {credentials}}}).WithContext(ctx))
		}
		var flooding sync.WaitGroup
		for n := range cap(asked) {
			flooding.Go(func() { _, _ = signIn(flood, fmt.Sprintf(addresses, n+1), fmt.Sprint("wrong", n)) })
		}
		<-asked
		if who, err := signIn(t.Context(), "192.0.2.2:1", "right"); who.Principal != "alice" {
			t.Errorf("a user can't sign in: %v", err)
		}
		end()
		flooding.Wait()
		master.Close()
	}
}

// A forged token can make the master wait for a slow identity provider. With a few addresses, such checks could keep all slots.
func TestSlowChecksGiveUpTheirSlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, began := &gate{}, time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for n := range maxStrangers + 1 {
			if _, err := g.enter(ctx, fmt.Sprintf("192.0.2.%d:1", n)); err != nil {
				t.Fatal(err)
			}
		}
		if waited := time.Since(began); waited != checkTurn {
			t.Errorf("the last check waited %s, want %s", waited, checkTurn)
		}
	})
}

// connFrom is a connection that only knows its client's address.
type connFrom struct {
	net.Conn

	from net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.from }

// If the scheduler listens on loopback, all clients are on one machine.
func TestSourcesOfOneMachineTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const flood = 100
		g, checking, answer := &gate{}, make(chan string, flood+1), make(chan struct{})
		signIn := func(host string) {
			from := &net.TCPAddr{IP: net.ParseIP(host), Port: 1}
			leave, err := g.enter(strangers.ConnContext(t.Context(), connFrom{from: from}), from.String())
			if err != nil {
				t.Error(err)
				return
			}
			defer leave()
			checking <- host
			<-answer
		}
		var clients sync.WaitGroup
		defer clients.Wait()
		for range flood {
			clients.Go(func() { signIn("127.0.0.2") })
		}
		synctest.Wait()
		clients.Go(func() { signIn("127.0.0.3") })
		synctest.Wait()
		if len(checking) != maxPerSource {
			t.Errorf("one machine has %d slots, want %d", len(checking), maxPerSource)
		}
		ahead := 0
		for ; <-checking != "127.0.0.3"; ahead++ {
			answer <- struct{}{}
			synctest.Wait()
		}
		if close(answer); ahead > maxPerSource {
			t.Errorf("a user waited for %d checks of another source, want at most %d", ahead, maxPerSource)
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
		maxCredentials:     http.StatusForbidden, // the master has accepted them, but there is no team
		maxCredentials + 1: http.StatusRequestHeaderFieldsTooLarge,
		20 << 10:           http.StatusRequestHeaderFieldsTooLarge,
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
	for parameters, refused := range map[int]bool{maxParameters: false, maxParameters + 1: true} {
		r, w := httptest.NewRequest(http.MethodGet, "//health?a"+strings.Repeat("&a", parameters-1), nil), httptest.NewRecorder() // gets a redirect
		if h.ServeHTTP(w, r); (w.Code == http.StatusBadRequest) != refused {
			t.Errorf("%d parameters: got %d %q", parameters, w.Code, w.Body)
		}
	}
}
