package api

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// admins is the gate's principal for requests that belong to no team. Otherwise, it's the team's name, which can't have parentheses.
	admins = "(admins)"
	// decodedFactor is about how many times its length a body takes in memory once it's decoded.
	decodedFactor = 4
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

// limited enforces the limits of every daemon, in this API's words.
func limited(next http.Handler) http.Handler {
	limits := server.DefaultLimits()
	limits.Body = math.MaxInt64 // readBody has a lower one
	limits.ManyFields = fmt.Sprintf("a request's header can have %d fields", server.MaxFields)
	limits.ManyParams = fmt.Sprintf("a request's query can have %d parameters", server.MaxParams)
	next = server.Limit(next, limits, http.Error)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(r.Context()) // a copy, because net/http needs its own body to notice that a refused client hasn't sent it
		next.ServeHTTP(w, server.AllowHalfClose(r, func(r *http.Request) bool { return classOf(r) == admit.Reads }))
	})
}

// isStream reports whether the response to a request has no end.
func isStream(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.Path == "/v2/events" }

// isWatch reports whether a request is for endpoints. It may wait for them to change.
func isWatch(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasPrefix(r.URL.EscapedPath(), endpointsPath)
}

func classOf(r *http.Request) admit.Class {
	switch {
	case isStream(r), isWatch(r):
		return admit.Streams
	case r.Method == http.MethodGet:
		return admit.Reads
	}
	return admit.Changes
}

// costOf returns the length of a request's body, or the most that it can have. A long URL is kept in several forms.
func costOf(r *http.Request) int64 {
	body := r.ContentLength
	if body < 0 || body > maxBody {
		body = maxBody
	}
	return body + decodedFactor*int64(len(r.RequestURI))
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
	cost, pieces := costOf(r), server.Pieces{Kept: renderMemory, Stall: writeTime}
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
