package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Handler handles the events of a master's connections. The calls for one connection come one at a time, Connected
// first and Gone last. Calls for different connections are concurrent.
type Handler interface {
	// Connected reports a new agent. principal is its authenticated name, or empty.
	Connected(conn, principal, address string, hello *linkv1.Hello)
	// Queue reports any message other than Hello and those about documents and tokens. It returns how much memory the
	// message takes until the handler is done with it.
	Queue(conn string, msg *linkv1.ToMaster) (bytes int)
	// Settle waits until the handler is done with the messages that it has received so far. Agents that send much wait for it.
	Settle()
	// Gone reports that the connection has ended.
	Gone(conn string)
}

// Handshake does a master's half of a TLS handshake. It must fail unless the agent shows a valid certificate.
type Handshake func(net.Conn) (*tls.Conn, error)

// Server is a master's end of the link. Its methods are safe for concurrent use.
type Server struct {
	// Gate admits the agents' messages. Set it before Serve, or leave it nil to admit all at once.
	Gate *admit.Gate

	handshake Handshake
	peers     peers
	log       *slog.Logger
	refusals  rate.Sometimes  // limits the log lines about agents that are too old
	documents *publisher      // nil without Publish
	stopped   context.Context //nolint:containedctx // ends with the server
	stop      context.CancelFunc
	// tickets has the awaited tunnels.
	tickets sync.Map
	// unsent is how many bytes of messages to executors are queued or being written; see maxUnsent.
	unsent atomic.Int64

	mu        sync.Mutex
	term      *term // nil while this master isn't the leader
	listeners []net.Listener
}

// term is a term of leadership. Its connections end with it.
type term struct {
	epoch   uint64
	welcome *linkv1.Welcome
	handler Handler
	conns   map[string]*conn
}

type conn struct {
	id            string
	control, data queue[*linkv1.ToAgent]
	peer          *peer
	ctx           context.Context
	cancel        context.CancelCauseFunc
	// unsettled is the size of the messages since the last call to Settle. Only the reading goroutine uses it.
	unsettled int
	// described is used only by next.
	described lastDescription

	documents *publisher // nil without Publish
	feed      feed
	// sentData is set if it's the feed's turn. Only pop uses it.
	sentData bool
	// writing is set from a WriteDocuments until its answer, and written is when the last one began to commit.
	writing atomic.Bool
	written time.Time
	// signing is how many requests for tokens wait for their answers, and signingRate limits how fast they get them.
	signing     atomic.Int32
	signingRate *rate.Limiter

	mu sync.Mutex
	// updates are the queued descriptions of frameworks, by the framework's id. It's nil while there are none, because maps don't shrink.
	updates map[string]*linkv1.UpdateFramework
	// orders are the queued messages that repeats can be merged into. It may be nil.
	orders Orders
}

func newConn(of *peer) *conn {
	c := &conn{id: uuid.New().String(), peer: of, signingRate: rate.NewLimiter(tokenRate, tokenBurst)}
	c.data.shared = &of.queued
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

var errClosedByMaster = errors.New("connection closed by the master")

// NewServer returns a server that isn't the leader yet. If handshake is nil, connections aren't encrypted. Each peer can
// have most connections; see linkv1.Peer.
func NewServer(handshake Handshake, most int, log *slog.Logger) *Server {
	s := &Server{handshake: handshake, log: log, peers: peers{most: most, log: log, open: map[string]*peer{}}}
	s.refusals.Interval = time.Minute
	s.stopped, s.stop = context.WithCancel(context.Background())
	return s
}

// Stop ends every connection, and closes the listeners.
func (s *Server) Stop() {
	s.Follow()
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		_ = l.Close()
	}
}

// Lead starts a term of leadership. The server then welcomes agents and reports them to the handler.
func (s *Server) Lead(epoch uint64, welcome *linkv1.Welcome, h Handler) {
	s.Follow()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = &term{epoch: epoch, welcome: welcome, handler: h, conns: map[string]*conn{}}
}

// Follow ends the term of leadership, if there is one, and all its connections.
func (s *Server) Follow() {
	s.mu.Lock()
	t := s.term
	s.term = nil
	var conns []*conn
	if t != nil {
		for _, c := range t.conns {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.cancel(errClosedByMaster)
	}
}

// find returns a connection and its term. The connection is nil if it has ended.
func (s *Server) find(id string) (*term, *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return nil, nil
	}
	return s.term, s.term.conns[id]
}

