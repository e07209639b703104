package status

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// statusPatience is how long `mezzo status` waits before it reports an agent as frozen. The master would need over a minute to notice.
const statusPatience = 4 * time.Second

type agentTrouble struct{ state, message string }

// readInactive adds the agents that are missing or out of service. Each state gets one line, however many agents are in it.
func (s *clusterStatus) readInactive(ctx context.Context, c *client.Client) (err error) {
	s.InactiveAgents, err = c.InactiveAgents(ctx)
	s.Problems = append(s.Problems, s.describeInactive(
		agentTrouble{"disconnected", "the agent is disconnected; check its machine, and start the agent"},
		agentTrouble{"recovering", "the agent hasn't come back since this master became the leader"},
		agentTrouble{"unreachable", "the agent is unreachable; `mezzo agent gone` removes one that won't come back"},
	)...)
	if s.InactiveAgents == nil { // there's no list of inactive agents, so report from the counts
		s.problem(s.Agents["disconnected"] > 0, "agents are disconnected (see `mezzo agents`)")
		s.problem(s.Agents["unreachable"] > 0, "agents are unreachable; `mezzo agent gone` removes one that won't come back")
	}
	s.Warnings = append(s.Warnings, s.describeInactive(
		agentTrouble{"deactivated", "the agent is deactivated; `mezzo agent reactivate` lets it take tasks again"},
		agentTrouble{"draining", "the agent is draining"},
		agentTrouble{"drained", "the agent is drained; `mezzo agent reactivate` lets it take tasks again"},
	)...)
	return err
}

func (s *clusterStatus) describeInactive(troubles ...agentTrouble) (lines []string) {
	for _, trouble := range troubles {
		var names []string
		for _, a := range s.InactiveAgents {
			if a.State == trouble.state {
				names = append(names, cmp.Or(a.Hostname, a.ID))
			}
		}
		slices.Sort(names)
		if len(names) > 0 {
			lines = append(lines, "on "+cli.SomeOf(names)+": "+trouble.message)
		}
	}
	return lines
}

// noteSilent records the agents that failed to list their plugins. It reports a problem if a connected agent doesn't answer.
func (s *clusterStatus) noteSilent(agents []*fleet.Plugins) {
	inactive := map[string]string{}
	for _, a := range s.InactiveAgents {
		inactive[a.ID] = a.State
	}
	var frozen []string
	for _, a := range agents {
		if a.Err == nil || leader.IsStatus(a.Err, http.StatusForbidden) {
			continue
		}
		s.SilentAgents = append(s.SilentAgents, a.Name)
		switch {
		case inactive[a.ID] == "disconnected" || inactive[a.ID] == "recovering": // already reported
		case errors.Is(a.Err, fleet.ErrNoAnswer) || leader.IsStatus(a.Err, http.StatusBadGateway):
			frozen = append(frozen, a.Name)
		default:
			s.unknownAgents = append(s.unknownAgents, a.Name)
		}
	}
	s.problem(len(frozen) > 0, "on "+cli.SomeOf(frozen)+": the agent doesn't answer; its machine may be frozen, overloaded or cut off")
}
