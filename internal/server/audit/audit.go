// Package audit writes the audit trail of a master, an agent or a job scheduler: one record for each change and each
// refusal. Every daemon logs its records. Masters and schedulers also keep them in files, which they can search.
//
// The package imports internal/server for principals, and internal/server/admit to account for memory.
package audit

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server"
)

// The size limits, in bytes, for a record's command and for each of its other fields. Clients can send strings of any length.
const (
	maxCommand = 4096
	maxText    = 1024
)

// Entry describes a change or a refusal.
type Entry struct {
	// Principal made the call from Address.
	Principal server.Principal
	Address   string
	// Action is the call, such as KILL.
	Action string
	// Object is the target of the call. Pass any IDs in it through the ID function.
	Object string
	// Command is what the call runs in a container, if anything. It never includes the environment.
	Command string
	// Denied is the reason why the call was denied. It is empty if the call was allowed.
	Denied string
	// Told is set if the response tells the caller that policies denied the call, and why.
	Told bool
	// Revision is the revision of the policies. It is empty without an authorizer.
	Revision string
}

// Auditor logs every change and refusal, without exception, and remembers recent denials. A daemon has only one
// Auditor. It is safe for concurrent use.
type Auditor struct {
	log *slog.Logger
	// trail is nil if the daemon only logs its records.
	trail *trail

	mu      sync.Mutex
	denials []Denial
}

// NewAuditor returns an Auditor that only writes to log.
func NewAuditor(log *slog.Logger) *Auditor { return &Auditor{log: log} }

// Record logs an entry, and adds it to the daemon's files. ctx is the request's context.
func (a *Auditor) Record(ctx context.Context, e Entry) {
	Dismiss(ctx)
	if e.Told && e.Denied != "" {
		a.remember(e)
	}
	r := e.record()
	a.log.LogAttrs(ctx, slog.LevelInfo, "audit", r.attrs()...)
	if a.trail != nil {
		r.Daemon = a.trail.daemon
		a.trail.add(r)
	}
	if report, ok := ctx.Value(reporterKey{}).(Reporter); ok {
		report(ctx, r)
	}
}

// Keep stores another daemon's entry in the files, without logging it a second time. Calling it on a nil Auditor does nothing.
func (a *Auditor) Keep(from Daemon, e Entry) {
	if a != nil && a.trail != nil {
		r := e.record()
		r.Daemon = from
		a.trail.add(r)
	}
}

func short(text string) string { return display.Excerpt(text, maxText) }

// ID formats an ID for a record. Tenants choose their IDs, so an ID that could be read as several words is quoted.
func ID(id string) string { return word(id, maxText) }

// Words formats a program and its arguments for Entry.Command.
func Words(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = word(w, maxCommand)
	}
	return strings.Join(quoted, " ")
}

func word(text string, most int) string {
	odd := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`",'`, r) }
	if text == "" || strings.ContainsFunc(text, odd) {
		return strconv.Quote(display.Excerpt(text, most))
	}
	return text
}
