package auth

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

type (
	// Entry is the audit record of a call that changes something.
	Entry = audit.Entry
	// Auditor logs all calls that change something, and remembers recent denials.
	Auditor = audit.Auditor
)

// NewAuditor returns an Auditor that writes to log.
func NewAuditor(log *slog.Logger) *Auditor { return audit.NewAuditor(log) }

// ID formats an ID for an audit record. It adds quotes if the ID could be read as several words.
func ID(id string) string { return audit.ID(id) }
