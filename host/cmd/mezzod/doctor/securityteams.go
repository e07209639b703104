package doctor

import (
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

const applyTeams = "mezzo team apply teams.hcl"

// right is a team setting that lets the team's tasks affect other teams.
type right struct {
	has func(team.Team) bool
	// state is the finding's severity. It's Error if a team gets the right by default, without anyone granting it.
	state State
	// effect is the text that follows the teams' names in the finding.
	effect string
}

func riskyRights() []right {
	return []right{
		{
			func(t team.Team) bool { return t.Networks == nil }, Error,
			"may use any network, and so can reach other teams' ports and take those of daemons\n" +
				`Give their jobs' tasks networks = ["cluster"], and run those jobs again. Then add the same line to these teams in teams.hcl.`,
		},
		{
			func(t team.Team) bool { return slices.Contains(t.Networks, "host") }, Warning,
			`may use the machines' own network, and so can reach other teams' ports; remove "host" from networks unless they need it`,
		},
		{
			func(t team.Team) bool { return len(t.HostPaths) > 0 }, Warning,
			"may mount folders of the machines; give each team its own host_paths and its own user, because all teams can be nobody",
		},
		{
			func(t team.Team) bool { return len(t.Capabilities) > 0 || len(t.SeccompProfiles) > 0 }, Warning,
			"may ask for more rights on the machines; remove capabilities and seccomp_profiles unless you trust them",
		},
		{
			func(t team.Team) bool { return t.FrontDoor }, Warning,
			"may run the front door, which has all teams' traffic and private keys; remove front_door unless you trust them",
		},
	}
}

func checkTeams(c Cluster) (found []Finding) {
	if len(c.Teams.Teams) == 0 {
		return []Finding{warning("", "the cluster has no shared teams, so check their rights yourself; see docs/manual-shared.md")}
	}
	teams := tenants(c.Teams)
	having := func(has func(team.Team) bool) []string {
		return slices.DeleteFunc(slices.Clone(teams), func(name string) bool { return !has(c.Teams.Teams[name]) })
	}
	for _, r := range riskyRights() {
		if names := having(r.has); len(names) > 0 {
			found = append(found, Finding{State: r.state, Detail: list(names) + " " + r.effect, Fix: applyTeams})
		}
	}
	unlimited := having(func(t team.Team) bool { return !slices.Contains(c.Limited, t.Role) })
	if len(teams) > 1 && len(unlimited) > 0 {
		const problem = "%s can use all that is free in the cluster\nIn teams.hcl, give each of them a limit, as in: quota { limit = { cpus = 16 } }"
		found = append(found, warning(applyTeams, problem, list(unlimited)))
	}
	return orOK(found, "no team has a right that affects others")
}

// tenants returns the teams' names. It skips teams whose members are all administrators, who may do everything anyway.
func tenants(d team.Document) []string {
	isAdmin := func(person string) bool {
		group, isGroup := strings.CutPrefix(person, "group:")
		return isGroup && slices.Contains(d.AdminGroups, group) || slices.Contains(d.Admins, person)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Teams)), func(name string) bool {
		people := d.Teams[name].People()
		return len(people) > 0 && len(slices.DeleteFunc(people, isAdmin)) == 0
	})
}

func checkTasks(c Cluster) (found []Finding) {
	for _, text := range c.RefusedTasks {
		found = append(found, failure("", "%s", text))
	}
	if c.TasksErr != nil {
		found = append(found, warning("", "the running tasks weren't checked: %v", c.TasksErr))
	}
	return orOK(found, "no running task uses a right that its team has lost")
}
