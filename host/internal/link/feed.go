package link

import (
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// maxOwners and maxRevisions limit the size in bytes of an agent's owner list and Revisions, because the master keeps both in memory.
const maxOwners, maxRevisions = 4 << 10, 4<<10 + replica.MaxSettingsReport

// feed is the master's end of a connection's subscription to documents. It has no queue: it holds one update, and
// fetches the next update only after it has sent the current one. A slow agent therefore skips versions.
type feed struct {
	// wake tells the connection's sender that pieces of an update are ready to send.
	wake func()

	mu sync.Mutex
	// agent is the ID under which the master has accepted the agent. While it's empty, the agent gets nothing.
	agent string
	// at is the position that the agent will reach once it has all pending pieces. It's zero if there's no subscription.
	at     position
	pieces []*linkv1.ToAgent
	// revisions is the agent's last report, or nil.
	revisions *linkv1.Revisions
}

// accept records the ID of a registered agent. An empty ID ends the subscription.
func (f *feed) accept(agent string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.agent = agent; agent == "" {
		f.at, f.pieces = position{}, nil
	}
}

func (f *feed) accepted() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.agent
}

// subscribe replaces the subscription of a registered agent.
func (f *feed) subscribe(p *publisher, r *linkv1.ReadDocuments) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.agent != "" {
		f.pieces, f.at = p.answer(r)
		f.wake()
	}
}

// advance fetches the next update, unless one is still being sent.
func (f *feed) advance(p *publisher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pieces) > 0 || f.at.mark == 0 {
		return
	}
	if f.pieces, f.at = p.since(f.at); len(f.pieces) > 0 {
		f.wake()
	}
}

func (f *feed) pop(p *publisher) *linkv1.ToAgent {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pieces) == 0 {
		return nil
	}
	first := f.pieces[0]
	if f.pieces = f.pieces[1:]; len(f.pieces) == 0 {
		f.pieces, f.at = p.since(f.at)
	}
	return first
}

// pop returns the next message, or errEmpty. Control messages go first. Documents and other data alternate, so that neither holds up the other.
func (c *conn) pop() (*linkv1.ToAgent, error) {
	if msg, err := c.control.pop(); err == nil {
		return msg, nil
	}
	if c.sentData || c.data.len() == 0 {
		if piece := c.feed.pop(c.documents); piece != nil {
			c.sentData = false
			return piece, nil
		}
	}
	c.sentData = true
	return c.data.pop()
}

// receiveShared handles a message about documents or revisions. It returns false if the agent has broken the protocol.
func (c *conn) receiveShared(s *Server, h Handler, msg *linkv1.ToMaster) bool {
	if c.documents == nil {
		return false
	}
	switch body := msg.Body.(type) {
	case *linkv1.ToMaster_ReadDocuments:
		if proto.Size(&linkv1.ReadDocuments{Owners: body.ReadDocuments.GetOwners()}) > maxOwners {
			return false
		}
		c.feed.subscribe(c.documents, body.ReadDocuments)
	case *linkv1.ToMaster_WriteDocuments:
		return c.write(s, h, body.WriteDocuments)
	case *linkv1.ToMaster_Revisions:
		if proto.Size(body.Revisions) > maxRevisions {
			return false
		}
		c.feed.mu.Lock()
		defer c.feed.mu.Unlock()
		c.feed.revisions = body.Revisions
	}
	return true
}

// Revisions returns the revisions last reported by the agent on the given connection, or nil.
func (s *Server) Revisions(id string) *linkv1.Revisions {
	_, c := s.find(id)
	if c == nil {
		return nil
	}
	c.feed.mu.Lock()
	defer c.feed.mu.Unlock()
	return c.feed.revisions
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return nil
	}
	return slices.Collect(maps.Values(s.term.conns))
}
