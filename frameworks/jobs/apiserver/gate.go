package apiserver

import (
	"context"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// admins is the gate's principal for requests that belong to no team. Otherwise, it's the team's name, which can't have parentheses.
	admins = "(admins)"
	// renderMemory is the most that a handler keeps in the middle of a response, such as a decoded definition of an app.
	renderMemory = 1 << 20
	// writeTime is how long a client may take to read one piece of a response.
	writeTime = time.Minute
)

// NewGate returns the gate for a scheduler that can have so many open requests.
//
// Changes get few seats, because checking jobs keeps a CPU busy. Reads get at least four, because they keep theirs while the leader answers.
// Strangers keep theirs while the master checks their credentials.
func NewGate(open int) *admit.Gate {
	c := admit.Defaults()
	c.Seats[admit.Changes], c.Seats[admit.Reads], c.Seats[admit.Strangers] = 8, max(4, runtime.GOMAXPROCS(0)/2), 16
	c.Open = open
	return admit.New(c)
}

func isRead(r *http.Request) bool { return classOf(r) == admit.Reads }

// isStream reports whether the response to a request has no end.
func isStream(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.Path == "/v2/events" }

// isWatch reports whether a request is for endpoints. It may wait for them to change.
func isWatch(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasPrefix(r.URL.EscapedPath(), api.EndpointsPath)
}

func classOf(r *http.Request) admit.Class {
	switch {
	case isStream(r), isWatch(r), isUpload(r), isExport(r):
		return admit.Streams
	case r.Method == http.MethodGet:
		return admit.Reads
	}
	return admit.Changes
}

// admitted serves a request once it has passed the gate.
func (s *Server) admitted(principal string, next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		return s.pass(w, r, classOf(r), principal, next)
	}
}

// forStrangers is like admitted, for clients that haven't signed in.
func (s *Server) forStrangers(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		return s.pass(w, r, admit.Strangers, server.Address(r.RemoteAddr), next)
	}
}

func (s *Server) pass(w http.ResponseWriter, r *http.Request, class admit.Class, principal string, next handler) error {
	cost, pieces := rest.Cost(r), pieceRunner{Kept: renderMemory, Stall: writeTime}
	if class == admit.Strangers { // their bodies aren't read
		cost, pieces.Kept = 0, 0
	} else if isWatch(r) {
		pieces.Kept = 0
	}
	ticket, err := s.Gate.Admit(r.Context(), class, principal, cost)
	if err != nil {
		return err
	}
	if class == admit.Streams {
		ticket.Pause()
	}
	return pieces.Run(w, r, ticket, next)
}

// holdReplaced charges a request for what the team stores until ctx ends. A long read or plan keeps the data that this replaces in memory.
func (t *Team) holdReplaced(ctx context.Context) {
	for before := t.Added(); backoff.Sleep(ctx, 250*time.Millisecond) == nil; {
		now := t.Added()
		_ = admit.From(ctx).Hold(now - before) // a refusal ends ctx
		before = now
	}
}
