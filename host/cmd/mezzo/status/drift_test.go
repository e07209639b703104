package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// alikeDaemons returns two daemons of each kind that don't differ.
func alikeDaemons() (all []fleet.DaemonStatus) {
	for _, d := range []fleet.DaemonStatus{
		{Kind: fleet.MasterKind, DaemonSetup: fleet.DaemonSetup{
			Revisions: replica.Revisions{Policies: "p", Teams: "t", Logins: "l", Secrets: "s"},
		}},
		{Kind: fleet.SchedulerKind, DaemonSetup: fleet.DaemonSetup{Revisions: replica.Revisions{Teams: "t"}, TeamBlocks: "b"}},
		{Kind: fleet.AgentKind, DaemonSetup: fleet.DaemonSetup{
			Revisions: replica.Revisions{Policies: "p", Teams: "t", Logins: "l"},
		}},
	} {
		for n := range 2 {
			d.Name, d.Leader, d.Version, d.Reported = fmt.Sprint(d.Kind[:1], n+1), n == 0 && d.Kind != fleet.AgentKind, "0.2.0", true
			all = append(all, d)
		}
	}
	return all
}

func TestDrift(t *testing.T) {
	t.Parallel()
	const leader, follower, scheduler, agent = 0, 1, 3, 5
	for _, c := range []struct {
		daemon           int
		change           func(*fleet.DaemonSetup)
		problem, warning string
	}{
		{agent, func(*fleet.DaemonSetup) {}, "", ""},
		{follower, func(s *fleet.DaemonSetup) { s.Policies = "" }, "on the master m2: the policies differ", ""},
		{follower, func(s *fleet.DaemonSetup) { s.Policies = replica.Unknown }, "", ""},
		{leader, func(s *fleet.DaemonSetup) { s.Policies = replica.Unknown }, "", ""},
		{follower, func(s *fleet.DaemonSetup) { s.Secrets = "x" }, "on the master m2: the logins differ", ""},
		{follower, func(s *fleet.DaemonSetup) { s.Teams = "x" }, "on the master m2: the shared teams differ", ""},
		{
			follower, func(s *fleet.DaemonSetup) { *s = fleet.DaemonSetup{Version: "0.1.0"} },
			"", "the daemons run different versions: 0.1.0, 0.2.0",
		},
		{scheduler, func(s *fleet.DaemonSetup) { s.Teams = noTeamsYet }, "on the scheduler s2: the shared teams differ", ""},
		{scheduler, func(s *fleet.DaemonSetup) { s.TeamBlocks = "" }, "on the scheduler s2: the team blocks", ""},
		{agent, func(s *fleet.DaemonSetup) { s.Policies = "x" }, "on the agent a2: the policies differ", ""},
		{agent, func(s *fleet.DaemonSetup) { s.Teams = "x" }, "on the agent a2: the shared teams differ", ""},
		{agent, func(s *fleet.DaemonSetup) { s.Logins = "x" }, "", "on the agent a2: the users or their groups differ"},
		{agent, func(s *fleet.DaemonSetup) { s.Revisions = replica.Revisions{} }, "", ""},
	} {
		daemons := alikeDaemons()
		c.change(&daemons[c.daemon].DaemonSetup)
		problems, warnings := drift(daemons)
		isOnly := func(got []string, want string) bool {
			return want == "" && len(got) == 0 || want != "" && len(got) == 1 && strings.HasPrefix(got[0], want)
		}
		if !isOnly(problems, c.problem) || !isOnly(warnings, c.warning) {
			t.Errorf("with %+v: got %q and %q, want %q and %q", daemons[c.daemon], problems, warnings, c.problem, c.warning)
		}
	}
}

func TestDaemonTableStaysShort(t *testing.T) {
	t.Parallel()
	daemons := alikeDaemons()
	for n := range 5000 {
		a := daemons[5]
		if a.Name = fmt.Sprint("node", n); n < 100 {
			a.Logins = a.Name
		}
		daemons = append(daemons, a)
	}
	lines := strings.Split(daemonTable(daemons), "\n")
	if len(lines) != 16 || !strings.HasSuffix(lines[5], "a1, a2, node100 and 4899 more") || !strings.HasPrefix(lines[15], "91 more rows") {
		t.Errorf("the table is:\n%s", strings.Join(lines, "\n"))
	}
}
