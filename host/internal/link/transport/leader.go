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

// leaderListener closes agents' connections unless this master is the leader, so an agent that tries all masters does only one
// TLS handshake. During an election, the listener keeps the connections waiting, so that agents don't have to keep retrying.
type leaderListener struct {
	net.Listener

	leads func() bool
	// heard returns when this master last heard from a leader or voted for a candidate.
	heard func() time.Time
	// patience is how long an election may take, counted from the time that heard returns.
	patience time.Duration
	// following is the time until which we assume that another master is the leader.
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

// awaitElection waits for any election to end, and reports whether this master is the leader. It believes that another master
// leads only after hearing from that master during the call, because agents notice a dead leader before the masters do.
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
