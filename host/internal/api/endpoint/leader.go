package endpoint

import (
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Leader describes which master is the leader.
type Leader struct {
	// Self is true if this master is the leader.
	Self bool
	// Ready is true if this master is the leader and has read the registry.
	Ready bool
	// Address is the leader's host:port for HTTP. It is empty if the leader isn't known.
	Address string
}

// Leadership reports which master is the leader. It must be safe for concurrent use.
type Leadership interface {
	Leader() Leader
}

// retryElection is how long clients should wait before they try again if there is no leader.
const retryElection = 2 * time.Second

// NotLeading returns the error of a request that reached the leader, but that the leader can't answer any more.
func NotLeading() *Error { return Unavailable(retryElection, "This master is no longer the leader") }

// LeaderOnly returns a handler that calls next only on the leader. Other masters redirect the client to the leader, or
// answer 503 if there is none.
func LeaderOnly(l Leadership, next Handler) Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		leader := l.Leader()
		switch {
		case leader.Self && leader.Ready:
			return next(w, r, who)
		case leader.Self:
			return Unavailable(retryElection, "Master has not finished recovery")
		case leader.Address == "":
			return Unavailable(retryElection, "No leader elected")
		}
		// As in Mesos, there is no scheme, so the client keeps its own.
		w.Header().Set("Location", "//"+leader.Address+r.URL.RequestURI())
		Empty(w, http.StatusTemporaryRedirect)
		return nil
	}
}

// Redirect returns a handler that redirects clients to the leader's root path, or answers 503 if there is no leader.
func Redirect(l Leadership) Handler {
	return func(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
		leader := l.Leader()
		if leader.Address == "" {
			return Unavailable(retryElection, "No leader elected")
		}
		w.Header().Set("Location", "//"+leader.Address)
		Empty(w, http.StatusTemporaryRedirect)
		return nil
	}
}
