package remoteauth

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// LoginsPath is the leader's endpoint for the revision of the shared logins. It's a long poll: the leader waits up
	// to LoginsWait for the revision to differ from the "known" parameter.
	LoginsPath = "/auth/logins"
	// LoginsWait is how long the master waits for the logins to change.
	LoginsWait = 20 * time.Second
	// LeaderParameter is a query parameter of SessionPath. It asks for the leader's answer, because a follower may have
	// missed a change to the shared logins. It has no effect unless logins are shared.
	LeaderParameter = "leader"

	leaderSessionPath = SessionPath + "?" + LeaderParameter
)

// loginsWatch tracks the revision of the masters' shared logins, so that identities cached under an older revision can be ignored.
// Otherwise, a removed user who sent no requests would stay in the cache, and would be accepted the next time the masters were down.
type loginsWatch struct {
	masters *leader.Client

	mu       sync.Mutex
	revision string
	// until is when the last cached identity expires. The watch stops at that time, so that an idle agent doesn't hold
	// a request open. The field is zero while no watch is running.
	until time.Time
}

// covers reports whether a cached identity is current, meaning that the shared logins haven't changed since it was checked.
func (w *loginsWatch) covers(who Identity) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return who.Logins == "" || who.Logins == w.revision
}

// follow starts the watch if necessary, and keeps it running for as long as the given identity can stay cached.
func (w *loginsWatch) follow(who Identity) {
	if who.Logins == "" {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.until.IsZero() {
		w.revision = who.Logins
		go w.run(who.Logins)
	}
	w.until = time.Now().Add(outageTime)
}

func (w *loginsWatch) run(known string) {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: time.Second}
	for w.publish(known) {
		next, err := w.await(known)
		if err != nil {
			time.Sleep(pause.Next())
			continue
		}
		known = next
		pause.Reset()
	}
}

// publish stores the latest revision, and reports whether the watch is still needed.
func (w *loginsWatch) publish(revision string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.revision = revision
	if time.Now().After(w.until) {
		w.until = time.Time{}
	}
	return !w.until.IsZero()
}

func (w *loginsWatch) await(known string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*LoginsWait)
	defer cancel()
	answer, err := w.masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: LoginsPath + "?known=" + url.QueryEscape(known)})
	if err != nil {
		return "", err
	}
	revision, err := leader.Read(answer)
	return string(revision), err
}
