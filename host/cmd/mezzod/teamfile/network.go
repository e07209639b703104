package teamfile

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/server/team"
)

var hostPattern = regexp.MustCompile(`^(?i)(\*|(\*\.)?([a-z0-9-]+\.)*[a-z0-9-]+)$`)

// warnOfNetworkRights notes what a team is about to get that has no effect, or that concerns other teams.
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

// covers reports whether an entry in a list of hosts stands for all that another does.
func covers(pattern, other string) bool {
	pattern, other = strings.ToLower(pattern), strings.ToLower(other)
	suffix, isWildcard := strings.CutPrefix(pattern, "*")
	return pattern == other || isWildcard && strings.HasSuffix(other, suffix)
}
