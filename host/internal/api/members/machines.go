package members

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

const (
	// RevisionsPath is the endpoint that returns an array of AgentRevisions.
	RevisionsPath = "/agent-revisions"
	targetsPath   = "/prometheus-targets"
)

// Machines serves the endpoints that describe all daemons of a cluster.
type Machines struct {
	*API

	Documents *replica.Replica
	// Revisions returns the document revisions that a connected agent has reported, or nil.
	Revisions func(*master.Agent) *replica.Revisions
}

// Routes returns the endpoints.
func (m Machines) Routes() []endpoint.Route {
	get := []string{http.MethodGet}
	return []endpoint.Route{
		{Path: RevisionsPath, Exact: true, Methods: get, Realm: masterapi.RealmRead, Handler: endpoint.LeaderOnly(m, m.read(RevisionsPath, m.agents))},
		{Path: inactivePath, Exact: true, Methods: get, Realm: masterapi.RealmRead, Handler: endpoint.LeaderOnly(m, m.read(inactivePath, m.inactiveAgents))},
		{Path: targetsPath, Exact: true, Methods: get, Realm: masterapi.RealmRead, Handler: m.read(targetsPath, m.targets)},
	}
}

// AgentRevisions is a connected agent's version, and the revisions of the shared documents that it uses.
type AgentRevisions struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	Port     int32  `json:"port"`
	Version  string `json:"version"`
	// Revisions is nil if the agent hasn't reported any.
	Revisions *replica.Revisions `json:"revisions,omitempty"`
}

func (m Machines) agents(ctx context.Context, who auth.Principal) (any, error) {
	state, _ := m.Leading()
	if state == nil {
		return nil, ErrNotLeading
	}
	all, visible := []AgentRevisions{}, m.revisionsFor(ctx, who)
	for a := range state.Agents() {
		if a.Connected {
			all = append(all, AgentRevisions{ID: a.ID, Hostname: a.Hostname, Port: a.Port, Version: a.Version, Revisions: visible(m.Revisions(a))})
		}
	}
	return all, nil
}

// targetGroup is one entry in a Prometheus HTTP service discovery response (http_sd_configs).
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// targets lists the daemons for Prometheus, which queries every master. Any master lists the masters and job schedulers,
// so they're monitored even without a leader. Agents are scraped through the leader, so only the leader lists them.
func (m Machines) targets(context.Context, auth.Principal) (any, error) {
	groups := []targetGroup{}
	add := func(address string, labels map[string]string) {
		groups = append(groups, targetGroup{Targets: []string{address}, Labels: labels})
	}
	for _, address := range m.HTTPAddresses() {
		add(address, map[string]string{"daemon": "master"})
	}
	listed, err := replica.Decode[team.Schedulers](m.Documents, replica.Schedulers).Get()
	for _, s := range listed.Schedulers {
		add(s.API, map[string]string{"daemon": "scheduler"})
	}
	state, _ := m.Leading()
	if state == nil {
		return groups, err
	}
	add(m.Advertised, map[string]string{
		"daemon": "status", "instance": "cluster", "via": m.Advertised, "__metrics_path__": "/metrics/problems",
		"__scrape_interval__": "30s", "__scrape_timeout__": "30s", // a frozen machine makes the check slow
	})
	addAgent := func(id, instance string) {
		// While a master is down, Prometheus keeps using that master's last list, so an agent can be listed twice. The
		// "via" label distinguishes the old leader's targets from the new leader's.
		add(m.Advertised, map[string]string{
			"daemon": "agent", "instance": instance, "via": m.Advertised,
			"__metrics_path__": "/agents/" + url.PathEscape(id) + "/metrics",
		})
	}
	for a := range state.Agents() {
		addAgent(a.ID, net.JoinHostPort(a.Hostname, strconv.Itoa(int(a.Port))))
	}
	for a := range state.RecoveredAgents() {
		addAgent(a.ID, net.JoinHostPort(a.Hostname, strconv.Itoa(int(a.Info().GetPort()))))
	}
	// An unreachable agent stays a target, or its alert would end although its machine is still down. Its port isn't stored.
	stored, storeErr := m.Store.State()
	if storeErr != nil {
		return nil, ErrNotLeading
	}
	for id := range state.UnreachableAgents() {
		addAgent(id, cmp.Or(stored.Hostnames[id], id))
	}
	return groups, err
}
