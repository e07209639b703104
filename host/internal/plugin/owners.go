package plugin

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// documentService is the optional service of plugins that read shared documents.
const documentService = "mezzo.document.v1.DocumentService"

// DocumentOwners says which documents the plugins read, as a sorted list of Key.Owner values. If the list includes document.Host,
// the plugins need only one of that owner's documents: document.Teams. The channel is closed when the list may have changed.
func (h *Host) DocumentOwners() (owners []string, changed <-chan struct{}) {
	changed = h.options.sharing.next()
	for _, p := range h.all() {
		s, d := p.Spec(), p.Description()
		switch {
		case s.Name == document.Host:
		case s.Kind == kind.Authorizer: // even if this authorizer reads no documents, its replacement may need them for its first decision
			owners = append(owners, s.Name, document.Host)
		case d == nil || slices.Contains(d.Services, documentService): // a plugin that hasn't started yet may need its documents
			owners = append(owners, s.Name)
		}
	}
	slices.Sort(owners)
	return slices.Compact(owners), changed
}
