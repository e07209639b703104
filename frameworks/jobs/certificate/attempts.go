package certificate

import (
	"errors"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Let's Encrypt allows a host five failures an hour. To stay within that limit, the backoff quadruples with each attempt.
const (
	firstPause   = 30 * time.Second
	longestPause = 6 * time.Hour
	// shortPause replaces longestPause as the backoff cap if the server was unreachable, or if the job changed after the last attempt.
	shortPause = 15 * time.Minute
)

// attempts counts a host's unsuccessful orders. An order is counted before it begins, so that the backoff survives a failover.
type attempts struct {
	Count int       `json:"count"`
	Last  time.Time `json:"last"`
	// Settings identifies the ACME settings that the attempts were made with.
	Settings string `json:"settings"`
	// Problem is why the last finished attempt failed. Refused is true if the server was reached and rejected the order.
	Problem string `json:"problem,omitempty"`
	Refused bool   `json:"refused,omitempty"`
	// RetryAfter is when a rate-limiting server allows the next attempt.
	RetryAfter time.Time `json:"retry_after,omitzero"`
}

// next returns the earliest time for another attempt. The changed parameter is when the route's job last changed.
func (a attempts) next(changed time.Time) time.Time {
	if a.Count == 0 {
		return time.Time{}
	}
	pause := min(firstPause<<(2*min(a.Count-1, 8)), longestPause)
	if !a.Refused || changed.After(a.Last) {
		pause = min(pause, shortPause)
	}
	if next := a.Last.Add(pause); next.After(a.RetryAfter) {
		return next
	}
	return a.RetryAfter
}

func (a *attempts) fail(err error, now time.Time) {
	a.Last, a.Problem = now, job.Shorten(err.Error())
	a.Refused = errors.As(err, new(*acme.AuthorizationError)) || errors.As(err, new(*acme.OrderError))
	if problem, ok := errors.AsType[*acme.Error](err); ok {
		a.Refused = problem.StatusCode/100 == 4
		if wait, limited := acme.RateLimit(problem); limited {
			a.RetryAfter = now.Add(min(wait, retention))
		}
	}
}
