package daemon

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/listener"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// RegistryOptions returns the settings of a master's registry, without what only a running master has.
func RegistryOptions(c *config.Master, log *slog.Logger) (o raftstore.Options, err error) {
	o = raftstore.Options{
		Dir: registryDir(c.DataDir), Log: log, Address: c.RaftAddress(), ElectionTimeout: c.ElectionTimeout, StoreTimeout: c.RegistryStoreTimeout,
	}
	if c.RaftKeyFile == "" {
		return o, nil
	}
	o.Key, err = peer.ReadKey(c.RaftKeyFile)
	return o, err
}

// openRegistry starts this master's member of the Raft cluster.
func (m *masterDaemon) openRegistry() error {
	o, err := RegistryOptions(m.conf, m.Log)
	if err != nil {
		return err
	}
	m.key, o.Problems = o.Key, m.plugins.Problems
	o.Member = registry.Member{HTTP: m.advertised, Hostname: m.hostname, Version: version.Mezzo(), Agents: socketPrefix + agentSocket(m.conf.DataDir)}
	o.Member.Region = m.conf.Region
	if m.conf.AgentListen != "" {
		o.Member.Agents = m.conf.AgentAddress(m.conf.AgentListen)
	}
	if m.conf.RaftListen != "" {
		if o.Listener, err = listen(m.conf.RaftListen, "other masters"); err != nil {
			return err
		}
		o.Listener = listener.Limit(o.Listener, raftConnections(m.conf), m.Log)
	}
	if m.store, err = raftstore.Open(o); err == nil && !m.store.IsMember() {
		m.Log.Warn("waiting to join a cluster", "help", m.notMember())
	}
	return err
}

func (m *masterDaemon) notMember() string {
	return fmt.Sprintf("this master belongs to no cluster: add it with `mezzo master join %s`, or stop it and create one with `mezzo master init`", m.conf.RaftAddress())
}

// memberProblems returns why one of several masters can neither serve nor redirect clients, or shouldn't take over.
func (m *masterDaemon) memberProblems() []string {
	if !m.store.IsMember() {
		return []string{m.notMember()}
	}
	if _, known := m.store.Leader(); !known && m.conf.RaftListen != "" {
		return []string{"no leader is elected; see `mezzo master list`"}
	}
	if leader, known := m.store.Leader(); known && leader.HTTP != m.advertised && leader.Region != m.conf.Region {
		return []string{fmt.Sprintf("this master has the region %q, but the leader has %q; all masters need the same", m.conf.Region, leader.Region)}
	}
	return nil
}

// Response headers with the addresses of all masters, if there are several. With them, clients and agents find the next leader.
const (
	mastersHeader   = "Mezzo-Masters"
	listenersHeader = "Mezzo-Agent-Listeners"
)

// announce sets a header to one address of each master.
func (m *masterDaemon) announce(w http.ResponseWriter, header string, address func(registry.Member) string) {
	var all []string
	for _, member := range m.store.Addresses() {
		all = append(all, address(member))
	}
	if len(all) > 1 {
		w.Header()[header] = all
	}
}

// announcing adds mastersHeader to all responses.
func (m *masterDaemon) announcing(next http.Handler) http.Handler {
	if m.conf.RaftListen == "" {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.announce(w, mastersHeader, func(member registry.Member) string { return member.HTTP })
		next.ServeHTTP(w, r)
	})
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
