package daemon

import (
	"log/slog"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/api/members"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// RegistryOptions returns the options for a master's registry, except the fields that need a running master.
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

// RecoveryFile returns the file with a master's recovery token.
func RecoveryFile(dataDir string) string { return raftstore.RecoveryFile(registryDir(dataDir)) }

// DocumentDir returns the folder with a daemon's copy of the shared documents.
func DocumentDir(dataDir string) string { return filepath.Join(dataDir, "documents") }

// openRegistry starts this master's member of the Raft cluster.
func (m *masterDaemon) openRegistry() error {
	o, err := RegistryOptions(m.conf, m.Log)
	if err != nil {
		return err
	}
	m.key, o.Problems = o.Key, m.plugins.Problems
	o.Documents, o.Revisions = m.documents, m.revisions
	o.Member = registry.Member{HTTP: m.advertised, Hostname: m.hostname, Version: version.Mezzo(), Agents: transport.SocketPrefix + agentSocket(m.conf.DataDir)}
	o.Member.Region = m.conf.Region
	if m.conf.AgentListen != "" {
		o.Member.Agents = m.conf.AgentAddress(m.conf.AgentListen)
	}
	if m.conf.RaftListen != "" {
		if o.Listener, err = listener.Listen(m.conf.RaftListen, "other masters"); err != nil {
			return err
		}
		o.Listener = listener.Limit(o.Listener, listener.RaftConnections(listener.OpenFiles()), m.Log)
	}
	if m.store, err = raftstore.Open(o); err == nil && !m.store.IsMember() {
		m.Log.Warn("waiting to join a cluster", "help", members.NotMember(m.conf))
	}
	return err
}
