package transport

import (
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func loopbackListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestAgentReturnsToKnownListeners(t *testing.T) {
	t.Parallel()
	f := &Finder{masters: 3}
	var got []bool
	for range 7 {
		got = append(got, f.knocksNext())
		f.dialed = time.Now()
	}
	if want := []bool{true, true, false, false, false, true, true}; !slices.Equal(got, want) {
		t.Errorf("attempts start with the listeners: %v, want %v", got, want)
	}
}

func TestFrozenMastersDontHideTheLeader(t *testing.T) {
	t.Parallel()
	previous, follower, leader := loopbackListener(t).Addr().String(), loopbackListener(t).Addr().String(), loopbackListener(t)
	go func() {
		if conn, err := leader.Accept(); err == nil {
			_, _ = conn.Write([]byte{0})
			_ = conn.Close()
		}
	}()
	f := &Finder{insecure: true, held: turnTime, leader: previous, listeners: []string{previous, follower, leader.Addr().String()}}
	conn := f.successor(t.Context())
	if conn == nil || f.leader != leader.Addr().String() {
		t.Fatalf("the agent didn't find the leader at %s", leader.Addr())
	}
	_ = conn.Close()
}

// candidate is the listener of a master whose leader has just been heard. It greets the agents that it accepts.
type candidate struct {
	address string
	leads   atomic.Bool
	heard   atomic.Pointer[time.Time]
	// knocks counts its connections, and polls how often it has looked at the election.
	knocks, polls atomic.Int32
}

type knockedListener struct {
	net.Listener

	knocks *atomic.Int32
}

func (l knockedListener) Accept() (net.Conn, error) {
	defer l.knocks.Add(1)
	return l.Listener.Accept()
}

func newCandidate(t *testing.T, patience time.Duration) *candidate {
	t.Helper()
	raw := loopbackListener(t)
	c := &candidate{address: raw.Addr().String()}
	c.heard.Store(new(time.Now().Add(-time.Millisecond)))
	t.Cleanup(func() { c.leads.Store(true) })
	l := &leaderListener{Listener: knockedListener{raw, &c.knocks}, leads: c.leads.Load, patience: patience, heard: func() time.Time {
		c.polls.Add(1)
		return *c.heard.Load()
	}}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = conn.Write([]byte{0})
			_ = conn.Close()
		}
	}()
	return c
}

// once calls do when the candidate has kept an agent waiting for a while.
func (c *candidate) once(t *testing.T, do func()) {
	go func() {
		for c.polls.Load() < 10 && t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		do()
	}()
}

func TestAgentWaitsAtTheLikelySuccessor(t *testing.T) {
	t.Parallel()
	first, second := newCandidate(t, time.Hour), newCandidate(t, time.Hour)
	first.once(t, func() { first.leads.Store(true) })
	const dead = "127.0.0.1:1"
	f := &Finder{insecure: true, held: time.Hour, leader: dead, listeners: []string{first.address, dead, second.address}}
	conn := f.successor(t.Context())
	if conn == nil || f.leader != first.address {
		t.Fatalf("the agent didn't find the leader at %s", first.address)
	}
	_ = conn.Close()
	if won, lost := first.knocks.Load(), second.knocks.Load(); won != 1 || lost != 0 {
		t.Errorf("the agent connected %d times to the winner, and %d times to the other master", won, lost)
	}
}

func TestAgentGoesOnIfAnotherMasterWins(t *testing.T) {
	t.Parallel()
	first, second := newCandidate(t, time.Hour), newCandidate(t, time.Hour)
	first.once(t, func() {
		second.leads.Store(true)
		first.heard.Store(new(time.Now()))
	})
	f := &Finder{insecure: true, held: time.Hour, listeners: []string{first.address, second.address}}
	conn := f.successor(t.Context())
	if conn == nil || f.leader != second.address {
		t.Fatalf("the agent didn't find the leader at %s", second.address)
	}
	_ = conn.Close()
}

func TestMasterRefusesAgentsIfNobodyWins(t *testing.T) {
	t.Parallel()
	conn, err := net.Dial("tcp", newCandidate(t, 50*time.Millisecond).address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(conn); err != nil || len(got) > 0 {
		t.Errorf("the master sent %q, and then: %v", got, err)
	}
}

func TestLostMasterIsTriedLast(t *testing.T) {
	t.Parallel()
	f := &Finder{leader: "b", listeners: []string{"a", "b", "c"}}
	for lost, want := range map[bool]string{false: "bac", true: "acb"} {
		got := ""
		for _, k := range f.newSearch(lost).line {
			got += k.address
		}
		if got != want {
			t.Errorf("with lost = %t, the order is %s, want %s", lost, got, want)
		}
	}
}
