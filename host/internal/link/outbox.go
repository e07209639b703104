package link

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// freeUpdate is the size of the largest status that needs no credit, in bytes.
const freeUpdate = 4 << 10

// Labels and other parts are short, but slow to decode. So a status with more than freeParts needs credit too, and each part costs partPrice bytes.
const freeParts, partPrice = 32, 256

// repeatPrice is how many extra bytes a repeated update costs. Every repeat needs credit, because it takes the master far longer than its size suggests.
const repeatPrice = 12 << 10

// Limits on a backlog, in bytes. Each message counts as its size plus messageOverhead.
const (
	// From fullBacklog on, AwaitRoom waits.
	fullBacklog = 4 << 20
	// Above lossyBacklog, framework messages are dropped. It leaves room for those that have just passed AwaitRoom.
	lossyBacklog = 16 << 20
	// Above maxBacklog, the oldest messages are sent without credit, because updates must not get lost.
	maxBacklog = 96 << 20
)

// outbox holds back framework messages and large or repeated updates until the master gives credit for them; see credit.go. A framework's later
// status updates and executor exits wait behind them, to stay in order. A repeat takes the place of its held update. All other messages go
// ahead, except Unregister. It is safe for concurrent use.
type outbox struct {
	// send queues a message on the connection. It must not block.
	send func(*linkv1.ToMaster)

	mu sync.Mutex
	// backlogs is nil if the outbox holds nothing back. Each backlog has exactly one unanswered request.
	backlogs map[account]*backlog
	// last has each framework's latest held message.
	last map[string]*held
	// updates has the held updates, so that repeats can replace them.
	updates map[heldKey]*held
}

// backlog has the held messages of one principal, oldest first.
type backlog struct {
	account           account
	items             []*held
	bytes             int
	credit, requested int
	// room is closed once the backlog is no longer full. It's nil until somebody waits for that.
	room chan struct{}
}

type held struct {
	msg   *linkv1.ToMaster
	in    *backlog
	bytes int
	price int // how much credit it needs
}

// heldKey is the same for all repeats of an update, even if hooks change them.
type heldKey struct{ framework, task, uuid string }

func keyOf(u *linkv1.StatusUpdate) heldKey {
	const taskID, value = 1, 1
	return heldKey{u.GetFrameworkId(), string(protofield.Find(u.GetStatus(), taskID, value)), string(u.GetUuid())}
}

func frameworkOf(m *linkv1.ToMaster) string {
	return cmp.Or(m.GetUpdate().GetFrameworkId(), m.GetMessage().GetFrameworkId(), m.GetExecutorExited().GetFrameworkId())
}

// billFor returns the principal that needs credit for a message, and what the message costs on top of its size. payer is empty if it's free.
func billFor(m *linkv1.ToMaster) (payer []byte, extra int) {
	u := m.GetUpdate()
	if u == nil {
		return m.GetMessage().GetPrincipal(), 0
	}
	parts, _ := protofield.Check(u.GetStatus(), (*mesos.TaskStatus)(nil).ProtoReflect().Descriptor()) // the agent has encoded it
	if parts > freeParts {
		extra += partPrice * parts
	}
	if u.GetRepeat() {
		extra += repeatPrice
	}
	if extra == 0 && len(u.GetStatus()) <= freeUpdate {
		return nil, 0
	}
	return u.GetPrincipal(), extra
}

// newOutbox returns an outbox. If the master gives no credits, it sends everything at once.
func newOutbox(send func(*linkv1.ToMaster), credits bool) *outbox {
	if !credits {
		return &outbox{send: send}
	}
	return &outbox{send: send, backlogs: map[account]*backlog{}, last: map[string]*held{}, updates: map[heldKey]*held{}}
}

// add sends a message now or later. It never waits.
func (o *outbox) add(msg *linkv1.ToMaster) {
	if msg.GetUnregister() != nil {
		o.flush()
	}
	if u := msg.GetUpdate(); u.GetFrameworkRemoved() {
		o.removeFramework(u.GetFrameworkId()) // again: more may have come while ShutdownFramework waited for its turn
		o.send(msg)
		return
	}
	payer, extra := billFor(msg)
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.backlogFor(msg, payer)
	if b == nil {
		o.send(msg)
		return
	}
	h := &held{msg: msg, in: b, bytes: messageOverhead + proto.Size(msg)}
	if len(payer) > 0 {
		h.price = h.bytes + extra
	}
	o.hold(h)
	for b.bytes > maxBacklog {
		o.sendOldest(b)
	}
	if b.requested == 0 {
		o.request(b)
	}
}

