package link

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// An entry is a document that an agent writes. These limits stop a compromised agent from filling the registry, or from
// keeping other machines' disks busy.
const (
	// maxEntry is the maximum size of an entry in bytes, and maxEntries is how many an agent can have.
	maxEntry, maxEntries = 8 << 10, 8
	// writeInterval is the shortest time between two writes on a connection.
	writeInterval = 200 * time.Millisecond
)

// EntryHandler is a Handler that adds the master's own changes to an agent's writes.
type EntryHandler interface {
	// Witness returns extra changes to commit together with an agent's change to its entry. It's called concurrently.
	Witness(agent string, entry document.Change) []document.Change
}

// write commits an agent's changes in the background, and sends the result. It returns false if the previous write is still pending.
func (c *conn) write(s *Server, h Handler, w *linkv1.WriteDocuments) bool {
	if c.writing.Swap(true) {
		return false
	}
	var changes []document.Change
	for _, part := range w.GetChanges() {
		changes = append(changes, document.Change{
			Key: document.Key{Owner: part.GetOwner(), Name: part.GetName()}, Replaces: part.GetVersion(), Audience: document.Cluster,
			Data: part.GetData(), Delete: part.GetDeleted(),
		})
	}
	answer := func(version uint64, err error) {
		written := &linkv1.DocumentsWritten{Version: version, Conflict: errors.Is(err, document.ErrConflict), NoLeader: errors.Is(err, replica.ErrNoLeader)}
		if err != nil {
			written.Error = err.Error()
		}
		c.writing.Store(false)
		s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_DocumentsWritten{DocumentsWritten: written}})
	}
	if err := checkEntries(c.feed.accepted(), changes); err != nil {
		answer(0, err)
	} else {
		go func() { answer(c.commit(h, changes)) }()
	}
	return true
}

// checkEntries returns an error unless the changes are small, and concern only the agent's own entries.
func checkEntries(agent string, changes []document.Change) error {
	if agent == "" {
		return replica.ErrNoLeader
	}
	if len(changes) == 0 || len(changes) > maxEntries {
		return fmt.Errorf("an agent can change 1 to %d documents at a time", maxEntries)
	}
	for _, c := range changes {
		if err := (document.Rights{Entry: document.AgentEntry(agent)}).Check(c.Owner, c); err != nil {
			return err
		}
		if len(c.Data) > maxEntry {
			return fmt.Errorf("document %s has %d bytes, and the limit for an agent's entry is %d", c.Key, len(c.Data), maxEntry)
		}
	}
	return nil
}

// commit writes changes that have passed checkEntries.
func (c *conn) commit(h Handler, changes []document.Change) (uint64, error) {
	if backoff.Sleep(c.ctx, time.Until(c.written.Add(writeInterval))) != nil || c.feed.accepted() == "" {
		return 0, replica.ErrNoLeader
	}
	c.written = time.Now()
	if err := checkCount(c.documents.source, changes); err != nil {
		return 0, err
	}
	if witness, ok := h.(EntryHandler); ok {
		for _, entry := range slices.Clone(changes) {
			changes = append(changes, witness.Witness(strings.TrimPrefix(entry.Name, document.AgentEntry("")), entry)...)
		}
	}
	return c.documents.source.Write(c.ctx, changes...)
}

// checkCount returns an error if an agent would have too many entries after its changes.
func checkCount(source *replica.Replica, changes []document.Change) error {
	added := 0
	for _, c := range changes {
		if c.Replaces == 0 && !c.Delete {
			added++
		}
	}
	if added == 0 {
		return nil // most writes add no entry, so they can skip the scan of all documents
	}
	entries, _, _ := source.Since(0, func(key document.Key) bool { return key.Name == changes[0].Name })
	if len(entries.Put)+added > maxEntries {
		return fmt.Errorf("at most %d plugins on an agent can have an entry", maxEntries)
	}
	return nil
}

const deleteAtOnce = 100

// DeleteEntries deletes the entries of agents that aren't in the cluster. The members callback returns a function that reports whether
// an agent is in it. DeleteEntries reads the entries before it calls members, so an agent that has just joined keeps its entry.
func DeleteEntries(ctx context.Context, documents *replica.Replica, members func() (func(agent string) bool, error)) error {
	prefix := document.AgentEntry("")
	entries, _, _ := documents.Since(0, func(key document.Key) bool {
		agent, found := strings.CutPrefix(key.Name, prefix)
		return found && key.Owner != document.Host && !strings.Contains(agent, "/")
	})
	if len(entries.Put) == 0 {
		return nil
	}
	isMember, err := members()
	if err != nil {
		return err
	}
	var changes []document.Change
	for _, d := range entries.Put {
		if !isMember(strings.TrimPrefix(d.Name, prefix)) {
			changes = append(changes, document.Change{Key: d.Key, Replaces: d.Version, Delete: true})
		}
	}
	for some := range slices.Chunk(changes, deleteAtOnce) {
		if _, err := documents.Write(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}
