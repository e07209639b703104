package transport

import (
	"net"
	"runtime"
	"runtime/metrics"
	"time"
)

// LeaderOnly wraps l so that it accepts connections only while this master is the leader. See leaderListener for the parameters.
func LeaderOnly(l net.Listener, leads func() bool, heard func() time.Time, patience time.Duration) net.Listener {
	return &leaderListener{Listener: l, leads: leads, heard: heard, patience: patience}
}

// leaderListener accepts agents' connections only if this master is the leader. Otherwise, it closes them before the TLS handshake, so an
// agent that tries every master does a handshake only with the leader. During an election, it keeps connections waiting, so agents don't
// have to keep retrying.
type leaderListener struct {
	net.Listener

	leads func() bool
	// heard returns when this master last heard from a leader or voted for a candidate.
	heard func() time.Time
	// patience is how long to wait for an election to end. It's counted from the last contact with a leader or candidate.
	patience time.Duration
	// following is the time until which we assume that another master is the leader.
	following time.Time
}

// Accept implements net.Listener. It isn't safe for concurrent use.
func (l *leaderListener) Accept() (net.Conn, error) {
	for {
		// If all agents connect at once, leave most of them in the listener's queue. Otherwise, Raft's heartbeats would
		// wait behind thousands of handshakes, and the new leader would lose its leadership.
		awaitCalm()
		conn, err := l.Listener.Accept()
		if err != nil || l.awaitElection() {
			return conn, err
		}
		_ = conn.Close()
	}
}

// awaitElection waits for any election to end, and reports whether this master is the leader. Agents notice a dead
// leader before the masters do, so a connecting agent may mean that an election is coming. A follower therefore waits
// to hear from its leader again before it turns the agent away.
func (l *leaderListener) awaitElection() bool {
	const poll, trust = 5 * time.Millisecond, time.Second
	for began := time.Now(); !l.leads(); time.Sleep(poll) {
		switch heard := l.heard(); {
		case began.Before(l.following), time.Since(heard) > l.patience:
			return false
		case heard.After(began):
			l.following = heard.Add(trust)
			return false
		}
	}
	return true
}

// awaitCalm waits a moment if many goroutines are waiting for a CPU.
func awaitCalm() {
	const crowd, mostPauses = 64, 10
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for range mostPauses {
		runtime.Gosched()
		if metrics.Read(runnable); runnable[0].Value.Uint64() < crowd {
			return
		}
		time.Sleep(time.Millisecond)
	}
}
