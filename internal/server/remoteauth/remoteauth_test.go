package remoteauth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

var errUnavailable = errors.New("unavailable")

// newChecker returns a Checker that remembers everybody.
func newChecker(masters *leader.Client) *Checker {
	return New(Config{Masters: masters, Remember: func(Identity) bool { return true }, Unavailable: errUnavailable})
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

// checkerThatKnewAlice returns a Checker that accepted the credentials "old" as alice's half an hour ago.
// Its masters are reached through pipes, so that timeouts follow synctest's clock.
func checkerThatKnewAlice(t *testing.T, handlers ...http.HandlerFunc) *Checker {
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
	s := newChecker(masters)
	earlier := time.Now().Add(-outageTime / 2)
	s.identities.Add(sha256.Sum256([]byte("old")), Identity{Principal: "alice", asked: earlier, confirmed: earlier})
	return s
}

// Previously accepted credentials are reused only if no master answers at all.
func TestWhatCountsAsAnOutage(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	for name, c := range map[string]struct {
		master http.HandlerFunc
		want   string
	}{
		"frozen":            {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, "alice"},
		"gone behind proxy": {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }, "alice"},
		"too many requests": {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) }, ""},
		"slow to reject": {func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" && asked.Add(1) == 1 {
				<-r.Context().Done()
			}
			_, _ = io.WriteString(w, `{"required": true, "problem": "wrong"}`)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := checkerThatKnewAlice(t, c.master)
				if who, err := s.Identify(t.Context(), "192.0.2.1:1", "old"); who.Principal != c.want || (err == nil) != (c.want != "") {
					t.Errorf("got %q, %v; want %q", who.Principal, err, c.want)
				}
			})
		})
	}
}

// A tenant can spell its credentials in any number of ways. That must not lock others out during the next outage.
func TestTenantCantEvictOthers(t *testing.T) {
	t.Parallel()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		_, _ = io.WriteString(w, `{"principal": "`+name+`"}`)
	}))
	defer master.Close()
	masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
	if err != nil {
		t.Fatal(err)
	}
	s := newChecker(masters)
	signIn := func(name string, ways int) {
		for n := range ways {
			if who, err := s.Identify(t.Context(), "192.0.2.1:1", name+" "+strconv.Itoa(n)); who.Principal != name {
				t.Fatalf("%s %d: got %q, %v", name, n, who.Principal, err)
			}
		}
	}
	signIn("alice", 3)
	signIn("mallory", maxIdentities)
	signIn("bob", 3)
	master.Close()
	signIn("alice", 3)
	signIn("bob", 3)
}

// While the master makes a guesser wait, the cache must not confirm a right guess either.
func TestCacheDoesNotConfirmGuesses(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answer := `{"required": true, "problem": "too many wrong secrets"}`
		if asked.Add(1) == 1 {
			answer = `{"principal": "alice"}`
		}
		_, _ = io.WriteString(w, answer)
	}))
	defer master.Close()
	masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
	if err != nil {
		t.Fatal(err)
	}
	s := newChecker(masters)
	for n, step := range []struct{ secret, want string }{{"right", "alice"}, {"right", "alice"}, {"wrong", ""}, {"right", ""}} {
		r := &http.Request{RemoteAddr: "192.0.2.1:1", Header: http.Header{}}
		r.SetBasicAuth("alice", step.secret)
		if who, err := s.Authenticate(r); who.Principal != step.want {
			t.Errorf("request %d: got %q, %v; want %q", n, who.Principal, err, step.want)
		}
	}
}

// After a wrong guess, the cache is skipped for a minute. A request that is still in line when that ends must not get an old answer.
func TestRemovedUserWaitsInLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newChecker(unreachableMasters(t))
		const remote, right, wrong = "192.0.2.1:1", "Basic YWxpY2U6cmlnaHQ=", "Basic YWxpY2U6d3Jvbmc="
		_, _ = s.remember(right, Identity{Principal: "alice", confirmed: time.Now()})
		s.recall(wrong)
		time.Sleep(time.Minute - time.Second)
		s.Gate = admit.New(admit.Config{Memory: 1 << 20}) // one request at a time
		ahead, _ := s.Gate.Admit(t.Context(), admit.Strangers, "192.0.2.1", 0)
		time.AfterFunc(admit.MaxWait/2, ahead.Done)
		if who, err := s.Identify(t.Context(), remote, right); !errors.Is(err, errUnavailable) {
			t.Errorf("got %q, %v; want a check by the master", who.Principal, err)
		}
	})
}

