package teamfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// Warnf adds a warning, unless the plan has it already.
func (p *Plan) Warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// warn adds warnings about things that are valid, but probably unintended.
func (p *Plan) warn(f *File, c Cluster) {
	p.warnOfLogins(slices.Concat(f.Admins, f.Monitors), c.Users)
	for _, name := range slices.Sorted(maps.Keys(f.Teams)) {
		t := f.Teams[name]
		p.warnOfLogins(slices.Concat(t.People(), t.Balancers), c.Users)
		p.warnOfOverlaps(name, c.Teams.Teams[name])
		p.warnOfNetworkRights(name, c.Teams.Teams[name])
		p.warnOfPeople(name, c.Teams.Teams[name])
		if slices.Contains(c.Users, name) {
			p.Warnf("the user %s has the name of a team, and so has all of that team's rights; unless a framework needs that login, rename the team or remove the user", name)
		}
		if slices.Contains(c.Teams.Removed, name) {
			p.Warnf("an earlier team was named %s; the new one gets the volumes that it has left, and can read the logs of its ended tasks", name)
		}
		if _, declared := f.Quotas[t.Role]; !declared && !c.Quotas[t.Role].IsZero() {
			p.Warnf("team %s has no quota block, so its role keeps the quota that it has; an empty block, quota {}, removes it", name)
		}
	}
	for _, name := range p.Removed() {
		p.Warnf("the volumes of team %s stay on the agents; see `mezzo volumes local`", name)
	}
	if c.Quotas == nil && len(f.Quotas) > 0 {
		p.Warnf("quotas stay as they are; apply the file again when you can sign in")
	}
}

func (p *Plan) warnOfLogins(principals, users []string) {
	for _, name := range principals {
		if users != nil && !strings.HasPrefix(name, groupPrefix) && !slices.Contains(users, name) {
			p.Warnf("%s has no login, unless it's by single sign-on or in a file; add one with `mezzo user add %[1]s`%s", name, display.Suggest(name, users))
		}
	}
}

// warnOfPeople warns about each person who leaves a team, because that person's jobs and volumes remain. It also warns
// if personal_users keeps someone from running jobs.
func (p *Plan) warnOfPeople(name string, before team.Team) {
	t := p.Teams.Teams[name]
	people := slices.Concat(t.Owners, t.Members, slices.Sorted(maps.Keys(t.Deployers)))
	for _, person := range withoutGroups(added(people, slices.Concat(before.Owners, before.Members))) {
		p.Warnf("%s leaves team %s, but that person's jobs keep running and their volumes stay; "+
			"see `mezzo job status --team %[2]s --owner %[1]s`", person, name)
	}
	if !t.PersonalUsers {
		return
	}
	for _, person := range withoutGroups(added(t.Users, people)) {
		p.Warnf("%s can't run jobs in team %s, because the team has personal_users, and %[1]s isn't among its users", person, name)
	}
	if !before.PersonalUsers && before.ID != "" {
		p.Warnf("the jobs that team %s already has keep their users until somebody runs them again", name)
	}
}

func withoutGroups(people []string) []string {
	return slices.DeleteFunc(people, func(name string) bool { return strings.HasPrefix(name, groupPrefix) })
}

// warnOfOverlaps warns about the roles and volumes that a team is about to share with another team, or take from that
// team. A role or a volume belongs to the team with the longest matching prefix.
func (p *Plan) warnOfOverlaps(name string, before team.Team) {
	t := p.Teams.Teams[name]
	for _, otherName := range slices.Sorted(maps.Keys(p.Teams.Teams)) {
		other := p.Teams.Teams[otherName]
		if otherName == name {
			continue
		}
		for _, role := range added(before.Roles, t.Roles) {
			if slices.Contains(other.Roles, role) {
				p.Warnf("the teams %s and %s share the role %s, with its quota, its persistent volumes and its secrets in a secret store",
					min(name, otherName), max(name, otherName), role)
			} else if owns(other.Roles, role) {
				p.Warnf("team %s takes the role %s from team %s, which has a role above it", name, role, otherName)
			}
		}
		for _, prefix := range added(before.Volumes, t.Volumes) {
			if slices.Contains(other.Volumes, prefix) {
				p.Warnf("the teams %s and %s share the volumes %s*", min(name, otherName), max(name, otherName), prefix)
			} else if slices.ContainsFunc(other.Volumes, func(shorter string) bool { return strings.HasPrefix(prefix, shorter) }) {
				p.Warnf("team %s takes the volumes %s* from team %s, which has a shorter prefix", name, prefix, otherName)
			}
		}
	}
}

func added(before, after []string) []string {
	return slices.DeleteFunc(slices.Clone(after), func(item string) bool { return slices.Contains(before, item) })
}
