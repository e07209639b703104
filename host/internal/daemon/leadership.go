package daemon

import (
	"fmt"
	"log/slog"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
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
	o.Member = registry.Member{HTTP: m.advertised, Hostname: m.hostname, Version: version.Mezzo(), Agents: transport.SocketPrefix + agentSocket(m.conf.DataDir)}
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

// mastersHeader has the addresses of all masters, if there are several. With them, clients find the next leader.
const mastersHeader = "Mezzo-Masters"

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

// agentListener responds with the address that agents have to connect to: host:port, or unix: and a path.
func (m *masterDaemon) agentListener(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
	m.announce(w, transport.ListenersHeader, func(member registry.Member) string { return member.Agents })
	endpoint.Text(w, http.StatusOK, m.agents)
	return nil
}