// With status 401, clients would give up, and people would look for a mistake in their credentials.
func TestAuthenticatorThatIsDown(t *testing.T) {
	t.Parallel()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"required": true, "problem": "a plugin doesn't answer", "unavailable": true}`)
	}))
	defer master.Close()
	masters, err := leader.New(leader.Config{Masters: []string{master.URL}})
	if err != nil {
		t.Fatal(err)
	}
	s := newChecker(masters)
	earlier := time.Now().Add(-identityTime)
	s.identities.Add(sha256.Sum256([]byte("old")), Identity{Principal: "alice", asked: earlier, confirmed: earlier})
	for _, credentials := range []string{"new", "old", "old"} {
		_, err := s.Identify(t.Context(), "192.0.2.1:1", credentials)
		if refused, _ := errors.AsType[rest.Error](err); refused.Status != http.StatusServiceUnavailable {
			t.Errorf("%s credentials: got %d, %v", credentials, refused.Status, err)
		}
	}
}

// A burst of checks would make the master seem down, and removed users would keep their access.
func TestRechecksTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var dialed atomic.Int64
		down := make(chan struct{})
		masters, err := leader.New(leader.Config{Masters: []string{"master:5050"}, Dial: func(context.Context, string, string) (net.Conn, error) {
			dialed.Add(1)
			<-down
			return nil, net.ErrClosed
		}})
		if err != nil {
			t.Fatal(err)
		}
		s := newChecker(masters)
		var requests sync.WaitGroup
		send := func(principal, credentials string) {
			earlier := time.Now().Add(-identityTime)
			s.identities.Add(sha256.Sum256([]byte(credentials)), Identity{Principal: principal, asked: earlier, confirmed: earlier})
			requests.Go(func() {
				if who, err := s.Identify(t.Context(), "192.0.2.1:1", credentials); who.Principal != principal {
					t.Errorf("during an outage, %s is %q: %v", principal, who.Principal, err)
				}
			})
		}
		for n := range 100 {
			send("mallory", fmt.Sprint("token", n))
		}
		send("alice", "secret")
		if synctest.Wait(); dialed.Load() != 2 {
			t.Errorf("two principals have %d checks at once", dialed.Load())
		}
		close(down)
		if requests.Wait(); dialed.Load() != 4 { // each check is followed by a request without credentials
			t.Errorf("two principals need %d connections to notice an outage", dialed.Load())
		}
	})
}

// The master that the scheduler asked last can freeze, or lose its network. The others still know who was removed.
func TestOneSilentMasterIsNoOutage(t *testing.T) {
	t.Parallel()
	silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	other := func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"required": true, "problem": "wrong"}`)
	}
	synctest.Test(t, func(t *testing.T) {
		s := checkerThatKnewAlice(t, silent, other)
		if who, err := s.Identify(t.Context(), "192.0.2.1:1", "old"); err == nil || who.Problem != "wrong" {
			t.Errorf("got %q, %v; want the other master's answer", who.Principal, err)
		}
	})
}

// Somebody from the same identity provider, but without any rights, must not push out the credentials that others need during an outage.
func TestOnlyChosenCallersAreRemembered(t *testing.T) {
	t.Parallel()
	s := New(Config{Remember: func(who Identity) bool { return who.Principal == "alice" }})
	for principal, want := range map[string]bool{"alice": true, "mallory": false} {
		if who, err := s.remember(principal, Identity{Principal: principal, confirmed: time.Now()}); who.Principal != principal {
			t.Errorf("%s is %q: %v", principal, who.Principal, err)
		}
		if got := s.recall(principal).valid(); got != want {
			t.Errorf("%s is remembered: %v", principal, got)
		}
	}
}
