package teamfile

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

const (
	// anyNetwork is the value in a teams file that allows all networks. The teams document uses a nil list instead,
	// because all versions of the policies understand that.
	anyNetwork = "*"
	// hostNetwork is the network of the machine itself.
	hostNetwork = "host"
)

// withNetworks returns one of the file's teams, with its networks, default network and low ports filled in. Unlike
// other keys, these three keep their current values if the block omits them. Without that rule, applying a file that
// predates the cluster network would cut off the team's jobs.
func (f *File) withNetworks(name string, c Cluster) (team.Team, error) {
	t := f.Teams[name]
	before, exists := c.Teams.Teams[name]
	if !exists {
		before = c.newTeam(name)
	}
	switch {
	case t.Networks == nil:
		t.Networks = before.Networks
	case slices.Contains(t.Networks, anyNetwork):
		t.Networks = nil
	}
	switch {
	case t.LowPorts == nil:
		t.LowPorts = before.LowPorts
	case *t.LowPorts: // the teams document uses nil to mean "allowed", as it does for networks
		t.LowPorts = nil
	}
	if !f.namesDefaultNetwork[name] {
		t.DefaultNetwork = c.defaultNetworkOf(t, before)
	}
	if t.DefaultNetwork != "" && !mayUse(t, t.DefaultNetwork) {
		return t, fmt.Errorf("team %s has the default_network %q, so its networks must have that, too", name, t.DefaultNetwork)
	}
	return t, nil
}

// newTeam returns a new team's initial network and port settings. The default team is unrestricted, as it is in a new cluster.
func (c Cluster) newTeam(name string) team.Team {
	switch {
	case name == team.Default:
		return team.Team{}
	case !c.HasNetwork:
		return team.Team{LowPorts: new(false)}
	}
	return team.Team{Networks: []string{clusternet.Name}, DefaultNetwork: clusternet.Name, LowPorts: new(false)}
}

// defaultNetworkOf picks a team's default network when its block doesn't set one. The team keeps its old default,
// unless it loses the right to use that network.
func (c Cluster) defaultNetworkOf(t, before team.Team) string {
	earlier := cmp.Or(before.DefaultNetwork, hostNetwork)
	switch {
	case mayUse(t, earlier) || !mayUse(before, earlier) && slices.Equal(t.Networks, before.Networks):
		return before.DefaultNetwork
	case !c.HasNetwork || len(t.Networks) == 0:
		return ""
	case mayUse(t, clusternet.Name):
		return clusternet.Name
	}
	return t.Networks[0]
}

func mayUse(t team.Team, network string) bool {
	return t.Networks == nil || slices.Contains(t.Networks, network)
}

func mayUseLowPorts(t team.Team) bool { return t.LowPorts == nil || *t.LowPorts }

// writeNetworks writes the network keys in which t differs from a new team.
func (c Cluster) writeNetworks(b *bytes.Buffer, name string, t team.Team) {
	switch usual := c.newTeam(name).Networks; {
	case t.Networks == nil && usual != nil:
		writeAttribute(b, "networks", list([]string{anyNetwork}))
	case t.Networks != nil: // write even the default list, because the default is "allow all" where there is no "cluster" network
		writeAttribute(b, "networks", list(t.Networks))
	}
	if may, usual := mayUseLowPorts(t), mayUseLowPorts(c.newTeam(name)); may != usual {
		writeAttribute(b, "low_ports", strconv.FormatBool(may))
	}
	if t.DefaultNetwork != c.defaultNetworkOf(t, c.newTeam(name)) {
		writeAttribute(b, "default_network", hclfile.Quote(t.DefaultNetwork))
	}
}

var routePorts = regexp.MustCompile(`^([1-9][0-9]*)(?:-([1-9][0-9]*))?$`)

// checkRoutePorts returns an error unless an item is a port or a range of ports.
func checkRoutePorts(item string) error {
	const problem = `%q must be a port or a range of ports, such as "5432" or "7000-7009"`
	ends := routePorts.FindStringSubmatch(item)
	if ends == nil {
		return fmt.Errorf(problem, item)
	}
	first, firstErr := strconv.ParseUint(ends[1], 10, 16)
	last, lastErr := strconv.ParseUint(cmp.Or(ends[2], ends[1]), 10, 16)
	return require(firstErr == nil && lastErr == nil && first <= last, problem, item)
}

var hostPattern = regexp.MustCompile(`^(?i)(\*|(\*\.)?([a-z0-9-]+\.)*[a-z0-9-]+)$`)

// warnOfNetworkRights warns of new network rights that have no effect, or that affect other teams.
func (p *Plan) warnOfNetworkRights(name string, before team.Team) {
	t := p.Teams.Teams[name]
	if t.FrontDoor && !before.FrontDoor {
		p.Warnf("team %s may run a front door, so its members can read the private keys of all teams' routes", name)
	}
	for _, host := range added(before.Hosts, t.Hosts) {
		if !hostPattern.MatchString(host) {
			p.Warnf(`no route can have the host %q of team %s; write it in ASCII, like "shop.example.com", "*.example.com" or "*"`, host, name)
			continue
		}
		for _, other := range slices.Sorted(maps.Keys(p.Teams.Teams)) {
			overlaps := slices.ContainsFunc(p.Teams.Teams[other].Hosts, func(theirs string) bool { return covers(host, theirs) || covers(theirs, host) })
			if other != name && overlaps {
				p.Warnf("the teams %s and %s share hosts, so each can claim paths below the other's routes", min(name, other), max(name, other))
			}
		}
	}
}

// covers reports whether the first host pattern matches every host that the second one matches.
func covers(pattern, other string) bool {
	pattern, other = strings.ToLower(pattern), strings.ToLower(other)
	suffix, isWildcard := strings.CutPrefix(pattern, "*")
	return pattern == other || isWildcard && strings.HasSuffix(other, suffix)
}
