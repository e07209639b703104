package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// maxKnown is how many documents an agent can list in a subscription request without exceeding linkv1.MaxMessage. An
// agent that has more documents downloads them all again.
const maxKnown = 30_000

// Subscriber keeps an agent's copy of the documents up to date, sends the agent's writes to the master, and reports the agent's
// revisions. If the master doesn't support documents, the copy stays unchanged. The methods are safe for concurrent use.
type Subscriber struct {
	documents *replica.Replica
	log       *slog.Logger
	// due wakes the run goroutine. That goroutine does all disk work, so that a slow disk never delays the connection's other messages.
	due chan struct{}
	// writing is a semaphore that is held from the start of a write until its answer arrives.
	writing chan struct{}

	mu        sync.Mutex
	owners    []string
	revisions *linkv1.Revisions
	// conn is the agent's connection to the master. It's nil if the agent isn't registered, or the master doesn't support documents.
	conn *connection
	// Subscriptions are numbered. s.wanted is the number of the latest subscription, and s.sent is the last number sent
	// to the master. s.answered is the last number that the master has begun to answer.
	wanted, sent, answered uint64
	// s.collected is the last subscription whose answer is complete, and s.applied is the last one whose answer is in the copy.
	collected, applied uint64
	// arriving collects the pieces of an update until the last piece arrives.
	arriving document.Update
	// unsaved holds the updates that the run goroutine hasn't applied yet, merged into one.
	unsaved document.Update
}

// merge combines two updates into one, reusing their slices. The older update is usually empty, and then nothing is copied.
func merge(older, newer document.Update) document.Update {
	if older.Empty() || newer.Complete {
		return newer
	}
	replaced := make(map[document.Key]bool, len(newer.Put)+len(newer.Removed))
	for _, d := range newer.Put {
		replaced[d.Key] = true
	}
	for _, key := range newer.Removed {
		replaced[key] = true
	}
	older.Put = append(slices.DeleteFunc(older.Put, func(d document.Document) bool { return replaced[d.Key] }), newer.Put...)
	older.Removed = append(slices.DeleteFunc(older.Removed, func(key document.Key) bool { return replaced[key] }), newer.Removed...)
	return older
}

// Subscribe makes the client keep a copy of the shared documents up to date. If documents is nil, the Subscriber keeps
// no copy, but still sends writes and reports revisions. Before calling Run, call Subscribe and then Subscriber.Read.
func (c *Client) Subscribe(documents *replica.Replica) *Subscriber {
	c.subscriber = &Subscriber{documents: documents, log: c.log, due: make(chan struct{}, 1), writing: make(chan struct{}, 1)}
	return c.subscriber
}

// Read subscribes to the given owners' documents, and deletes all others from the agent's copy. See linkv1.ReadDocuments.
func (s *Subscriber) Read(owners []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(owners, s.owners) {
		s.owners = owners
		s.resubscribe()
	}
}

// Report tells the master which policies, teams and logins the agent uses, if they changed. The report is repeated after a reconnect.
func (s *Subscriber) Report(r *linkv1.Revisions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !proto.Equal(r, s.revisions) {
		s.revisions = r
		s.report()
	}
}

// report sends the revisions. The caller must hold s.mu.
func (s *Subscriber) report() {
	if s.conn == nil || s.revisions == nil {
		return
	}
	r := proto.CloneOf(s.revisions)
	if !s.conn.takesSettings {
		r.Settings = nil
	}
	s.conn.push(&linkv1.ToMaster{Body: &linkv1.ToMaster_Revisions{Revisions: r}})
}

// IsCurrent reports whether the agent is registered, and its copy has what the master has sent in answer to the latest subscription.
func (s *Subscriber) IsCurrent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil && s.applied == s.wanted
}

// resubscribe starts a new subscription. The request will list the documents in the agent's copy, so the copy must not
// change until the master answers. Any update messages that arrive before then are dropped. The caller must hold s.mu.
func (s *Subscriber) resubscribe() {
	s.wanted++
	s.arriving = document.Update{}
	s.wake()
}

