package link

import (
	"bytes"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// named is a connection that reports the given remote address.
type named struct {
	net.Conn

	address net.Addr
}

func (n named) RemoteAddr() net.Addr { return n.address }

func framesOf(all ...*linkv1.ToMaster) (b []byte) {
	for _, m := range all {
		b, _ = appendMessage(b, m)
	}
	return b
}

// greetFrom connects, and sends Hello and some data.
func greetFrom(s *Server, address net.Addr, data []byte) *receiver {
	near, far := net.Pipe()
	go s.accept(named{far, address})
	r := newReceiver(near)
	_, _ = r.take(len(greeting))
	current := &linkv1.Hello{Capabilities: linkv1.AgentCapabilities()}
	hello := append([]byte(preface+"\x00"), framesOf(&linkv1.ToMaster{Body: &linkv1.ToMaster_Hello{Hello: current}})...)
	go (&net.Buffers{hello, data}).WriteTo(near)
	return r
}

// However slow the state machine is, the master holds only a few registrations in memory, still admits frameworks' calls,
// and loses no message.
func TestThousandsOfAgentsReturnAtOnce(t *testing.T) {
	t.Parallel()
	const agents = returningAgents
	tasks := slices.Repeat([]*linkv1.Task{{TaskInfo: make([]byte, 500)}}, 40)
	data := append(framesOf(&linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{Tasks: tasks}}}), frameOf(1)...)
	for name, address := range map[string]func(int) net.Addr{
		"one peer":   func(int) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} },
		"many peers": func(n int) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, byte(n>>8), byte(n))} },
		"socket":     func(int) net.Addr { return &net.UnixAddr{Name: "@"} },
	} {
		synctest.Test(t, func(t *testing.T) {
			s, m := newSink(t)
			s.peers.most = agents
			for n := range agents {
				greetFrom(s, address(n), data)
			}
			time.Sleep(3 * admit.MaxWait)
			if n := m.received.Load(); n == 0 || n > 300 {
				t.Errorf("%s: the handler has %d registrations", name, n)
			}
			ticket, err := s.Gate.Admit(t.Context(), admit.Agents, "spark", 1<<20)
			if ticket.Done(); err != nil {
				t.Errorf("%s: a framework's call: %v", name, err)
			}
			close(m.settled)
			if synctest.Wait(); m.received.Load() != 2*agents || m.open.Load() != agents {
				t.Errorf("%s: %d messages have arrived, and %d agents are connected", name, m.received.Load(), m.open.Load())
			}
		})
	}
}

func TestFloodOfOnePeerDelaysNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		for range 20 {
			sendFrom(s, 1, frameOf(2<<20))
		}
		if n := m.received.Load(); n != 2 {
			t.Errorf("the handler has %d long messages of one peer, want 2", n)
		}
		sendFrom(s, 2, bytes.Repeat(frameOf(0), 1000))
		if n := m.received.Load() - 2; n != 1+maxUnsettled/itemOverhead {
			t.Errorf("the handler has %d short messages of another peer", n)
		}
		close(m.settled)
		if synctest.Wait(); m.received.Load() != 1020 {
			t.Errorf("%d messages have arrived", m.received.Load())
		}
	})
}

func TestUnfinishedMessagesGiveWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		limits := admit.Defaults()
		limits.Memory = 4 * linkv1.MaxMessage
		s.Gate = admit.New(limits)
		close(m.settled)
		unfinished := func(n int) {
			for range n {
				sendFrom(s, 1, appendHeader(nil, frameMessage, linkv1.MaxMessage))
			}
		}
		unfinished(3)
		sendFrom(s, 1, frameOf(linkv1.MaxPart))
		if time.Sleep(2 * slowMessage); m.received.Load() != 1 || m.open.Load() != 4 {
			t.Errorf("behind slow messages of its own peer, %d have arrived on %d connections", m.received.Load(), m.open.Load())
		}
		unfinished(1)
		time.Sleep(2 * slowMessage)
		if sendFrom(s, 2, frameOf(linkv1.MaxPart)); m.received.Load() != 2 || m.open.Load() != 5 {
			t.Errorf("with a full ledger, %d have arrived, and %d connections are open; want one closed", m.received.Load(), m.open.Load())
		}
	})
}
