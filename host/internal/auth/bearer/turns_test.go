package bearer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// connFrom is a connection that only knows its client's address.
type connFrom struct {
	net.Conn

	from net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.from }

// workInContext is a provider that calls the function in a request's context, and has no token.
type workInContext struct{}

func (key workInContext) RoundTrip(r *http.Request) (*http.Response, error) {
	if work, ok := r.Context().Value(key).(func()); ok {
		work()
	}
	return nil, errors.New("no token")
}

func TestKnownTokensDontWaitForManySources(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const flood = 250
		turns, began, step := &Turns{}, make(chan string, flood+1), make(chan struct{})
		defer close(step)
		check := func(from sender) {
			_ = turns.inTurn(t.Context(), from, func() error { began <- from.principal; <-step; return nil })
		}
		for n := range flood {
			go check(sender{remote: fmt.Sprintf("192.0.2.%d:1", n)})
		}
		synctest.Wait()
		go check(sender{remote: "198.51.100.1:1", principal: "shop"})
		synctest.Wait()
		ahead := 0
		for ; <-began != "shop"; ahead++ {
			step <- struct{}{}
			synctest.Wait()
		}
		if ahead > runtime.GOMAXPROCS(0) {
			t.Errorf("%d of the flood went first", ahead)
		}
	})
}

// The users of the daemon's own machine share an address, but each is a source. Two loopback addresses stand for them here.
func TestFloodOfAnotherSourceOnTheMachine(t *testing.T) {
	t.Parallel()
	type signIn func(ctx context.Context, remote string, work func())
	for name, start := range map[string]func() signIn{
		"tokens": func() signIn {
			turns := &Turns{}
			return func(ctx context.Context, remote string, work func()) {
				_ = turns.inTurn(ctx, sender{remote: remote}, func() error { work(); return nil })
			}
		},
		"codes": func() signIn {
			p := &Provider{exchanging: &http.Client{Transport: workInContext{}}}
			p.Keys = &Keys{log: quiet, read: func(context.Context) (*jose.JSONWebKeySet, error) {
				return &jose.JSONWebKeySet{Keys: make([]jose.JSONWebKey, 1)}, nil
			}}
			p.endpoint.Store(&oauth2.Endpoint{TokenURL: "https://example.com", AuthStyle: oauth2.AuthStyleInHeader})
			return func(ctx context.Context, remote string, work func()) {
				_, _ = p.Exchange(context.WithValue(ctx, workInContext{}, work), remote, Attempt{}, "", "code")
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			const flood = 500
			send, began, step := start(), make(chan string, flood+1), make(chan struct{})
			defer close(step)
			from := func(host string) {
				address := &net.TCPAddr{IP: net.ParseIP(host), Port: 1}
				send(strangers.ConnContext(t.Context(), connFrom{from: address}), address.String(), func() { began <- host; <-step })
			}
			for range flood {
				go from("127.0.0.2")
			}
			synctest.Wait()
			go from("127.0.0.3")
			synctest.Wait()
			ahead := 0
			for ; <-began != "127.0.0.3"; ahead++ {
				step <- struct{}{}
				synctest.Wait()
			}
			if ahead > max(maxPerSource, runtime.GOMAXPROCS(0)) {
				t.Errorf("%s: %d of the flood went first", name, ahead)
			}
		})
	}
}