// backlogFor returns the backlog in which a message has to wait, or nil.
func (o *outbox) backlogFor(msg *linkv1.ToMaster, payer []byte) *backlog {
	if earlier := o.last[frameworkOf(msg)]; earlier != nil {
		return earlier.in
	}
	if o.backlogs == nil || len(payer) == 0 {
		return nil
	}
	a := sha256.Sum256(payer)
	if o.backlogs[a] == nil {
		o.backlogs[a] = &backlog{account: a}
	}
	return o.backlogs[a]
}

func (o *outbox) hold(h *held) {
	b, msg := h.in, h.msg
	if msg.GetMessage() != nil && b.bytes+h.bytes > lossyBacklog {
		return
	}
	b.bytes += h.bytes
	if u := msg.GetUpdate(); len(u.GetUuid()) > 0 {
		key := keyOf(u)
		if old := o.updates[key]; old != nil {
			b.bytes -= old.bytes
			*old = *h
			return
		}
		o.updates[key] = h
	}
	b.items, o.last[frameworkOf(msg)] = append(b.items, h), h
}

// request asks for credit for the oldest messages. The request is queued behind the data of the previous one, so even a slow
// connection never has more than one batch for each principal.
func (o *outbox) request(b *backlog) {
	need := b.items[0].price
	for _, h := range b.items[1:] {
		if need+h.price > creditBatch {
			break
		}
		need += h.price
	}
	b.requested = need - b.credit
	o.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_CreditRequest{CreditRequest: &linkv1.CreditRequest{Account: b.account[:], Bytes: int64(b.requested)}}})
}

// granted sends the messages that a credit pays for, and asks for more if necessary.
func (o *outbox) granted(c *linkv1.Credit) {
	var a account
	copy(a[:], c.GetAccount())
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.backlogs[a]
	if b == nil {
		return
	}
	b.credit += b.requested
	for len(b.items) > 0 && b.items[0].price <= b.credit {
		b.credit -= b.items[0].price
		o.sendOldest(b)
	}
	if len(b.items) == 0 {
		delete(o.backlogs, a)
		return
	}
	o.request(b)
}

func (o *outbox) sendOldest(b *backlog) {
	h := b.items[0]
	b.items[0] = nil
	b.items = b.items[1:]
	o.forget(h)
	o.send(h.msg)
}

// forget stops counting a message that has left its backlog.
func (o *outbox) forget(h *held) {
	b := h.in
	delete(o.updates, keyOf(h.msg.GetUpdate()))
	if f := frameworkOf(h.msg); o.last[f] == h {
		delete(o.last, f)
	}
	if b.bytes -= h.bytes; b.bytes < fullBacklog && b.room != nil {
		close(b.room)
		b.room = nil
	}
}

// removeFramework drops a framework's messages that need credit, and sends its others. No scheduler is left to read them, and the agent reports
// the ends of its tasks again. Otherwise, a tenant could pile up the data of removed frameworks, and keep their resources until all of it is sent.
func (o *outbox) removeFramework(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.last[id] == nil {
		return
	}
	b := o.last[id].in
	b.items = slices.DeleteFunc(b.items, func(h *held) bool {
		if frameworkOf(h.msg) != id {
			return false
		}
		if o.forget(h); h.price == 0 {
			o.send(h.msg)
		}
		return true
	})
}

// flush sends all held messages without credit. From then on, the outbox holds nothing back.
func (o *outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, b := range o.backlogs {
		for len(b.items) > 0 {
			o.sendOldest(b)
		}
	}
	o.backlogs = nil
}

// room returns a channel that is closed once a principal's backlog has room, or nil if it has room now.
func (o *outbox) room(principal string) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.backlogs[sha256.Sum256([]byte(principal))]
	if b == nil || b.bytes < fullBacklog {
		return nil
	}
	if b.room == nil {
		b.room = make(chan struct{})
	}
	return b.room
}

// AwaitRoom waits while too much of a principal's data is waiting for credit from the master. It doesn't wait without a connection. It
// returns an error only if ctx ends first.
func (c *Client) AwaitRoom(ctx context.Context, principal string) error {
	s := c.current()
	if s == nil {
		return nil
	}
	if room := s.outbox.room(principal); room != nil {
		select {
		case <-room:
		case <-s.over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
