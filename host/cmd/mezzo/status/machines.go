package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/table"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// guessTimeout limits the search for job schedulers when the cluster has no list of them. Without a timeout, a firewall
// that drops packets would stall `mezzo status`.
const guessTimeout = 4 * time.Second

// readSchedulers returns the job schedulers that the user may see, along with problems and warnings about their health. If neither
// the user nor the cluster lists any schedulers, it guesses their addresses, and doesn't report a problem if none answers.
func readSchedulers(ctx context.Context, c *client.Client, apis []string) (daemons []fleet.DaemonStatus, problems, warnings []string) {
	schedulers := group.Client{Login: c.Client}
	named := len(apis) > 0
	if !named {
		apis, _ = schedulers.Listed(ctx) // on error, guess
	}
	expected := len(apis) > 0
	if !expected {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, guessTimeout)
		defer cancel()
		apis, _ = schedulers.Find(ctx) // if no scheduler is found, the Members call below returns an error
	}
	found, err := schedulers.Members(ctx, apis...)
	switch {
	case err == nil || !expected || leader.IsStatus(err, http.StatusForbidden):
	case leader.IsStatus(err, http.StatusServiceUnavailable):
		return nil, []string{cli.FirstLine(err.Error())}, nil
	case named || group.Answered(err):
		return nil, nil, []string{cli.FirstLine(err.Error())}
	default:
		return nil, []string{cli.FirstLine(err.Error()) + "; " + group.HowToStart}, nil
	}
	for _, m := range found {
		name := cmp.Or(m.API, m.Address)
		if _, address, isURL := strings.Cut(name, "://"); isURL {
			name = address
		}
		setup := fleet.DaemonSetup{
			Version: m.Version, Reported: m.Version != "", TeamBlocks: m.TeamBlocks,
			Revisions: replica.Revisions{Teams: m.Teams, Settings: m.Settings},
		}
		if m.SharedTeams && m.Teams == "" {
			setup.Teams = noTeamsYet
		}
		if m.Role == group.Unavailable {
			problems = append(problems, "the job scheduler "+name+" is unavailable (see `mezzo job scheduler members`)")
		}
		if m.CannotRun != "" && m.Role == group.Leader {
			problems = append(problems, "the leading job scheduler "+name+" can't run jobs: "+cli.FirstLine(m.CannotRun))
		} else if m.CannotRun != "" {
			warnings = append(warnings, "the job scheduler "+name+" can't take over: "+cli.FirstLine(m.CannotRun))
		}
		if m.MissingUploads > 0 {
			warnings = append(warnings, fmt.Sprintf("the job scheduler %s can't copy %d of the jobs' uploads; see its log", name, m.MissingUploads))
		}
		daemons = append(daemons, fleet.DaemonStatus{
			Kind: fleet.SchedulerKind, Name: name, Leader: m.Role == group.Leader, DaemonSetup: setup,
		})
	}
	if len(found) > 0 && !slices.ContainsFunc(daemons, func(d fleet.DaemonStatus) bool { return d.Leader }) {
		problems = append(problems, "the job schedulers have no leader, so no job can start or change (see `mezzo job scheduler members`)")
	}
	return daemons, problems, warnings
}

// noTeamsYet is shown as the teams revision of a job scheduler that uses the shared teams, but hasn't received them yet.
const noTeamsYet = "none"

const maxAgentRows = 10

// daemonTable returns a table with a row for each master and job scheduler. Agents that are set up alike share a row.
func daemonTable(daemons []fleet.DaemonStatus) string {
	lines := [][]string{{"DAEMON", "VERSION", "POLICIES", "TEAMS", "LOGINS", "MACHINES"}}
	row := func(kind string, s fleet.DaemonSetup, names string) {
		cells := slices.Concat([]string{kind}, setupCells(s), []string{names})
		for i := range cells {
			cells[i] = cli.Escape(cells[i])
		}
		lines = append(lines, cells)
	}
	alike := map[fleet.DaemonSetup][]string{}
	for _, d := range daemons {
		if d.Kind == fleet.AgentKind {
			d.Settings = nil // each agent has its own report
			alike[d.DaemonSetup] = append(alike[d.DaemonSetup], d.Name)
		} else {
			row(d.Kind, d.DaemonSetup, d.Name)
		}
	}
	setups := slices.SortedFunc(maps.Keys(alike), func(a, b fleet.DaemonSetup) int {
		return cmp.Or(len(alike[b])-len(alike[a]), slices.Compare(alike[a], alike[b]))
	})
	for _, s := range setups[:min(len(setups), maxAgentRows)] {
		row(fleet.AgentKind, s, display.FirstOf(alike[s], 3))
	}
	text := table.Plain(lines)
	if more := len(setups) - maxAgentRows; more > 0 {
		text += fmt.Sprintf("%d more rows of agents are left out; -o json has all agents.\n", more)
	}
	return strings.TrimSuffix(text, "\n")
}

// setupCells returns the version, and the abbreviated revisions of the policies, teams and logins.
func setupCells(s fleet.DaemonSetup) []string {
	version := fmt.Sprintf("%.40s", cmp.Or(s.Version, "?"))
	if !s.Reported {
		return []string{version, "?", "?", "?"}
	}
	return []string{version, shortRevisions(s.Policies), shortRevisions(s.Teams, s.TeamBlocks), shortRevisions(s.Logins, s.Secrets)}
}

func shortRevisions(revisions ...string) string {
	var short []string
	for _, r := range revisions {
		if r != "" {
			short = append(short, fmt.Sprintf("%.12s", r))
		}
	}
	return cmp.Or(strings.Join(short, "/"), "-")
}
