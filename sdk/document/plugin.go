package document

import (
	"context"
	"errors"
	"fmt"
)

// Reader is an optional interface for plugins of every kind. A Reader gets the documents whose owner is the plugin's configured
// name, sdk.Host.Instance. An authorizer also gets the Teams document and, if it runs on a master, the MonthlyUsage document.
//
// A host that doesn't support documents, such as Mezzo 0.1, never calls a Reader. On such a host, the plugin's
// constructor finds that sdk.Host.Documents is nil.
type Reader interface {
	// UpdateDocuments is called with all documents after the constructor and before any other method, even if there are none. After
	// that, it's called with the changes, one call at a time, while the plugin's other methods may be running. A slow plugin skips
	// versions.
	//
	// Return an error only if the plugin must not go on: the host then ends the process and starts another. A plugin that can keep
	// working with the previous version of a document should report the problem and return nil.
	UpdateDocuments(ctx context.Context, u Update) error
}

// Author is a Reader that also writes documents, through sdk.Host.Documents.
type Author interface {
	Reader

	// UpdateRights is called when the plugin's rights change, never at the same time as UpdateDocuments. A new process has no rights
	// until it has replaced the previous one. The method must return quickly, so write from another goroutine.
	UpdateRights(r Rights)
}

// Teams returns the key of the cluster's administrators and teams, which authorizers can read.
func Teams() Key { return Key{Owner: Host, Name: "teams"} }

// MonthlyUsage is the name of the only allocator document that authorizers can read. It holds each role's
// resource-hours for the current month, including its subroles: {"month": "2026-05", "roles": {"eng": {"cpus": 1.5}}}.
const MonthlyUsage = "usage/month"

// AgentEntry returns the name of the one document that a plugin on an agent may write.
func AgentEntry(agentID string) string { return "agents/" + agentID }

// ErrNotAllowed means that a plugin's Rights don't allow a change. Nothing was written.
var ErrNotAllowed = errors.New("the plugin isn't allowed to write the document")

// Rights says which of its own documents a plugin may write at the moment. With the zero Rights, it may write none.
type Rights struct {
	// Leading is set while the plugin's master is the leader. The plugin may then write all its documents.
	Leading bool
	// Entry is the name of the only document that a plugin on an agent may write, agents/AGENT-ID. It's set once the
	// agent has an ID. The document's audience must be Cluster.
	Entry string
}

// Check returns an error unless the plugin with the name owner may make all of the changes.
func (r Rights) Check(owner string, changes ...Change) error {
	if len(changes) == 0 {
		return errors.New("a write needs at least one change")
	}
	for _, c := range changes {
		if err := c.Validate(); err != nil {
			return err
		}
		if reason := r.objection(owner, c); reason != "" {
			return fmt.Errorf("%w %s: %s", ErrNotAllowed, c.Key, reason)
		}
	}
	return nil
}

// objection returns why a change isn't allowed, or "" if it is.
func (r Rights) objection(owner string, c Change) string {
	switch {
	case c.Owner != owner || owner == Host:
		return "it belongs to another owner"
	case r.Leading:
		return ""
	case r.Entry == "":
		return "only a plugin of the leading master or of a registered agent can write"
	case c.Name != r.Entry:
		return "on this agent, it can write only " + r.Entry
	case !c.Delete && c.Audience != Cluster:
		return "the audience of an agent's entry must be " + string(Cluster)
	}
	return ""
}

// Set holds a reader's documents. The zero Set is empty. It isn't safe for concurrent use.
type Set map[Key]Document

// Apply applies an update to the set.
func (s *Set) Apply(u Update) {
	if u.Complete || *s == nil {
		*s = Set{}
	}
	for _, key := range u.Removed {
		delete(*s, key)
	}
	for _, d := range u.Put {
		(*s)[d.Key] = d
	}
}
