package strangers

import (
	"fmt"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
)

// pacedClients is a paced listener with clients that each send one byte.
type pacedClients struct {
	*Listener

	all []net.Conn
	// working has the connections that have read their byte, and failed those that couldn't.
	working, failed chan net.Conn
}

func newPacedClients(n int, hostOf func(int) string) pacedClients {
	l := &pipes{}
	p := pacedClients{working: make(chan net.Conn, n), failed: make(chan net.Conn, n)}
	p.Listener = Limit(l, Budget{Each: 1, Total: n, Paced: true})
	var clients []net.Conn
	for i := range n {
		client, server := net.Pipe()
		l.next, clients = from{server, hostOf(i)}, append(clients, client)
		c, _ := p.Accept()
		p.all = append(p.all, c)
		go func() {
			if _, err := c.Read(make([]byte, 1)); err != nil {
				p.failed <- c
				return
			}
			p.working <- c
		}()
	}
	for _, client := range clients {
		_, _ = client.Write([]byte{0})
		_ = client.Close()
	}
	synctest.Wait()
	return p
}

// Many sources together get a limited number of turns, and each way to end a turn lets one more connection work.
func TestTurnsAreLimitedAndEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ends := map[string]func(net.Conn){
			"Read":      func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) },
			"Write":     func(c net.Conn) { _, _ = c.Write([]byte{0}) },
			"Close":     func(c net.Conn) { _ = c.Close() },
			"Trust":     func(c net.Conn) { Trust(c) },
			"EndPacing": EndPacing,
		}
		most := turnsInTotal * runtime.GOMAXPROCS(0)
		p := newPacedClients(most+len(ends), func(i int) string { return fmt.Sprintf("10.0.%d.%d", i/256, i%256) })
		for name, end := range ends {
			end(<-p.working)
			if synctest.Wait(); len(p.working) != most {
				t.Fatalf("after %s, %d connections are at work, want %d", name, len(p.working), most)
			}
		}
	})
}

// A connection that the budget closes leaves the line, so that its memory is freed. One that is at work keeps its turn.
func TestClosedConnectionsLeaveTheLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		most := turnsPerSource * runtime.GOMAXPROCS(0)
		p := newPacedClients(most+10, func(int) string { return "10.0.0.1" })
		for p.CloseOne() {
			synctest.Wait()
		}
		if len(p.working) != most || len(p.failed) != 10 {
			t.Errorf("%d connections are at work and %d have left, want %d and 10", len(p.working), len(p.failed), most)
		}
	})
}

// A timeout can close a connection just as its turn comes. If that turn were lost, the listener would soon have none left.
func TestClosedConnectionsKeepNoTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for range 100 {
			p := newPacedClients(2*turnsPerSource*runtime.GOMAXPROCS(0), func(int) string { return "10.0.0.1" })
			for _, c := range p.all {
				_ = c.Close()
			}
			if synctest.Wait(); len(p.turns) > 0 {
				t.Fatalf("%d turns never end", len(p.turns))
			}
		}
	})
}

// One machine can use a whole IPv6 network, which has many sources.
func TestOneNetworkLeavesTurnsToOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPacedClients(2*turnsInTotal*runtime.GOMAXPROCS(0), func(i int) string { return fmt.Sprintf("2001:db8::%x", i) })
		if want := turnsPerSource * runtime.GOMAXPROCS(0); len(p.working) != want {
			t.Errorf("%d connections are at work, want %d", len(p.working), want)
		}
		for _, c := range p.all {
			_ = c.Close()
		}
	})
}
