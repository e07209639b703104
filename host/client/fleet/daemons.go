package fleet

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The kinds of daemons in `mezzo status`.
const (
	MasterKind    = "master"
	SchedulerKind = "scheduler"
	AgentKind     = "agent"
)

// DaemonStatus is an element of `daemons` in `mezzo status -o json`.
type DaemonStatus struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	AgentID string `json:"agent_id,omitempty"`
	Leader  bool   `json:"leader,omitempty"`

	DaemonSetup
}

// DaemonSetup is a daemon's version, and the revisions of its policies, teams and logins.
type DaemonSetup struct {
	Version string `json:"version"`
	// Reported is false if the revisions are unknown, because the daemon doesn't answer.
	Reported bool `json:"reported"`

	replica.Revisions

	// TeamBlocks is the revision of the team blocks in a job scheduler's configuration file, as opposed to the cluster's shared teams.
	TeamBlocks string `json:"team_blocks,omitempty"`
}

// Master is what commands read of an element of /masters.
type Master struct {
	HTTP, Raft, Version, Role string
	Problems                  []string
	Revisions                 *replica.Revisions
}

// IsLeader reports whether the master leads.
func (m Master) IsLeader() bool { return m.Role == "leader" }

// agentRevisions is an element of /agent-revisions.
type agentRevisions struct {
	ID, Hostname, Version string
	Port                  int32
	Revisions             *replica.Revisions
}

func setupOf(version string, r *replica.Revisions) DaemonSetup {
	if r == nil {
		return DaemonSetup{Version: version}
	}
	return DaemonSetup{Version: version, Reported: true, Revisions: *r}
}

// ReadMachines returns the masters and the connected agents. It omits any that the user may not see.
func ReadMachines(ctx context.Context, c *client.Client) ([]DaemonStatus, error) {
	daemons := []DaemonStatus{}
	var masters []Master
	var agents []agentRevisions
	for path, into := range map[string]any{"/masters": &masters, "/agent-revisions": &agents} {
		err := c.GetJSON(ctx, nil, path, into)
		if err != nil && !leader.IsStatus(err, http.StatusForbidden) {
			return nil, err
		}
	}
	for _, m := range masters {
		daemons = append(daemons, DaemonStatus{
			Kind: MasterKind, Name: cmp.Or(m.HTTP, m.Raft), Leader: m.IsLeader(), DaemonSetup: setupOf(m.Version, m.Revisions),
		})
	}
	onHost := map[string]int{}
	for _, a := range agents {
		onHost[a.Hostname]++
	}
	slices.SortFunc(agents, func(a, b agentRevisions) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Port, b.Port))
	})
	for _, a := range agents {
		name := a.Hostname
		if onHost[name] > 1 {
			name += fmt.Sprint(":", a.Port)
		}
		daemons = append(daemons, DaemonStatus{Kind: AgentKind, Name: name, AgentID: a.ID, DaemonSetup: setupOf(a.Version, a.Revisions)})
	}
	return daemons, nil
}
