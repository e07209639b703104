package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// The shortest and the longest wait between attempts to reach a master.
const (
	minRedial = 50 * time.Millisecond
	maxRedial = 5 * time.Second
)

var errClosedByAgent = errors.New("connection closed by the agent")

// Agent handles the events of an agent's connection. Its methods are called one at a time.
type Agent interface {
	// Hello returns the first message of a new connection.
	Hello() *linkv1.Hello
	// Welcomed reports a new connection to the leading master, which was reached through this address.
	Welcomed(conn, master string, epoch uint64, w *linkv1.Welcome)
	// Received reports any other message.
	Received(conn string, msg *linkv1.ToAgent)
	// Gone reports that the connection has ended.
	Gone(conn string)
}

// SlowAgent is an Agent that handles messages after Received has returned. The Client stops reading while it's behind, so the rest waits
// in the master, where repeats are merged and pings go first.
type SlowAgent interface {
	// Settle waits until the agent is done with the messages that it has received so far, or until ctx ends.
	Settle(ctx context.Context)
}

// Dial connects to the leading master, which it finds with the help of the master at an address. While there's no
// leader, it returns an error with the code FAILED_PRECONDITION.
type Dial func(ctx context.Context, master string) (net.Conn, error)

type lostKey struct{}

// LostMaster reports whether the Dial with this context is the first since a master closed the agent's connection or fell silent.
func LostMaster(ctx context.Context) bool { return ctx.Value(lostKey{}) != nil }

// Client keeps an agent connected to the leading master. Its methods are safe for concurrent use.
type Client struct {
	// KnownMasters returns the masters that the agent knows by now, including those that joined after it started. Set it before Run, or
	// leave it nil.
	KnownMasters func() []string

	masters []string
	dial    Dial
	agent   Agent
	log     *slog.Logger
	// subscriber is nil without Subscribe.
	subscriber *Subscriber
	// epoch is the latest that the agent has seen. Only Run uses it.
	epoch uint64

	mu      sync.Mutex
	live    *connection
	lastErr error // why the last attempt to reach a master failed; nil after a success
}

type connection struct {
	id            string
	master        string // the address that was dialed
	control, data queue[*linkv1.ToMaster]
	cancel        context.CancelCauseFunc
	over          chan struct{} // closed when the connection has ended
	// written gets the answer to WriteDocuments.
	written chan *linkv1.DocumentsWritten
	// subscriber is nil unless both ends have documents.
	subscriber *Subscriber
	// takesSettings is set if the master has the capability linkv1.Settings.
	takesSettings bool
	// tokens is nil if the master signs none.
	tokens *slots[*linkv1.TokenAnswer]
}

// next returns the next message to send, errEmpty or errFinished.
func (s *connection) next() (proto.Message, error) {
	if msg, err := s.control.pop(); err == nil {
		return msg, nil
	}
	return s.data.pop()
}

// updateKey identifies a status update. Executors choose their UUIDs, so those alone don't.
type updateKey struct {
	framework, uuid string
	latest          int32
	checksum        uint32
}

// NewClient returns a client that tries the masters at these addresses in turn.
func NewClient(masters []string, dial Dial, a Agent, log *slog.Logger) *Client {
	return &Client{masters: masters, dial: dial, agent: a, log: log}
}

// Run keeps the agent connected until ctx ends.
func (c *Client) Run(ctx context.Context) {
	if c.subscriber != nil {
		var saving sync.WaitGroup
		saving.Go(func() { c.subscriber.run(ctx) })
		defer saving.Wait()
	}
	wait := backoff.Backoff{First: minRedial, Last: maxRedial}
	logged := map[string]string{} // the last error of each address, so that it's logged only once
	for next, lost := 0, false; ctx.Err() == nil; next++ {
		addr := c.masters[next%len(c.masters)]
		welcomed, err := c.connect(ctx, addr, lost)
		lost = welcomed && !errors.Is(err, errClosedByAgent)
		switch {
		case ctx.Err() != nil:
			return
		case welcomed:
			if lost { // if the agent closed it, it may do so again at once
				wait.Reset()
			}
			clear(logged)
			c.log.Info("connection to master ended", "master", addr, "cause", status.Convert(err).Message())
		default:
			c.failed(addr, err)
			level := slog.LevelDebug
			text := status.Convert(err).Message()
			if logged[addr] != text {
				logged[addr], level = text, slog.LevelWarn
				if status.Code(err) == codes.FailedPrecondition { // the master is up, but there's no leader yet, as when the cluster starts
					level = slog.LevelInfo
				}
			}
			c.log.Log(ctx, level, "cannot connect to master", "master", addr, "error", text)
			if (next+1)%len(c.masters) != 0 {
				continue // wait only once in each round
			}
		}
		half := wait.Next() / 2
		_ = backoff.Sleep(ctx, half+rand.N(half)) // at random, so that agents don't all come back at once
	}
}

