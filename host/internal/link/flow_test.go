package link

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// laggard is an agent that doesn't finish processing its messages until the settled channel is closed.
type laggard struct {
	idler

	got     []*linkv1.ToAgent
	settled chan struct{}
}

func (l *laggard) Received(_ string, msg *linkv1.ToAgent) { l.got = append(l.got, msg) }
func (l *laggard) Settle(context.Context)                 { <-l.settled }

// greeter holds the greeting back and sends it with the next write. Otherwise, both ends would block, because both
// write first and a pipe has no buffer.
type greeter struct {
	net.Conn

	pending []byte
}

func (g *greeter) Write(b []byte) (n int, err error) {
	if g.pending = append(g.pending, b...); string(b) != greeting {
		_, err = g.Conn.Write(g.pending)
		g.pending = nil
	}
	return len(b), err
}

func pipeTo(t *testing.T, s *Server, a Agent) *Client {
	c := NewClient([]string{"m"}, func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go s.accept(&greeter{Conn: remote{far, 1}})
		return near, nil
	}, a, slog.New(slog.DiscardHandler))
	go c.Run(t.Context())
	synctest.Wait()
	return c
}

func TestAgentStopsReadingWhileItIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const launches = 5000
		s, m := newSink(t)
		a := &laggard{settled: make(chan struct{})}
		pipeTo(t, s, a)
		conn := <-m.conns
		for n := range uint64(launches) {
			s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{Number: n, FrameworkInfo: fmt.Appendf(nil, "%0100d", n%2)}}})
		}
		if synctest.Wait(); len(a.got) > maxAhead/messageOverhead {
			t.Errorf("the agent has %d unhandled messages", len(a.got))
		}
		s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}})
		close(a.settled)
		synctest.Wait()
		ping := slices.IndexFunc(a.got, func(m *linkv1.ToAgent) bool { return m.GetPing() != nil })
		if ping < 0 || ping > launches/5 || len(a.got) != launches+1 {
			t.Fatalf("the ping is message %d of %d", ping, len(a.got))
		}
		for n, msg := range slices.Delete(a.got, ping, ping+1) {
			if run := msg.GetRunTask(); run.GetNumber() != uint64(n) || &run.FrameworkInfo[0] != &a.got[n%2].GetRunTask().FrameworkInfo[0] {
				t.Fatalf("launch %d is out of order, or has its own copy of the framework", n)
			}
		}
	})
}

func TestExecutorsWaitForASlowMaster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const messages = 100
		s, m := newSink(t)
		c, sent, data := pipeTo(t, s, idler{}), make(chan struct{}, messages), make([]byte, 1<<20)
		conn := <-m.conns
		go func() {
			for n := 0; n < messages && c.AwaitRoom(t.Context()) == nil; n++ {
				c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{Data: data}}})
				sent <- struct{}{}
			}
		}()
		if synctest.Wait(); len(sent) > 2+fullQueue/len(data) {
			t.Errorf("%d messages were sent while the master wasn't reading", len(sent))
		}
		close(m.settled)
		if synctest.Wait(); m.received.Load() != messages {
			t.Errorf("%d of %d messages have arrived", m.received.Load(), messages)
		}
	})
}
