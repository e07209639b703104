package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// Ask sends a question about a request in a tunnel to the master, and returns the answer.
type Ask = func(ctx context.Context, request string, question []byte) ([]byte, error)

// TunnelAgent is an Agent that serves requests of the master's clients.
type TunnelAgent interface {
	// Tunnel serves a tunnel until ctx ends. Answers arrive only while it reads conn. It's called in a goroutine of its own.
	Tunnel(ctx context.Context, conn net.Conn, ask Ask)
}

// TunnelHandler is a Handler that answers what a TunnelAgent asks.
type TunnelHandler interface {
	// Answer is the other end of Ask. Calls are concurrent, and may come from any agent. The question keeps its
	// seats at the gate until Answer returns or calls admitted. Answer must call admitted before it blocks.
	Answer(ctx context.Context, request string, question []byte, admitted func()) ([]byte, error)
}

// awaited is a tunnel that the master has asked for.
type awaited struct {
	conn   *conn
	term   *term
	opened chan net.Conn
	left   <-chan struct{} // closed when nobody waits any more
}

var errNotConnected = errors.New("it isn't connected")

// OpenTunnel asks the agent at the other end of a connection to dial a second one, and returns that. So what goes through
// a tunnel never delays messages. The tunnel ends with the first connection, or when the caller closes it. The
// agent's questions are answered only while the caller reads.
func (s *Server) OpenTunnel(ctx context.Context, id string) (net.Conn, error) {
	t, c := s.find(id)
	if c == nil {
		return nil, errNotConnected
	}
	ctx, cancel := context.WithTimeoutCause(ctx, helloTimeout, fmt.Errorf("it didn't answer within %s", helloTimeout))
	defer cancel()
	ticket, a := uuid.New().String(), awaited{conn: c, term: t, opened: make(chan net.Conn), left: ctx.Done()}
	s.tickets.Store(ticket, a)
	defer s.tickets.Delete(ticket)
	s.Send(id, &linkv1.ToAgent{Body: &linkv1.ToAgent_OpenTunnel{OpenTunnel: &linkv1.OpenTunnel{Ticket: ticket}}})
	select {
	case tunnel := <-a.opened:
		return tunnel, nil
	case <-c.ctx.Done():
		return nil, errNotConnected
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// acceptTunnel passes a new connection to the caller of OpenTunnel.
func (s *Server) acceptTunnel(r *receiver, ticket string) error {
	found, _ := s.tickets.LoadAndDelete(ticket)
	a, ok := found.(awaited)
	if !ok {
		return status.Error(codes.NotFound, "the master isn't waiting for this tunnel")
	}
	answers := &answerer{peer: a.conn.peer, busy: make(chan struct{}, maxAsking)}
	answers.handler, _ = a.term.handler.(TunnelHandler)
	t := newTunnel(a.conn.ctx, r, answers.answer)
	select {
	case a.opened <- t:
	case <-a.left:
		_ = t.Close()
	}
	return nil
}

// tunnel opens a tunnel and serves it until it ends.
func (c *Client) tunnel(ctx context.Context, master, ticket string) {
	agent, ok := c.agent.(TunnelAgent)
	if !ok {
		return
	}
	r, err := c.open(ctx, master, ticket)
	for i := 0; err != nil && i < len(c.masters); i++ { // the master that knew the way to the leader may be down by now
		r, err = c.open(ctx, c.masters[i], ticket)
	}
	if err != nil {
		c.log.Warn("cannot open a connection for the master's clients", "master", master, "error", err)
		return
	}
	questions := newAsker()
	t := newTunnel(ctx, r, questions.answered)
	defer t.Close()
	agent.Tunnel(t.ctx, t, func(ctx context.Context, request string, question []byte) ([]byte, error) {
		answer, err := questions.ask(ctx, t, request, question)
		if err != nil {
			return nil, fmt.Errorf("ask the master: %w", err)
		}
		return answer, nil
	})
}

// open dials the leading master for a tunnel.
func (c *Client) open(ctx context.Context, addr, ticket string) (*receiver, error) {
	conn, err := c.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	r := newReceiver(conn)
	if err := r.begin(append(appendHeader([]byte(preface+"\x00"), frameTicket, len(ticket)), ticket...)); err != nil {
		_ = conn.Close()
		return nil, err
	}
	r.patience = 0
	return r, conn.SetReadDeadline(time.Time{})
}

// tunnel is either end of a connection that carries a stream of bytes, and questions with their answers in between. Its user has
// to notice if the other end is silent. Every error ends it.
type tunnel struct {
	net.Conn

	ctx    context.Context //nolint:containedctx // ends with the tunnel
	cancel context.CancelFunc
	r      *receiver
	// other reads the rest of a frame that isn't data.
	other func(t *tunnel, kind byte, length int) error
	// unread is what is left of the current data frame.
	unread  int
	writing sync.Mutex
}

// newTunnel returns a tunnel that lasts until ctx ends.
func newTunnel(ctx context.Context, r *receiver, other func(*tunnel, byte, int) error) *tunnel {
	t := &tunnel{Conn: r.conn, r: r, other: other}
	t.ctx, t.cancel = context.WithCancel(ctx)
	context.AfterFunc(t.ctx, func() { _ = r.conn.Close() })
	return t
}

// Close implements net.Conn. It never waits.
func (t *tunnel) Close() error {
	t.cancel()
	return nil
}

// Read implements net.Conn, for one goroutine at a time.
func (t *tunnel) Read(b []byte) (n int, err error) {
	for t.unread == 0 && err == nil {
		err = t.nextFrame()
	}
	if err == nil {
		n, err = t.r.in.Read(b[:min(len(b), t.unread)])
		t.unread -= n
	}
	if err != nil {
		t.cancel()
	}
	return n, err
}

func (t *tunnel) nextFrame() error {
	kind, length, err := t.r.header(linkv1.MaxMessage)
	if err != nil {
		return err
	}
	if kind != frameData {
		return t.other(t, kind, length)
	}
	t.unread = length
	return nil
}

// Write implements net.Conn.
func (t *tunnel) Write(b []byte) (n int, _ error) {
	for piece := range slices.Chunk(b, 2*pieceSize-headerSize) {
		if err := t.send(frameData, nil, piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

// send writes a frame that has two parts.
func (t *tunnel) send(kind byte, first, rest []byte) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	buffer := takeBuffer()
	defer buffers.Put(buffer)
	_, err := t.Conn.Write(append(append(appendHeader(buffer[:0], kind, len(first)+len(rest)), first...), rest...))
	if err != nil {
		_ = t.Conn.Close() // at once, so that nothing follows half a frame
		t.cancel()
	}
	return err
}