// Send queues a message on a connection, and never waits. If the connection has ended, the message is dropped.
func (c *Client) Send(conn string, msg *linkv1.ToMaster) {
	s := c.connection(conn)
	if s == nil {
		return
	}
	if size := proto.Size(msg); size > linkv1.MaxMessage {
		c.log.Error("dropped a message that is too long for the master", "type", fmt.Sprintf("%T", msg.Body), "bytes", size)
		return
	}
	s.push(msg)
}

func (s *connection) push(msg *linkv1.ToMaster) {
	q := &s.data
	if toControl(msg) {
		q = &s.control
	}
	if m := msg.GetMessage(); m != nil {
		// These may get lost, and fill only a part of the queue. Otherwise an executor could get its agent disconnected.
		q.push(msg, messageOverhead+len(m.GetData()), maxQueuedBytes/2)
		return
	}
	// Updates are repeated whenever their framework subscribes.
	if u := msg.GetUpdate(); len(u.GetUuid()) > 0 {
		if !q.pushOnce(msg, updateKey{u.GetFrameworkId(), string(u.GetUuid()), u.GetLatestState(), crc32.ChecksumIEEE(u.GetStatus())}) {
			s.cancel(errClosedByAgent)
		}
		return
	}
	// Sizes don't count here: what an agent sends is limited by what it runs, and reconnecting wouldn't make it less.
	if !q.push(msg, 0, maxQueuedBytes) {
		s.cancel(errClosedByAgent)
	}
}

// AwaitRoom waits while too many messages of executors are waiting for the master. It doesn't wait without a connection. It returns an error
// only if ctx ends first.
func (c *Client) AwaitRoom(ctx context.Context) error {
	s := c.current()
	if s == nil {
		return nil
	}
	if room := s.data.full(); room != nil {
		select {
		case <-room:
		case <-s.over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Redial closes a connection. Run then dials again.
func (c *Client) Redial(conn string) {
	if s := c.connection(conn); s != nil {
		s.cancel(errClosedByAgent)
	}
}

// Finish ends the present connection once the master has read everything that was sent. It waits for that until ctx
// ends. It's for an agent that is about to exit; otherwise, Run dials again.
func (c *Client) Finish(ctx context.Context) {
	s := c.current()
	if s == nil {
		return
	}
	s.data.finish()
	select {
	case <-s.over:
	case <-ctx.Done():
	}
}

// current returns the present connection, or nil.
func (c *Client) current() *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.live
}

func (c *Client) connection(id string) *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.live == nil || c.live.id != id {
		return nil
	}
	return c.live
}

// connect runs one connection until it ends. It reports whether a master welcomed the agent.
func (c *Client) connect(ctx context.Context, addr string, lost bool) (welcomed bool, err error) {
	dialing := ctx
	if lost {
		dialing = context.WithValue(ctx, lostKey{}, true)
	}
	conn, err := c.dial(dialing, addr)
	if err != nil {
		return false, err
	}
	conn = shortRecords{conn}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(errClosedByAgent)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r := newReceiver(conn)
	first, err := c.greet(r)
	if err != nil {
		return false, err
	}
	s := &connection{id: first.GetWelcome().GetConnection(), master: addr, cancel: cancel, over: make(chan struct{})}
	// The state machine ignores a former leader, but documents don't pass through it.
	c.epoch = max(c.epoch, first.Epoch)
	if c.subscriber != nil && first.Epoch == c.epoch && slices.Contains(first.GetWelcome().GetCapabilities(), linkv1.Documents) {
		s.subscriber, s.written = c.subscriber, make(chan *linkv1.DocumentsWritten, 1)
		s.takesSettings = slices.Contains(first.GetWelcome().GetCapabilities(), linkv1.Settings)
		defer c.subscriber.use(nil)
	}
	s.tokens = newSlots[*linkv1.TokenAnswer](maxTokenRequests)
	out := &sender{conn: conn, next: s.next, fail: cancel, quiet: heartbeat}
	s.control.wake, s.data.wake = out.wake, out.wake
	out.start()
	defer out.timer.Stop()
	c.use(s)
	c.agent.Welcomed(s.id, addr, first.Epoch, first.GetWelcome())
	cancel(c.receive(ctx, s, r))
	close(s.over)
	c.use(nil)
	c.agent.Gone(s.id)
	return true, context.Cause(ctx)
}

func (c *Client) use(s *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live, c.lastErr = s, nil
}

func (c *Client) failed(addr string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastErr = fmt.Errorf("connect to master %s: %w", addr, err)
}

// LastError returns why the last attempt to reach a master failed, or nil if it succeeded.
func (c *Client) LastError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastErr
}

