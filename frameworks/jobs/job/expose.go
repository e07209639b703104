package job

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// AllTeams stands for all teams in Exposure.Teams.
const AllTeams = "*"

// Exposure lets the containers of other teams connect to a port. See docs/networks.md#expose-a-port-to-other-teams.
type Exposure struct {
	// Port is the name of one of the task's ports, or the number of a port in its container.
	Port string `json:"port" hcl:"port"`
	// Protocol is "tcp", "udp" or "tcp,udp". By default, it's the named port's protocol, or "tcp" if `port` is a number.
	Protocol string `json:"protocol,omitempty" hcl:"protocol,optional"`
	// Teams are the teams that may connect. By default, it's ["*"], which means all teams and all other frameworks.
	Teams []string `json:"teams,omitzero" hcl:"teams,optional"`
}

// ExposedTo returns the teams that the task exposes a port to, sorted. It can include AllTeams.
func (t *Task) ExposedTo() (teams []string) {
	for _, e := range t.Expose {
		teams = append(teams, e.Teams...)
	}
	slices.Sort(teams)
	return slices.Compact(teams)
}

// ExposesTo reports whether another team may connect to any of the task's ports.
func (t *Task) ExposesTo(team string) bool {
	return slices.ContainsFunc(t.Expose, func(e Exposure) bool {
		return slices.Contains(e.Teams, team) || slices.Contains(e.Teams, AllTeams)
	})
}

// IsReservedNetworkLabel reports whether a network label is reserved for the scheduler. Such labels open ports, so the
// scheduler derives them from settings that the policies check.
func IsReservedNetworkLabel(key string) bool {
	reserved := []string{clusternet.ExposeLabel, clusternet.RoutedLabel, clusternet.FrontDoorLabel, clusternet.PrivateLabel}
	return slices.Contains(reserved, key)
}

func (t *Task) normalizeExposures(p *problems) {
	for _, labels := range t.NetworkLabels {
		for key := range labels {
			p.require(!IsReservedNetworkLabel(key),
				"the network label %s is reserved; use expose, route, private_network or front_door in a job file", key)
		}
	}
	inContainer := slices.ContainsFunc(t.Containers, func(c Container) bool { return len(c.Task.Expose) > 0 })
	switch {
	case t.IsPod() && (inContainer || len(t.Expose) > 0):
		p.require(false, "a pod can't expose ports")
	case len(t.Expose) > maxBlocks:
		p.require(false, "there can be at most %d expose blocks", maxBlocks)
	case len(t.Expose) > 0:
		t.joinCluster(p, "a job that exposes a port")
		for n := range t.Expose {
			t.Expose[n].normalizePort(p, t)
			t.Expose[n].normalizeTeams(p)
		}
	}
}

func (e *Exposure) normalizePort(p *problems, t *Task) {
	if n := t.PortIndex(e.Port); n >= 0 && e.Port != "" {
		e.Protocol = cmp.Or(e.Protocol, t.Ports[n].Protocol)
	} else {
		p.require(portNumber(e.Port) != 0, "expose.port must be a number from 1 to 65535, or the name of a port block, not %.40q", e.Port)
	}
	p.choice("expose.protocol", &e.Protocol, "tcp", "udp", "tcp,udp")
}

func (e *Exposure) normalizeTeams(p *problems) {
	// An empty list often comes from an unset variable, so it must not open the port to all teams.
	p.require(e.Teams == nil || len(e.Teams) > 0, `expose.teams is empty; name the teams, write ["*"] for all, or remove the block`)
	p.require(len(e.Teams) <= maxBlocks, `expose.teams can name at most %d teams; write ["*"] for all`, maxBlocks)
	p.require(!slices.ContainsFunc(e.Teams, func(name string) bool { return strings.TrimSpace(name) == "" }), "expose.teams has an empty name")
	if e.Teams == nil {
		e.Teams = []string{AllTeams}
	}
	slices.Sort(e.Teams)
	e.Teams = slices.Compact(e.Teams)
}
