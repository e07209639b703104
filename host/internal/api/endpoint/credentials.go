package endpoint

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// SessionChallenge is the WWW-Authenticate challenge for requests from a page's scripts. A Basic challenge would make
// the browser open its own login dialog.
const SessionChallenge = "Session"

var bearerChallenge = regexp.MustCompile(`Bearer realm="[^"]*"`)

// Unauthorized converts an Authenticator's error to a response.
func Unauthorized(r *http.Request, challenge string, err error) *Error {
	if wait, ok := errors.AsType[*auth.TooManyGuessesError](err); ok {
		e := Errorf(http.StatusTooManyRequests, "%s", wait)
		e.Header = http.Header{"Retry-After": {strconv.Itoa(int(wait.Wait.Seconds()) + 1)}}
		return e
	}
	if errors.Is(err, auth.ErrCantAuthenticate) {
		return Unavailable(auth.RetryAfter, "%s", err)
	}
	if _, ok := auth.Bearer(r); ok {
		challenge = bearerChallenge.ReplaceAllString(challenge, `$0, error="invalid_token"`)
	}
	if challenge == "" || r.Header.Get("X-Requested-With") == "mezzo" || r.Header.Get("Sec-Fetch-Dest") == "empty" {
		challenge = SessionChallenge
	}
	e := Errorf(http.StatusUnauthorized, "%s", err)
	e.Header = http.Header{"Www-Authenticate": {challenge}}
	return e
}

// watchAfter is how long a request must be open before whileValid starts to watch its credentials. Most requests end sooner.
const watchAfter = 100 * time.Millisecond

type rightKey struct{}

// lostRight holds the EndWhen callback, which reports whether the caller has lost permission for an open request.
type lostRight = atomic.Pointer[func(context.Context) bool]

// EndWhen ends a long-lived request, such as a shell, once the callback returns true. The callback runs each time the
// request's credentials are checked again.
func EndWhen(r *http.Request, lost func(context.Context) bool) {
	if right, ok := r.Context().Value(rightKey{}).(*lostRight); ok {
		right.Store(&lost)
	}
}

// whileValid returns a context that is canceled when the principal's credentials become invalid, or when the EndWhen
// function returns true. Call stop after the handler returns.
func whileValid(ctx context.Context, who auth.Principal) (_ context.Context, stop func()) {
	right := &lostRight{}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, rightKey{}, right))
	watch := time.AfterFunc(watchAfter, func() {
		if outlives(ctx, who, right) {
			cancel()
		}
	})
	return ctx, func() {
		watch.Stop()
		cancel()
	}
}

// recheck is how often the credentials of an open request are checked again.
const recheck = 10 * time.Second

// outlives blocks until the request ends, or the principal loses its credentials or permission. It returns false if the request ended.
func outlives(ctx context.Context, who auth.Principal, right *lostRight) bool {
	var expired <-chan time.Time
	if !who.Expires.IsZero() {
		expired = time.After(time.Until(who.Expires))
	}
	for {
		select {
		case <-ctx.Done():
			return false
		case <-expired:
			return true
		case <-who.Ended:
			return true
		case <-time.After(recheck):
			if lost := right.Load(); who.Revoked != nil && who.Revoked(ctx) || lost != nil && (*lost)(ctx) {
				return true
			}
		}
	}
}
