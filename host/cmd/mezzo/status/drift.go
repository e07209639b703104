package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// comparison describes a value, such as the policy revision, that should be the same on a reference daemon and all daemons of a kind.
type comparison struct {
	kind     string
	revision func(fleet.DaemonSetup) string
	// optional is set if an empty revision is fine, and doesn't count as a difference.
	optional bool
	// message is printed after the daemons' names.
	message string
}

func policiesOf(s fleet.DaemonSetup) string { return s.Policies }
func teamsOf(s fleet.DaemonSetup) string    { return s.Teams }
func loginsOf(s fleet.DaemonSetup) string   { return s.Logins }

// drift describes the differences between daemons that should be alike. A difference is a problem if the same request
// could get different answers from those daemons. It's a warning if an operator may have intended it.
func drift(daemons []fleet.DaemonStatus) (problems, warnings []string) {
	const (
		otherPolicies = "the policies differ from the leading master's; copy them again, or share them with `mezzo policy push`"
		otherTeams    = "the shared teams differ from the leading master's; see the daemon's log"
	)
	leadingMaster, leadingScheduler := leaderOf(daemons, fleet.MasterKind), leaderOf(daemons, fleet.SchedulerKind)
	problems = compareAll(daemons, leadingMaster,
		comparison{fleet.MasterKind, policiesOf, false, otherPolicies},
		comparison{fleet.AgentKind, policiesOf, true, otherPolicies},
		comparison{fleet.MasterKind, teamsOf, false, otherTeams},
		comparison{fleet.AgentKind, teamsOf, true, otherTeams},
		comparison{fleet.SchedulerKind, teamsOf, true, otherTeams},
		comparison{
			fleet.MasterKind, func(s fleet.DaemonSetup) string { return s.Logins + s.Secrets }, false,
			"the logins differ from the leading master's, so a failover changes who can sign in; make the authentication blocks and their files the same",
		})
	problems = append(problems, compareAll(daemons, leadingScheduler, comparison{
		fleet.SchedulerKind, func(s fleet.DaemonSetup) string { return s.TeamBlocks }, false,
		"the team blocks, admins or monitors differ from the leading job scheduler's; copy them again, and restart the scheduler",
	})...)
	warnings = compareAll(daemons, leadingMaster, comparison{
		fleet.AgentKind, loginsOf, true,
		"the users or their groups differ from the leading master's; that's fine if the agent has its own on purpose",
	})
	return problems, append(warnings, versionDrift(daemons)...)
}

// leaderOf returns the setup of the leader among the daemons of a kind. If there is no leader, the result's Reported is false.
func leaderOf(daemons []fleet.DaemonStatus, kind string) fleet.DaemonSetup {
	if i := slices.IndexFunc(daemons, func(d fleet.DaemonStatus) bool { return d.Kind == kind && d.Leader }); i >= 0 {
		return daemons[i].DaemonSetup
	}
	return fleet.DaemonSetup{}
}

// compareAll compares the daemons with the reference. For each comparison that fails, it returns one line about the daemons that differ.
func compareAll(daemons []fleet.DaemonStatus, reference fleet.DaemonSetup, comparisons ...comparison) (lines []string) {
	for _, c := range comparisons {
		var names []string
		for _, d := range daemons {
			if d.Kind == c.kind && c.known(reference) && c.known(d.DaemonSetup) && c.revision(d.DaemonSetup) != c.revision(reference) {
				names = append(names, d.Name)
			}
		}
		switch len(names) {
		case 0:
		case 1:
			lines = append(lines, fmt.Sprintf("on the %s %s: %s", c.kind, names[0], c.message))
		default:
			lines = append(lines, fmt.Sprintf("on the %ss %s: %s", c.kind, cli.SomeOf(names), c.message))
		}
	}
	return lines
}

func (c comparison) known(s fleet.DaemonSetup) bool {
	return s.Reported && c.revision(s) != replica.Unknown && (c.revision(s) != "" || !c.optional)
}

// versionDrift returns a warning if the daemons run different versions, as they do during an upgrade.
func versionDrift(daemons []fleet.DaemonStatus) []string {
	versions := map[string]bool{}
	for _, d := range daemons {
		if d.Version != "" {
			versions[fmt.Sprintf("%.40s", d.Version)] = true
		}
	}
	if len(versions) < 2 {
		return nil
	}
	return []string{"the daemons run different versions: " + cli.SomeOf(slices.Sorted(maps.Keys(versions)))}
}
