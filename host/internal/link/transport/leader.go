package transport

import (
	"net"
	"runtime"
	"runtime/metrics"
	"time"
)

// LeaderOnly returns a listener for one of several masters; see leaderListener for the parameters.
func LeaderOnly(l net.Listener, leads func() bool, heard func() time.Time, patience time.Duration) net.Listener {
	return &leaderListener{Listener: l, leads: leads, heard: heard, patience: patience}
}

// leaderListener closes the connections of agents unless this master is the leader. So an agent can try all masters for the price
// of one TLS handshake. During an election, it leaves them waiting, so that they don't have to try again and again.
type leaderListener struct {
	net.Listener

	leads func() bool
	// heard returns when this master last heard from a leader or voted for a candidate.
	heard func() time.Time
	// patience is how long after that the election may take.
	patience time.Duration
	// Until following, we assume that another master leads.
	following time.Time
}

// Accept implements net.Listener. It isn't safe for concurrent use.
func (l *leaderListener) Accept() (net.Conn, error) {
	for {
		// When all agents come at once, most have to stay in the listener's queue. Otherwise Raft's heartbeats would wait behind
		// thousands of handshakes, and the new leader would be deposed.
		awaitCalm()
		conn, err := l.Listener.Accept()
		if err != nil || l.awaitElection() {
			return conn, err
		}
		_ = conn.Close()
	}
}

// awaitElection waits until it's clear whether this master leads, and returns that. Agents notice the end of a leader before the
// other masters do, so only a new sign of life counts.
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