// Send queues a message for an agent, and never waits. If the connection has ended, the message is dropped. Send may modify msg,
// so don't use it afterward.
func (s *Server) Send(id string, msg *linkv1.ToAgent) {
	t, c := s.find(id)
	if c == nil {
		return
	}
	msg.Epoch = t.epoch
	size := proto.Size(msg)
	if removed := msg.GetShutdownFramework(); removed != nil {
		c.dropDescription(removed.GetFrameworkId())
	}
	if msg.GetRegistered() != nil || msg.GetRefused() != nil {
		c.feed.accept(msg.GetRegistered().GetAgentId())
	}
	switch {
	case size > linkv1.MaxMessage:
		s.log.Error("dropped a message that is too long for an agent", "conn", id, "type", fmt.Sprintf("%T", msg.Body), "bytes", size)
	case msg.GetOpenTunnel() != nil:
		// Clients can ask for any number of these. If one gets lost, its request times out.
		c.control.push(msg, messageOverhead+size, maxQueuedBytes/2)
	case forControl(msg):
		c.push(s, &c.control, msg, size)
	case c.merge(msg):
	case msg.GetMessage() != nil:
		s.sendToExecutor(c, msg, messageOverhead+size)
	case msg.GetAcknowledge() != nil:
		// These may get lost, too, because the agent repeats its update. They have extra room that framework messages can't take.
		c.data.push(msg, reactionWeight*(itemOverhead+size), maxQueuedBytes/4*3)
	case msg.GetRunTask() != nil, msg.GetRunGroup() != nil:
		c.push(s, &c.data, msg, 0) // the master keeps the task in memory anyway, counts its secrets, and stays within linkv1.MaxTasks
	case msg.GetUpdateFramework() != nil:
		if !c.replace(msg.GetUpdateFramework()) {
			c.push(s, &c.data, msg, 0) // as above
		}
	case isReaction(msg):
		c.push(s, &c.data, msg, reactionWeight*(itemOverhead+size))
	default:
		c.push(s, &c.data, msg, itemOverhead+size)
	}
}

// sendToExecutor queues a framework's message. These may get lost, so they don't count against the agent. Otherwise a framework could get
// it disconnected. A short message for an agent that keeps up is exempt from maxUnsent.
func (s *Server) sendToExecutor(c *conn, msg *linkv1.ToAgent, bytes int) {
	item := queued[*linkv1.ToAgent]{msg: msg, bytes: bytes, release: func() { s.unsent.Add(-int64(bytes)) }}
	full := s.unsent.Add(int64(bytes)) > maxUnsent && (bytes > messageOverhead+shortMessage || c.data.len() > 0)
	if full || !c.data.pushItem(item, maxQueuedBytes/2) {
		item.done()
	}
	if c.ctx.Err() != nil { // forget may have emptied the queue already, and nothing else would release the message
		c.data.discard()
	}
}

// isReaction reports whether an agent can make the master send any number of such messages.
func isReaction(m *linkv1.ToAgent) bool {
	switch body := m.Body.(type) {
	case *linkv1.ToAgent_AcknowledgeOperation, *linkv1.ToAgent_ShutdownFramework, *linkv1.ToAgent_Registered, *linkv1.ToAgent_Refused,
		*linkv1.ToAgent_DocumentsWritten, *linkv1.ToAgent_TokenAnswer:
		return true
	case *linkv1.ToAgent_KillTask:
		return body.KillTask.GetKilledBy() == linkv1.ByMaster
	}
	return false
}

// replace puts a framework's description in place of an older one that is still queued, and reports whether there was
// one. Otherwise a framework that changes its description all the time could get the agent disconnected.
func (c *conn) replace(u *linkv1.UpdateFramework) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.updates[u.GetFrameworkId()]
	if old == nil {
		if c.updates == nil {
			c.updates = map[string]*linkv1.UpdateFramework{}
		}
		c.updates[u.GetFrameworkId()] = u
		return false
	}
	old.FrameworkInfo, old.Subscribed = u.FrameworkInfo, old.Subscribed || u.Subscribed
	return true
}