func (s *Subscriber) wake() {
	select {
	case s.due <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// use switches to the connection on which the agent is now registered, or to no connection if conn is nil.
func (s *Subscriber) use(conn *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = conn
	s.resubscribe()
	s.report()
}

// receive is called for each message from a master that supports documents. It reports whether it consumed the message.
func (s *Subscriber) receive(conn *connection, msg *linkv1.ToAgent) bool {
	switch body := msg.Body.(type) {
	case *linkv1.ToAgent_Registered:
		s.use(conn)
	case *linkv1.ToAgent_DocumentUpdate:
		s.collect(body.DocumentUpdate)
		return true
	case *linkv1.ToAgent_DocumentsWritten:
		select {
		case conn.written <- body.DocumentsWritten:
		default: // no write is waiting
		}
		return true
	}
	return false
}

func (s *Subscriber) collect(piece *linkv1.DocumentUpdate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answered = max(s.answered, piece.GetSubscription()); s.answered != s.wanted {
		return
	}
	if assemble(&s.arriving, piece); piece.GetLast() {
		s.unsaved, s.collected = merge(s.unsaved, s.arriving), s.answered
		s.arriving = document.Update{}
		s.wake()
	}
}

// run applies updates and sends subscriptions until ctx ends.
func (s *Subscriber) run(ctx context.Context) {
	for s.documents != nil {
		select {
		case <-s.due:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		unsaved, conn, request := s.unsaved, s.conn, &linkv1.ReadDocuments{Number: s.wanted, Owners: s.owners}
		subscribe, collected := conn != nil && s.sent != s.wanted, s.collected
		s.unsaved, s.sent = document.Update{}, s.wanted
		s.mu.Unlock()
		if err := s.documents.Apply(unsaved); err != nil {
			s.log.Error("shared documents are in use, but not on disk", "error", err)
		}
		s.mu.Lock()
		s.applied = collected
		s.mu.Unlock()
		if subscribe {
			request.Known = describe(s.documents.All())
			conn.push(&linkv1.ToMaster{Body: &linkv1.ToMaster_ReadDocuments{ReadDocuments: request}})
		}
	}
}

func describe(all []document.Document) (known []*linkv1.KnownDocument) {
	if len(all) > maxKnown {
		return nil
	}
	for _, d := range all {
		known = append(known, &linkv1.KnownDocument{Owner: d.Owner, Name: d.Name, Version: d.Version, Revision: d.Revision()})
	}
	return known
}

// Write implements document.Writer for the agent's own entries. If it returns replica.ErrNoLeader or ctx's error, the
// master may still have made the changes.
func (s *Subscriber) Write(ctx context.Context, changes ...document.Change) (uint64, error) {
	request, err := writeRequest(changes)
	if err != nil {
		return 0, err
	}
	select {
	case s.writing <- struct{}{}:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	result := make(chan *linkv1.DocumentsWritten, 1)
	go func() { // the next write has to wait for the answer, even if this caller doesn't
		result <- s.exchange(request)
		<-s.writing
	}()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case answer := <-result:
		return answer.GetVersion(), writeError(answer)
	}
}

func writeRequest(changes []document.Change) (*linkv1.ToMaster, error) {
	w := &linkv1.WriteDocuments{}
	for _, c := range changes {
		if !c.Delete && c.Audience != document.Cluster {
			return nil, errors.New("the audience of an agent's entry must be the cluster")
		}
		w.Changes = append(w.Changes, &linkv1.DocumentPart{Owner: c.Owner, Name: c.Name, Version: c.Replaces, Data: c.Data, Deleted: c.Delete})
	}
	if proto.Size(w) > linkv1.MaxPrompt {
		return nil, fmt.Errorf("the changes are too large: the limit for an agent's entry is %d bytes", maxEntry)
	}
	return &linkv1.ToMaster{Body: &linkv1.ToMaster_WriteDocuments{WriteDocuments: w}}, nil
}

func (s *Subscriber) exchange(request *linkv1.ToMaster) *linkv1.DocumentsWritten {
	s.mu.Lock()
	conn := s.conn
	s.mu.Unlock()
	if conn != nil {
		conn.push(request)
		select {
		case answer := <-conn.written:
			return answer
		case <-conn.over:
		}
	}
	return &linkv1.DocumentsWritten{NoLeader: true}
}

func writeError(answer *linkv1.DocumentsWritten) error {
	switch {
	case answer.GetConflict():
		return document.ErrConflict
	case answer.GetNoLeader():
		return replica.ErrNoLeader
	case answer.GetError() != "":
		return errors.New(answer.GetError())
	}
	return nil
}