// greet sends Hello, and returns the master's Welcome.
func (c *Client) greet(r *receiver) (*linkv1.ToAgent, error) {
	own := c.agent.Hello()
	c.epoch = max(c.epoch, own.GetEpoch())
	own.Capabilities = append(own.Capabilities, linkv1.AgentCapabilities()...)
	// Even a single master has to send frequent heartbeats, because others may join while the connection lasts.
	hello, err := appendMessage(append([]byte(preface), byte(failoverHeartbeat.Seconds())), &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: own}})
	if err != nil {
		return nil, fmt.Errorf("encode Hello: %w", err)
	}
	if err := r.begin(hello); err != nil {
		return nil, err
	}
	first, _, err := readFromMaster(r)
	if err == nil && first.GetWelcome() == nil {
		err = fmt.Errorf("the master answered Hello with %T", first.Body)
	}
	r.patience, r.waitsLonger = failoverPatience, c.hasOneMaster
	return first, cmp.Or(err, version.CheckPeer("the master", first.GetWelcome().GetVersion()))
}

// hasOneMaster reports whether the agent knows of no master that could take over.
func (c *Client) hasOneMaster() bool {
	return len(c.masters) == 1 && (c.KnownMasters == nil || len(c.KnownMasters()) <= 1)
}

// begin sends the agent's first bytes, and reads the master's greeting.
func (r *receiver) begin(first []byte) error {
	r.patience = helloTimeout
	_, _ = r.conn.Write(first) // if this fails, reading says why
	if got, err := r.take(len(greeting)); err != nil {
		return fmt.Errorf("wait for the master's greeting: %w", err)
	} else if string(got) != greeting {
		return errors.New("the master is older than this agent: upgrade the masters first")
	}
	return nil
}

// readFromMaster returns the next message and its length.
func readFromMaster(r *receiver) (*linkv1.ToAgent, int, error) {
	length, err := r.nextMessage()
	if errors.Is(err, io.EOF) {
		err = errClosedByMaster
	}
	if err != nil {
		return nil, 0, err
	}
	data, err := r.take(length)
	if err != nil {
		return nil, 0, err
	}
	msg := &linkv1.ToAgent{}
	return msg, length, proto.Unmarshal(data, msg)
}

// receive passes messages to the agent until the connection ends, and returns why it did.
func (c *Client) receive(ctx context.Context, s *connection, r *receiver) error {
	var described lastDescription
	var copies frameworkCopies
	slow, _ := c.agent.(SlowAgent)
	for ahead := 0; ; {
		msg, length, err := readFromMaster(r)
		if err != nil {
			return err
		}
		if open := msg.GetOpenTunnel(); open != nil {
			go c.tunnel(ctx, s.master, open.GetTicket())
			continue
		}
		if answer := msg.GetTokenAnswer(); answer != nil {
			s.tokens.deliver(answer.GetSlot(), answer)
			continue
		}
		if s.subscriber != nil && s.subscriber.receive(s, msg) {
			continue
		}
		described.restore(msg)
		copies.share(msg)
		c.agent.Received(s.id, msg)
		if ahead += messageOverhead + length; slow != nil && ahead > maxAhead {
			slow.Settle(ctx)
			ahead = 0
		}
	}
}
