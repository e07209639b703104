package daemon

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// enrollmentPoll is how often the leader looks for agents that have been revoked, and for changes among the masters.
const enrollmentPoll = 500 * time.Millisecond

// openEnrollment gives the shared documents to the join.Authority, which issues tokens and certificates. If `renew` is set,
// it also renews the master's certificate when that's due. Call it before the listeners read the certificate.
func (m *masterDaemon) openEnrollment() error {
	if m.joined != nil {
		m.joined.Follow(m.documents)
	}
	if !m.conf.TLS.Renews() {
		return nil
	}
	return tlsconfig.NewRenewer(m.conf, m.documents, m.Log).Prepare()
}

// enrollmentRoutes returns the routes for `mezzo cluster join` and `leave`. Only the route that lists certificates needs a login.
func (m *masterDaemon) enrollmentRoutes() []endpoint.Route {
	registrar := &join.Registrar{Authority: m.joined, Audit: m.audit, Retire: m.retire, Masters: func() []string {
		if all := m.members.HTTPAddresses(); len(all) > 0 {
			return all
		}
		return []string{m.advertised}
	}}
	if m.conf.JoinKeyFile == m.conf.RaftKeyFile {
		registrar.ClusterKeyFile = m.conf.JoinKeyFile
	}
	post := []string{http.MethodPost}
	return []endpoint.Route{
		{Path: join.ClusterPath, Exact: true, Methods: []string{http.MethodGet}, Handler: registrar.Describe},
		{Path: join.EnrollPath, Exact: true, Methods: post, Handler: endpoint.LeaderOnly(m, registrar.Enroll)},
		{Path: join.LeavePath, Exact: true, Methods: post, Handler: endpoint.LeaderOnly(m, registrar.Leave)},
		m.members.CertificatesRoute(),
	}
}

// runEnrollment renews the master's certificate until ctx ends. The leader also drops revoked agents and publishes the masters' addresses.
func (m *masterDaemon) runEnrollment(ctx context.Context) {
	if m.conf.TLS.Renews() {
		go tlsconfig.NewRenewer(m.conf, m.documents, m.Log).Run(ctx)
	}
	for m.joined != nil && backoff.Sleep(ctx, enrollmentPoll) == nil {
		m.dropRevoked()
		m.publishMasters(ctx)
	}
}

// dropRevoked disconnects each agent whose certificate has been revoked, and marks it as gone. Such an agent can never
// return. If it were only marked unreachable, it would keep its tasks and its place on the network.
func (m *masterDaemon) dropRevoked() {
	if m.documents.Get(join.RevokedKey).Version != 0 {
		m.dropAgents(m.joined.Revoked)
	}
}

// retire implements join.Registrar.Retire.
func (m *masterDaemon) retire(certificate string) (pending bool) {
	return m.dropAgents(func(name string) bool { return name == certificate })
}

// dropAgents begins to mark the agents with matching certificates as gone. It returns false once it's certain that none is left.
func (m *masterDaemon) dropAgents(match func(certificate string) bool) (pending bool) {
	e := m.epoch.Load()
	if e == nil {
		return true
	}
	registry, err := m.store.State()
	if err != nil {
		return true
	}
	for id, certificate := range registry.Certificates {
		if !match(certificate) {
			continue
		}
		if a := e.loop.State().Agent(id); a != nil && a.Connected {
			m.link.Close(string(a.Conn))
		}
		e.loop.Post(master.MarkAgentGone{Agent: id})
		pending = true
	}
	return pending
}

// publishMasters writes the masters' addresses to a shared document for the agents. It does so only in a cluster that uses
// enrollment. Other agents keep to the masters in their configuration.
func (m *masterDaemon) publishMasters(ctx context.Context) {
	if m.State() == nil || m.documents.Get(join.CAKey).Version+m.documents.Get(join.TokensKey).Version == 0 {
		return
	}
	var masters transport.Masters
	for _, member := range m.store.Addresses() {
		masters.HTTP, masters.Agents = append(masters.HTTP, member.HTTP), append(masters.Agents, member.Agents)
	}
	data, _ := json.Marshal(masters) // can't fail: only strings
	old := m.documents.Get(transport.MastersKey)
	if len(masters.HTTP) == 0 || slices.Equal(data, old.Data) {
		return
	}
	change := document.Change{Key: transport.MastersKey, Replaces: old.Version, Audience: document.Cluster, Data: data}
	if _, err := m.documents.Write(ctx, change); err != nil {
		m.Log.Debug("cannot publish the masters' addresses; trying again", "error", err)
	}
}

// learnedMasters returns the masters in the agent's copy of the shared documents, if any.
func (a *agentDaemon) learnedMasters() (masters transport.Masters) {
	_ = json.Unmarshal(a.documents.Get(transport.MastersKey).Data, &masters) // on error, use the configured masters
	return masters
}
