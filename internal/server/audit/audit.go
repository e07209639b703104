// Package audit writes the audit log of a master, an agent or a job scheduler: one line for each call that changes something.
//
// It imports internal/server for principals.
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

// maxText is the maximum length of a text in a record, in bytes. Clients can send texts of any length.
const maxText = 1024

// Entry is the audit record of a call that changes something.
type Entry struct {
	// Principal made the call from Address.
	Principal server.Principal
	Address   string
	// Action is the call, such as KILL.
	Action string
	// Object is what the call was about. Format the IDs in it with ID.
	Object string
	// Denied is the reason why the call was denied. It is empty if the call was allowed.
	Denied string
	// Told is set if the caller learns that policies denied the call, and why.
	Told bool
	// Revision is the revision of the policies. It is empty without an authorizer.
	Revision string
}

// Auditor logs all calls that change something, and remembers recent denials. It never leaves a call out. A daemon has
// only one. It is safe for concurrent use.
type Auditor struct {
	log *slog.Logger

	mu      sync.Mutex
	denials []Denial
}

// NewAuditor returns an Auditor that writes to log.
func NewAuditor(log *slog.Logger) *Auditor { return &Auditor{log: log} }

// Record logs an entry.
func (a *Auditor) Record(ctx context.Context, e Entry) {
	if e.Told && e.Denied != "" {
		a.remember(e)
	}
	decision := "allowed"
	attrs := []slog.Attr{
		slog.String("principal", e.Principal.String()), slog.String("address", e.Address),
		slog.String("action", e.Action), slog.String("object", short(e.Object)),
	}
	if e.Denied != "" {
		decision = "denied"
		attrs = append(attrs, slog.String("reason", short(e.Denied)))
	}
	attrs = append(attrs, slog.String("decision", decision))
	if e.Revision != "" {
		attrs = append(attrs, slog.String("revision", e.Revision))
	}
	a.log.LogAttrs(ctx, slog.LevelInfo, "audit", attrs...)
}

func short(text string) string { return display.Excerpt(text, maxText) }

// ID returns an ID for a record. Tenants choose theirs, so one that could be read as several words is in quotes.
func ID(id string) string {
	odd := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`",'`, r) }
	if id == "" || strings.ContainsFunc(id, odd) {
		return strconv.Quote(short(id))
	}
	return id
}
