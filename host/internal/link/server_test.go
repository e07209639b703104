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
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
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
	s, m := NewServer(nil, 100, slog.New(slog.DiscardHandler)), &sink{conns: make(chan string, 10_000), settled: make(chan struct{})}
	s.Gate = admit.New(admit.Defaults())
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
	current := &linkv1.Hello{Capabilities: linkv1.AgentCapabilities()}
	hello, _ := appendMessage([]byte(preface+"\x00"), &linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: current}})
	go near.Write(append(hello, data...))
	synctest.Wait()
}

func frameOf(bytes int) []byte {
	b, _ := appendMessage(nil, &linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{Data: make([]byte, bytes)}}})
	return b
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
		questions, answers := newAsker(), &answerer{peer: &peer{}, handler: &sink{}, busy: make(chan struct{}, maxAsking)}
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
	c := newConn(&peer{})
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

// Each peer has its own limit, but a tenant can send to many slow agents.
func TestMessagesToExecutorsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		data := make([]byte, linkv1.MaxPart)
		send := func(host byte, n int, data []byte) (queued int) {
			sendFrom(s, host, nil)
			conn := <-m.conns
			for range n {
				s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{Data: data}}})
			}
			_, c := s.find(conn)
			return c.data.len()
		}
		queued := 0
		for host := range byte(20) {
			queued += send(host, 10, data)
		}
		if want := maxUnsent/len(data) - 1; queued != want || m.open.Load() != 20 {
			t.Errorf("%d messages wait for %d agents, want %d for 20", queued, m.open.Load(), want)
		}
		send(20, 2000, nil)
		if n := send(21, 2, nil); n != 1 {
			t.Errorf("at the limit, an idle agent got %d short messages, want 1", n)
		}
		s.Stop()
		if synctest.Wait(); s.unsent.Load() != 0 {
			t.Errorf("%d bytes still count after the connections have ended", s.unsent.Load())
		}
	})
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
