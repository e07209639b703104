package audit

import (
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// The kinds of daemons.
const (
	Master    = "master"
	Agent     = "agent"
	Scheduler = "scheduler"
)

// The decisions in a Record.
const (
	Allowed = "allowed"
	Denied  = "denied"
)

// Daemon identifies the daemon that made the decision.
type Daemon struct {
	// Kind is Master, Agent or Scheduler.
	Kind string `json:"daemon"`
	// Name is the address of a master or a scheduler, or the ID of an agent.
	Name string `json:"daemon_name"`
}

// Record is a stored Entry: one line of JSON, with the same keys as in the log. Other releases read it, so only ever add fields.
type Record struct {
	Time time.Time `json:"time"`

	Daemon

	Principal string `json:"principal"`
	Address   string `json:"address"`
	Action    string `json:"action"`
	Object    string `json:"object"`
	Command   string `json:"command,omitempty"`
	// Decision is Allowed or Denied.
	Decision string `json:"decision"`
	Reason   string `json:"reason,omitempty"`
	Revision string `json:"revision,omitempty"`
	// LostBefore is how many records the daemon couldn't write before this one, for example because its disk was full.
	LostBefore int `json:"lost_before,omitempty"`
}

func (e Entry) record() Record {
	r := Record{
		Time: time.Now().UTC(), Principal: short(e.Principal.String()), Address: short(e.Address), Action: short(e.Action), Object: short(e.Object),
		Command: display.Excerpt(e.Command, maxCommand), Decision: Allowed, Reason: short(e.Denied), Revision: short(e.Revision),
	}
	if e.Denied != "" {
		r.Decision = Denied
	}
	return r
}

// attrs returns the log line's attributes. Add new ones at the end, because programs parse the format of release 0.1.0.
func (r Record) attrs() []slog.Attr {
	attrs := []slog.Attr{
		slog.String("principal", r.Principal), slog.String("address", r.Address), slog.String("action", r.Action), slog.String("object", r.Object),
	}
	if r.Reason != "" {
		attrs = append(attrs, slog.String("reason", r.Reason))
	}
	attrs = append(attrs, slog.String("decision", r.Decision))
	if r.Revision != "" {
		attrs = append(attrs, slog.String("revision", r.Revision))
	}
	if r.Command != "" {
		attrs = append(attrs, slog.String("command", r.Command))
	}
	return attrs
}
