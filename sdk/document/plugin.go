package document

import (
	"context"
	"errors"
	"fmt"
)

// Reader is an optional interface for plugins of every kind. A Reader gets the documents that its plugin owns: those whose Owner
// equals sdk.Host.Instance. An authorizer also gets the Teams document and, if it runs on a master, the MonthlyUsage document.
// An isolator with the ability "discovery" also gets the MasterAddresses document.
//
// A host that doesn't support documents, such as Mezzo 0.1, never calls a Reader. Such a host leaves sdk.Host.Documents nil.
type Reader interface {
	// UpdateDocuments is first called right after the constructor, before any other method. The first call carries all
	// the documents, and is made even if there are none. Later calls carry only the changes. Calls never overlap each
	// other, but may overlap the plugin's other methods. A slow plugin doesn't see every version.
	//
	// Return an error only if the plugin can't continue, because the host then restarts its process. If the plugin can
	// keep working with the previous version of a document, it should report the problem and return nil.
	UpdateDocuments(ctx context.Context, u Update) error
}

// Author is a Reader that also writes documents, through sdk.Host.Documents.
type Author interface {
	Reader

	// UpdateRights is called when the plugin's rights change, but never during UpdateDocuments. It must return quickly, so
	// write documents from another goroutine. A new plugin process has no rights until it has replaced the previous process.
	UpdateRights(r Rights)
}

// Teams returns the key of the document that lists the cluster's administrators and teams. Authorizers can read this document.
func Teams() Key { return Key{Owner: Host, Name: "teams"} }

// MasterAddresses returns the key of the document that lists the current masters. Its field "http" has their APIs, as
// host:port. The document exists once machines have joined the cluster with tokens.
func MasterAddresses() Key { return Key{Owner: Host, Name: "masters"} }

// MonthlyUsage is the name of the only allocator document that authorizers can read. It holds each role's resource-hours for
// the current month. A role's total includes its subroles. Example: {"month": "2026-05", "roles": {"eng": {"cpus": 1.5}}}.
const MonthlyUsage = "usage/month"

// AgentEntry returns the name of the one document that a plugin on an agent may write.
func AgentEntry(agentID string) string { return "agents/" + agentID }

// ErrNotAllowed means that a plugin's Rights don't allow a change. Nothing was written.
var ErrNotAllowed = errors.New("the plugin isn't allowed to write the document")

// Rights says which of its own documents a plugin may write at the moment. With the zero Rights, it may write none.
type Rights struct {
	// Leading is set while the plugin's master is the leader. The plugin may then write all its documents.
	Leading bool
	// Entry names the only document that a plugin on an agent may write. It's set to agents/AGENT-ID once the agent has
	// an ID. The document's audience must be Cluster.
	Entry string
}

// Check returns an error unless a plugin may make all of the changes. Pass the plugin's name as owner.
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
