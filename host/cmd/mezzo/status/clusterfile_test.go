package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func agentWith(host string, r replica.SettingsReport) fleet.DaemonStatus {
	r.Machine, r.Host = host+":5050", host
	setup := fleet.DaemonSetup{Reported: true, Revisions: replica.Revisions{Settings: &r}}
	return fleet.DaemonStatus{Kind: fleet.AgentKind, Name: host, DaemonSetup: setup}
}

func TestCompareWithFile(t *testing.T) {
	t.Parallel()
	type report = replica.SettingsReport
	now, second := time.Now(), clusterfile.Document{Current: clusterfile.Revision{Number: 2}}
	unfinished := second
	unfinished.Assignments = []clusterfile.Assignment{{Revision: clusterfile.Revision{Number: 3}, Machines: []string{"m1:5050"}}}
	unfinished.Lease = &clusterfile.Lease{By: "admin", Until: now.Add(-time.Second)}
	running := unfinished
	running.Lease = &clusterfile.Lease{By: "admin", Until: now.Add(time.Second)}
	failure := &replica.SettingsFailure{Revision: 2, Reason: "wrong signature\n  secret line"}
	for name, c := range map[string]struct {
		document       clusterfile.Document
		m1             report
		problems, note string
	}{
		"alike":       {document: second, m1: report{Revision: 2}},
		"old failure": {document: second, m1: report{Revision: 2, Failure: &replica.SettingsFailure{Revision: 3}}},
		"behind":      {document: second, m1: report{Revision: 1}, problems: "on m1 (agent): it has revision 1 of"},
		"went back":   {document: second, m1: report{Revision: 1, Failure: failure}, problems: "file to 1: wrong signature"},
		"in a trial":  {document: running, m1: report{Revision: 3, Trial: "t"}, problems: "so far to m1\non m1 (agent): it's trying revision 3"},
		"unfinished":  {document: unfinished, m1: report{Revision: 3}, problems: "is unfinished, after m1; to finish it, run"},
		"overridden":  {document: second, m1: report{Revision: 2, Overridden: []string{"agent.gc_delay"}}, note: "overrides agent.gc_delay"},
		"unadopted":   {m1: report{Unadopted: true}, note: "mezzo cluster adopt"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemons := []fleet.DaemonStatus{agentWith("m1", c.m1), agentWith("m2", report{Revision: c.document.Current.Number})}
			f := compareWithFile(c.document, daemons, now)
			for want, lines := range map[*string][]string{&c.problems: f.problems(), &c.note: f.describe(overridden, unadopted)} {
				if got := strings.Join(lines, "\n"); !strings.Contains(got, *want) || (got == "") != (*want == "") || strings.Contains(got, "m2") {
					t.Errorf("got %q, want %q", got, *want)
				}
			}
		})
	}
}

// Each agent has its own report, which must not give it its own row.
func TestDaemonTableIgnoresReports(t *testing.T) {
	t.Parallel()
	table := daemonTable([]fleet.DaemonStatus{agentWith("m1", replica.SettingsReport{}), agentWith("m2", replica.SettingsReport{})})
	if !slices.ContainsFunc(strings.Split(table, "\n"), func(row string) bool { return strings.HasSuffix(row, "m1, m2") }) {
		t.Errorf("the agents don't share a row:\n%s", table)
	}
}
