package link

import (
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// publisher turns the changes of a master's documents into updates for agents. It is safe for concurrent use.
type publisher struct {
	source *replica.Replica

	mu sync.Mutex
	// visible is a copy of the documents that agents may read. A mark identifies a point in one replica's history, so each
	// replica needs its own: p.copied is the mark of p.source at the last refresh, and p.latest is the current mark of p.visible.
	visible        *replica.Replica
	copied, latest replica.Mark
	// revisions has the revision of each visible document, so that it isn't hashed again for each agent.
	revisions map[document.Key]string
	// updates caches the update that brings an agent from a given position up to date. Agents at the same position share it.
	updates map[position][]*linkv1.ToAgent
}

// position says which documents an agent reads, and which changes it already has.
type position struct {
	// owners is ReadDocuments.Owners, separated by spaces.
	owners string
	mark   replica.Mark
}

// match returns a function that reports whether the agent subscribes to a document.
func (at position) match() func(document.Key) bool {
	owners := strings.Fields(at.owners)
	return func(key document.Key) bool {
		return slices.Contains(owners, key.Owner) || key.Owner == document.Host && slices.Contains(owners, key.String())
	}
}

func anyDocument(document.Key) bool { return true }
func noDocument(document.Key) bool  { return false }

// Publish makes the server send the given replica's documents to subscribed agents, until Stop is called. The agents'
// writes go to the same replica. Call Publish before Serve.
func (s *Server) Publish(source *replica.Replica) {
	visible, _ := replica.Open("") // can't fail: an in-memory replica reads no files
	s.documents = &publisher{source: source, visible: visible, revisions: map[document.Key]string{}}
	go func() {
		for s.stopped.Err() == nil {
			changed := s.documents.refresh()
			for _, c := range s.connections() {
				c.feed.advance(s.documents)
			}
			select {
			case <-changed:
			case <-s.stopped.Done():
			}
		}
	}()
}

// refresh copies new changes from p.source to p.visible. The returned channel is closed when the source changes again.
func (p *publisher) refresh() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, copied, changed := p.source.Since(p.copied, anyDocument)
	if all.Empty() {
		return changed
	}
	if all.Complete {
		clear(p.revisions)
	}
	u := document.Update{Complete: all.Complete, Removed: all.Removed}
	for _, d := range all.Put {
		if d.Audience == document.Cluster {
			u.Put, p.revisions[d.Key] = append(u.Put, d), d.Revision()
		} else {
			u.Removed = append(u.Removed, d.Key) // the document may have been visible before, so agents must delete their copy
		}
	}
	for _, key := range u.Removed {
		delete(p.revisions, key)
	}
	_ = p.visible.Apply(u) // can't fail: visible is only in memory
	_, p.latest, _ = p.visible.Since(p.latest, noDocument)
	p.copied, p.updates = copied, map[position][]*linkv1.ToAgent{}
	return changed
}

// answer returns a subscription's first update, and the position that the agent reaches with that update. The update
// has only what differs from the agent's copy.
func (p *publisher) answer(r *linkv1.ReadDocuments) ([]*linkv1.ToAgent, position) {
	p.refresh() // catch up with p.source first, or the agent could get older versions than it already has
	known := make(map[document.Key]*linkv1.KnownDocument, len(r.GetKnown()))
	for _, d := range r.GetKnown() {
		known[document.Key{Owner: d.GetOwner(), Name: d.GetName()}] = d
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := position{owners: strings.Join(r.GetOwners(), " "), mark: p.latest}
	u, _, _ := p.visible.Since(0, at.match())
	u.Complete = len(known) == 0
	u.Put = slices.DeleteFunc(u.Put, func(d document.Document) bool {
		has := known[d.Key]
		delete(known, d.Key)
		return has.GetVersion() == d.Version && has.GetRevision() == p.revisions[d.Key]
	})
	for key := range known {
		u.Removed = append(u.Removed, key)
	}
	pieces := split(u)
	pieces[0].GetDocumentUpdate().Subscription = r.GetNumber()
	return pieces, at
}

// since returns the changes after the given position, or nil if there are none. It also returns the new position.
// Agents share the returned update, so don't modify it.
func (p *publisher) since(at position) ([]*linkv1.ToAgent, position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pieces, found := p.updates[at]
	if !found && at.mark != p.latest {
		if u, _, _ := p.visible.Since(at.mark, at.match()); !u.Empty() {
			pieces = split(u)
		}
		p.updates[at] = pieces
	}
	return pieces, position{at.owners, p.latest}
}

const (
	// documentPiece limits the data in one DocumentPart, and is also the target size of a DocumentUpdate message. The
	// limit makes each message fit into the sender's buffer, so that no connection needs its own copy of a large document.
	documentPiece = 12 << 10
	// partOverhead is about the size of a part without its key and its data.
	partOverhead = 24
)

// split breaks an update into small messages. The messages point to the documents' data instead of copying it.
func split(u document.Update) (pieces []*linkv1.ToAgent) {
	piece, size := &linkv1.DocumentUpdate{}, 0
	end := func() {
		pieces = append(pieces, &linkv1.ToAgent{Body: &linkv1.ToAgent_DocumentUpdate{DocumentUpdate: piece}})
		piece, size = &linkv1.DocumentUpdate{}, 0
	}
	add := func(part *linkv1.DocumentPart) {
		if size > documentPiece {
			end()
		}
		piece.Parts = append(piece.Parts, part)
		size += partOverhead + len(part.Owner) + len(part.Name) + len(part.Data)
	}
	for _, d := range u.Put {
		first := min(len(d.Data), documentPiece)
		add(&linkv1.DocumentPart{Owner: d.Owner, Name: d.Name, Version: d.Version, Data: d.Data[:first]})
		for data := range slices.Chunk(d.Data[first:], documentPiece) {
			add(&linkv1.DocumentPart{Data: data, Continues: true})
		}
	}
	for _, key := range u.Removed {
		add(&linkv1.DocumentPart{Owner: key.Owner, Name: key.Name, Deleted: true})
	}
	piece.Last, piece.Complete = true, u.Complete
	end()
	return pieces
}

func assemble(u *document.Update, piece *linkv1.DocumentUpdate) {
	u.Complete = piece.GetComplete()
	if more := len(piece.GetParts()); len(u.Put)+more > cap(u.Put) {
		u.Put = slices.Grow(u.Put, len(u.Put)+more) // append would grow it in many small steps
	}
	for _, part := range piece.GetParts() {
		switch key := (document.Key{Owner: part.GetOwner(), Name: part.GetName()}); {
		case part.GetDeleted():
			u.Removed = append(u.Removed, key)
		case part.GetContinues() && len(u.Put) > 0:
			last := &u.Put[len(u.Put)-1]
			last.Data = append(last.Data, part.GetData()...)
		default:
			u.Put = append(u.Put, document.Document{Key: key, Version: part.GetVersion(), Audience: document.Cluster, Data: part.GetData()})
		}
	}
}
