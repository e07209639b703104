package change

import (
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// Replies passes the state machine's replies to the requests that wait for them. It is safe for concurrent use.
type Replies struct {
	mu      sync.Mutex
	last    master.ReplyID
	waiting map[master.ReplyID]chan master.Reply
}

// NewReplies returns Replies that nobody waits for yet.
func NewReplies() *Replies { return &Replies{waiting: map[master.ReplyID]chan master.Reply{}} }

// Reply delivers a reply. It never blocks, and discards a reply that nobody waits for.
func (r *Replies) Reply(reply master.Reply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.waiting[reply.ID]; ok {
		delete(r.waiting, reply.ID)
		c <- reply
	}
}

// Abandon tells all waiting requests that this master is no longer the leader. Call it when the state machine has
// stopped.
func (r *Replies) Abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, c := range r.waiting {
		delete(r.waiting, id)
		c <- master.Reply{ID: id, Code: master.ReplyUnavailable, Message: endpoint.NotLeading().Text}
	}
}

// pending is a reply that a request waits for.
type pending struct {
	id      master.ReplyID
	replies *Replies
	reply   chan master.Reply
}

// expect returns a pending reply with a new ID. The caller must call drop on it.
func (r *Replies) expect() *pending {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	p := &pending{id: r.last, replies: r, reply: make(chan master.Reply, 1)}
	r.waiting[p.id] = p.reply
	return p
}

// wait waits for the reply. It returns nil for a success, and an *endpoint.Error for any other reply.
func (p *pending) wait() error { return failure(<-p.reply) }

// drop releases the ID. A reply that arrives later is discarded.
func (p *pending) drop() {
	p.replies.mu.Lock()
	defer p.replies.mu.Unlock()
	delete(p.replies.waiting, p.id)
}

// failure converts a reply to an error, which is nil for a success.
func failure(r master.Reply) error {
	switch r.Code {
	case master.ReplyOK:
		return nil
	case master.ReplyInvalid:
		return endpoint.BadRequest("%s", r.Message)
	case master.ReplyForbidden:
		return endpoint.Errorf(http.StatusForbidden, "%s", r.Message)
	case master.ReplyNotFound:
		return endpoint.Errorf(http.StatusNotFound, "%s", r.Message)
	case master.ReplyConflict:
		return endpoint.Errorf(http.StatusConflict, "%s", r.Message)
	}
	return endpoint.Unavailable(2*time.Second, "%s", r.Message)
}
