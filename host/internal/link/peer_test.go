package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// sink is a master that counts messages, and is done with them once settled is closed.
type sink struct {
	counter

	conns    chan string
	received atomic.Int64
	settled  chan struct{}
}

func (s *sink) Connected(conn, _, _ string, _ *linkv1.Hello) { s.open.Add(1); s.conns <- conn }
func (s *sink) Queue(_ string, m *linkv1.ToMaster) int {
	s.received.Add(1)
	return itemOverhead + 100*len(m.GetMessage().GetData())
}
func (s *sink) Settle() { <-s.settled }

func (*sink) Answer(_ context.Context, request string, question []byte, _ func()) ([]byte, error) {
	if time.Sleep(time.Second); request == "ended" {
		return nil, errors.New("the request has ended")
	}
	return append([]byte(request), question...), nil
}

func newSink(t *testing.T) (*Server, *sink) {
	s, m := NewServer(nil, 100, slog.New(slog.DiscardHandler)), &sink{conns: make(chan string, 100), settled: make(chan struct{})}
	s.Lead(1, &linkv1.Welcome{}, m)
	t.Cleanup(s.Stop)
	return s, m
}

// remote is a connection from another host.
type remote struct {
	net.Conn

	host byte
}

func (r remote) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, r.host)} }

// sendFrom connects, reads nothing after the greeting, and sends some data after Hello.
func sendFrom(s *Server, host byte, data []byte) {
	near, far := net.Pipe()
	go s.accept(remote{far, host})
	_, _ = io.CopyN(io.Discard, near, int64(len(greeting)))
	hello, _ := appendMessage([]byte(preface+"\x00"), &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: &linkv1.Hello{}}})
	go near.Write(append(hello, data...))
	synctest.Wait()
}

func frameOf(bytes int) []byte {
	b, _ := appendMessage(nil, &linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{Data: make([]byte, bytes)}}})
	return b
}

func TestUnfinishedMessageDelaysOnlyLongOnesOfItsPeer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		close(m.settled)
		sendFrom(s, 1, appendHeader(nil, frameMessage, linkv1.MaxMessage))
		sendFrom(s, 1, frameOf(linkv1.MaxPrompt))
		if m.received.Load() != 0 {
			t.Error("a peer has more than the longest message on its way")
		}
		sendFrom(s, 1, frameOf(linkv1.MaxPrompt-100))
		sendFrom(s, 2, frameOf(linkv1.MaxPrompt))
		if m.received.Load() != 2 {
			t.Error("a shorter message or another peer has to wait")
		}
		if time.Sleep(patience + time.Second); m.received.Load() != 3 {
			t.Error("the long message still waits")
		}
	})
}

func TestAgentsWaitForTheHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		for range 10 {
			sendFrom(s, 1, frameOf(maxDecoded/2))
		}
		if n := m.received.Load(); n != 1 {
			t.Errorf("the handler has %d long messages of one peer", n)
		}
		sendFrom(s, 2, []byte(strings.Repeat(string(frameOf(0)), 1000)))
		if n := m.received.Load(); n > 2+maxUnsettled/itemOverhead {
			t.Errorf("the handler has %d messages", n)
		}
		close(m.settled)
		if synctest.Wait(); m.received.Load() != 1010 {
			t.Errorf("%d messages have arrived", m.received.Load())
		}
	})
}

// Decoded, short messages can take much memory, too.
func TestShortMessagesOfOnePeerTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		for range 90 {
			sendFrom(s, 1, []byte(strings.Repeat(string(frameOf(shortMessage-100)), 3)))
		}
		if n := m.received.Load(); n > 100*tinyMessage/shortMessage {
			t.Errorf("the handler has %d messages", n)
		}
		close(m.settled)
		if synctest.Wait(); m.received.Load() != 270 {
			t.Errorf("%d messages have arrived", m.received.Load())
		}
	})
}

// busySink is a sink that doesn't finish reading messages until it's settled.
type busySink struct{ *sink }

func (s busySink) Queue(conn string, m *linkv1.ToMaster) int {
	defer s.Settle()
	return s.sink.Queue(conn, m)
}

func TestShortMessagesOfOnePeerTakeOneCPU(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		s.Lead(2, &linkv1.Welcome{}, busySink{m})
		for _, host := range []byte{1, 1, 1, 2} {
			sendFrom(s, host, frameOf(2*tinyMessage))
		}
		if n := m.received.Load(); n != 2 {
			t.Errorf("the handler reads %d messages of two peers at once", n)
		}
		close(m.settled)
		if synctest.Wait(); m.received.Load() != 4 {
			t.Errorf("%d messages have arrived", m.received.Load())
		}
	})
}

func TestAgentCannotProvokeManyUnreadMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		sendFrom(s, 1, nil)
		conn, ack := <-m.conns, &linkv1.AcknowledgeOperation{StatusUuid: make([]byte, 1<<20)}
		for range 20 {
			s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{AcknowledgeOperation: ack}})
		}
		if synctest.Wait(); m.open.Load() != 0 {
			t.Error("the connection is open, with 20 MiB")
		}
	})
}

// Any framework can acknowledge updates on any agent, hundreds in one request.
func TestAcknowledgementsCannotDisconnectAgent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		sendFrom(s, 1, nil)
		conn := <-m.conns
		for range 2 * maxQueued {
			s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{}}})
		}
		s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{}}})
		if synctest.Wait(); m.open.Load() != 1 {
			t.Error("the connection was closed")
		}
	})
}

func TestUnreadMessagesOfOnePeerAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		send := func(host byte, megabytes int) {
			sendFrom(s, host, nil)
			conn, kill := <-m.conns, &linkv1.KillTask{KillPolicy: make([]byte, 1<<20)}
			for range megabytes {
				s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: kill}})
			}
			synctest.Wait()
		}
		send(1, 40)
		if send(1, 40); m.open.Load() != 1 {
			t.Errorf("%d connections are open, with 40 MiB each", m.open.Load())
		}
		send(2, 40)
		if send(1, 20); m.open.Load() != 3 {
			t.Error("the messages for another peer or a closed connection count")
		}
	})
}

func TestQuestionsInTunnel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		questions, answers := newAsker(), &answerer{peer: newPeer(1, newIntake()), handler: &sink{}, busy: make(chan struct{}, maxAsking)}
		agent, master := newTunnel(t.Context(), newReceiver(near), questions.answered), newTunnel(t.Context(), newReceiver(far), answers.answer)
		go io.Copy(io.Discard, agent)
		go io.Copy(io.Discard, master)
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := questions.ask(impatient, agent, "left", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a question that nobody waits for: %v", err)
		}
		for n := range 3 * maxAsking {
			go func() {
				question := strings.Repeat("x", n*n<<13)
				if got, err := questions.ask(t.Context(), agent, "r", []byte(question)); string(got) != "r"+question {
					t.Errorf("question %d: got %d bytes and %v", n, len(got), err)
				}
			}()
		}
		if _, err := questions.ask(t.Context(), agent, "ended", nil); err == nil || err.Error() != "the request has ended" {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Minute)
		_ = master.Close()
		synctest.Wait()
		if _, err := questions.ask(t.Context(), agent, "r", nil); !errors.Is(err, errTunnelClosed) {
			t.Errorf("in a closed tunnel: %v", err)
		}
	})
}

func TestConnectionFreesTheRoomOfSentUpdates(t *testing.T) {
	t.Parallel()
	c := newConn(newPeer(1, newIntake()))
	msg := &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkId: "f"}}}
	for range 2 {
		if c.replace(msg.GetUpdateFramework()) {
			t.Fatal("an update has replaced one that isn't queued")
		}
		if c.dequeued(msg); c.updates != nil {
			t.Fatal("the connection keeps an empty map, which never shrinks")
		}
	}
}

// Each peer has its own limit, so only Reserve limits what a tenant sends to many slow agents.
func TestMessagesToExecutorsAreReservedUntilSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const agents, most = 10, 6
		s, m := newSink(t)
		var held atomic.Int64
		s.Reserve = func(string, int) func() {
			if held.Load() == most {
				return nil
			}
			held.Add(1)
			return func() { held.Add(-1) }
		}
		send := func(conn string, bytes int) {
			s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{Data: make([]byte, bytes)}}})
			synctest.Wait()
		}
		check := func(when string, want int64) {
			t.Helper()
			if synctest.Wait(); held.Load() != want {
				t.Errorf("%s: %d messages are reserved, want %d", when, held.Load(), want)
			}
		}

		near, far := net.Pipe()
		go s.accept(remote{far, 100})
		_, _ = io.CopyN(io.Discard, near, int64(len(greeting)))
		hello, _ := appendMessage([]byte(preface+"\x00"), &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: &linkv1.Hello{}}})
		_, _ = near.Write(hello)
		go io.CopyN(io.Discard, near, pieceSize)
		send(<-m.conns, 2*pieceSize)
		check("while one is being written", 1)
		go io.Copy(io.Discard, near)
		check("after it was read", 0)

		queued := 0
		for host := range byte(agents) {
			sendFrom(s, host, nil)
			conn := <-m.conns
			send(conn, 1)
			_, c := s.find(conn)
			queued += c.data.len()
		}
		if check("with slow agents", most); queued != most {
			t.Errorf("%d messages wait, want %d", queued, most)
		}
		s.Stop()
		check("after the connections have ended", 0)
	})
}

func TestDroppedMessagesToExecutorsAreReleased(t *testing.T) {
	t.Parallel()
	held, c := 0, newConn(newPeer(1, newIntake()))
	c.data.wake = func() {}
	s := &Server{Reserve: func(string, int) func() { held++; return func() { held-- } }}
	msg := &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{}}}
	for range 3 {
		s.sendToExecutor(c, msg, maxQueuedBytes/2)
	}
	if held != 1 {
		t.Errorf("the queue has room for one message, but %d are reserved", held)
	}
	if c.data.shed(isLosable); held != 0 {
		t.Error("a message that has made room for others is still reserved")
	}
	c.cancel(nil)
	if s.sendToExecutor(c, msg, 1); held != 0 {
		t.Error("a message for a connection that has ended is still reserved")
	}
}

// The decoder skips groups recursively, so these would leave each of a peer's connections with a large stack.
func TestNestedGroupsAreRefused(t *testing.T) {
	t.Parallel()
	const depth, field = 2000, 1000
	data := slices.Concat(
		bytes.Repeat(protowire.AppendTag(nil, field, protowire.StartGroupType), depth),
		bytes.Repeat(protowire.AppendTag(nil, field, protowire.EndGroupType), depth),
	)
	if err := decodeChecked(data, &linkv1.ToMaster{}); err == nil {
		t.Error("the message was decoded")
	}
}