// dropDescription frees the queued description of a framework that was removed. The agent doesn't need it, and nobody is charged for it anymore.
func (c *conn) dropDescription(framework string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.updates[framework]; old != nil {
		old.FrameworkInfo = nil
	}
}

// next returns the next message to send, or errEmpty.
func (c *conn) next() (proto.Message, error) {
	for {
		msg, err := c.pop()
		c.dequeued(msg)
		if err != nil {
			c.described = nil // an idle connection must not keep it in memory
		} else {
			c.described.omit(msg)
		}
		if u := msg.GetUpdateFramework(); u == nil || u.FrameworkInfo != nil { // see dropDescription
			return msg, err
		}
	}
}

// dequeued must be called before a message is sent. From then on, it doesn't change.
func (c *conn) dequeued(msg *linkv1.ToAgent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := msg.GetUpdateFramework(); u != nil {
		if delete(c.updates, u.GetFrameworkId()); len(c.updates) == 0 {
			c.updates = nil
		}
	}
	c.orders.Forget(msg)
}

// push queues a message, or closes the connection if the agent isn't reading.
func (c *conn) push(s *Server, q *queue[*linkv1.ToAgent], msg *linkv1.ToAgent, size int) {
	if q.push(msg, size, maxQueuedBytes) || c.ctx.Err() != nil {
		return
	}
	if !q.shed(isLosable) || !q.push(msg, size, maxQueuedBytes) {
		s.log.Warn("agent isn't reading its messages; closing the connection", "conn", c.id)
		c.cancel(errClosedByMaster)
	}
}

// isLosable reports whether a message can be dropped to make room for others.
func isLosable(m *linkv1.ToAgent) bool { return m.GetMessage() != nil || m.GetAcknowledge() != nil }

// Close ends a connection after a second, in which queued messages can still be sent.
func (s *Server) Close(id string) {
	if _, c := s.find(id); c != nil {
		c.feed.accept("")
		time.AfterFunc(time.Second, func() { c.cancel(errClosedByMaster) })
	}
}

// open adds a connection and queues the welcome as its first message.
func (s *Server) open(c *conn) (*term, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return nil, status.Error(codes.FailedPrecondition, "this master is not the leader")
	}
	s.term.conns[c.id] = c
	w := &linkv1.Welcome{
		MasterId: s.term.welcome.MasterId, Version: s.term.welcome.Version, Capabilities: []string{linkv1.NewAddresses, linkv1.Tokens},
		MasterInfo: s.term.welcome.MasterInfo, Connection: c.id, AnonymousClients: s.term.welcome.AnonymousClients, NoRoot: s.term.welcome.NoRoot,
	}
	if s.documents != nil {
		w.Capabilities = append(w.Capabilities, linkv1.Documents, linkv1.Settings)
	}
	c.control.push(&linkv1.ToAgent{Epoch: s.term.epoch, Body: &linkv1.ToAgent_Welcome{Welcome: w}}, 0, maxQueuedBytes)
	return s.term, nil
}

// forget ends a connection and reports that to the handler. No other call follows.
func (s *Server) forget(t *term, c *conn) {
	c.cancel(errClosedByMaster)
	c.data.discard()
	t.handler.Gone(c.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(t.conns, c.id)
}

// receive passes the next message to the handler. It returns false if the connection has to end.
func (c *conn) receive(s *Server, h Handler, r *receiver) bool {
	length, err := r.nextMessage()
	if err != nil {
		return false
	}
	data, ticket, err := c.peer.take(c.ctx, r, length)
	if err != nil {
		return false
	}
	defer ticket.Done()
	msg := &linkv1.ToMaster{}
	if decodeChecked(data, msg) != nil {
		return false
	}
	switch msg.Body.(type) {
	case *linkv1.ToMaster_ReadDocuments, *linkv1.ToMaster_WriteDocuments, *linkv1.ToMaster_Revisions:
		return c.receiveShared(s, h, msg)
	case *linkv1.ToMaster_TokenRequest:
		return length <= maxTokenRequest && c.answerToken(s, h, msg.GetTokenRequest())
	}
	// Costly messages keep their seats until they're handled. That limits their memory, and how long calls wait behind them.
	costly := length > shortMessage || msg.GetRegister() != nil
	if c.unsettled += h.Queue(c.id, msg); costly || c.unsettled > maxUnsettled {
		h.Settle()
		c.unsettled = 0
	}
	return true
}
