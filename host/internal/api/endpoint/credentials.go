package endpoint

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// SessionChallenge is the challenge for the scripts of a page. With that of basic authentication, the browser would open its own
// dialog.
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

// watchAfter is how long a request is open before its credentials are watched. Most have ended by then.
const watchAfter = 100 * time.Millisecond

// whileValid returns a context that ends with the principal's credentials. Call stop when the handler has returned.
func whileValid(ctx context.Context, who auth.Principal) (_ context.Context, stop func()) {
	if who.Expires.IsZero() && who.Revoked == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	watch := time.AfterFunc(watchAfter, func() {
		if outlives(ctx, who) {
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

// outlives waits, and reports whether the principal's credentials have ended before ctx.
func outlives(ctx context.Context, who auth.Principal) bool {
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
			if who.Revoked != nil && who.Revoked(ctx) {
				return true
			}
		}
	}
}
