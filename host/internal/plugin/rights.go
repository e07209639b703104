package plugin

import (
	"sync"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// SetLeading says whether the daemon's master is the leader. While it is, the master's plugins may write their documents.
func (h *Host) SetLeading(leading bool) {
	h.options.sharing.change(func(r *document.Rights) { r.Leading = leading })
}

// SetAgentID lets the agent's plugins write that agent's entry in the shared documents. It does nothing if id is empty or unchanged.
func (h *Host) SetAgentID(id string) {
	entry := document.AgentEntry(id)
	if id != "" && entry != h.options.sharing.rightsOf(kind.Kind{Agent: true}).Entry {
		h.options.sharing.change(func(r *document.Rights) { r.Entry = entry })
	}
}

// SendEntriesTo makes the agent's plugins write their documents through w. Use it if the agent shares Options.Documents with a master.
func (h *Host) SendEntriesTo(w document.Writer) { h.options.sharing.entries.Store(&w) }

// sharing holds a daemon's rights to the shared documents, and notifies waiters when the rights or the set of readers change.
type sharing struct {
	mu      sync.Mutex
	rights  document.Rights
	changed chan struct{}
	entries atomic.Pointer[document.Writer]
}

// next returns a channel that is closed at the next change.
func (s *sharing) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *sharing) change(edit func(*document.Rights)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit(&s.rights)
	close(s.changed)
	s.changed = make(chan struct{})
}

// announce wakes the goroutines that wait on the channel from s.next, to tell them that a plugin has a new process.
func (s *sharing) announce() { s.change(func(*document.Rights) {}) }

// rightsOf returns the rights of a kind of plugin. Master plugins and agent plugins have different rights, even if they share one Host.
func (s *sharing) rightsOf(k kind.Kind) (r document.Rights) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Leading = k.Master && s.rights.Leading
	if k.Agent {
		r.Entry = s.rights.Entry
	}
	return r
}
