// Package status is the command `mezzo status`. The web UI and the alerts get the same problems from Check.
package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// clusterStatus is the output of `mezzo status -o json`.
type clusterStatus struct {
	Leader     string             `json:"leader"`
	Version    string             `json:"version"`
	Problems   []string           `json:"problems"`
	Agents     map[string]float64 `json:"agents"`
	Frameworks map[string]float64 `json:"frameworks"`
	Tasks      map[string]float64 `json:"tasks"`
	Total      map[string]float64 `json:"total"`
	Allocated  map[string]float64 `json:"allocated"`
	// UnhealthyPlugins has the names of agents, for each plugin that is down or has a problem on them. Its keys look like isolator/linux.
	UnhealthyPlugins map[string][]string `json:"unhealthy_plugins"`
	// RefusingAgents are those that refuse new tasks.
	RefusingAgents []client.RefusingAgent `json:"refusing_agents,omitempty"`
	// InactiveAgents are those that are missing, deactivated or drained.
	InactiveAgents []client.InactiveAgent `json:"inactive_agents,omitempty"`
	// SilentAgents are those whose plugins are unknown. That alone isn't a problem: the master may have been too busy to pass the question on.
	SilentAgents []string `json:"silent_agents"`
	// Warnings don't make the cluster unhealthy.
	Warnings []string `json:"warnings"`
	// Notes are about what an operator may have intended, or could improve.
	Notes []string `json:"notes,omitempty"`
	// ClusterFile is nil if no daemon follows the cluster's file, or the user may not read it.
	ClusterFile *fileStatus `json:"cluster_file,omitempty"`
	// Daemons are the masters, job schedulers and connected agents that the user may see.
	Daemons []fleet.DaemonStatus `json:"daemons"`

	// unknownAgents are the silent agents that no problem names.
	unknownAgents []string
	// lastBackup says how old the latest backup is, and where it is.
	lastBackup string
}

// NewCommand returns the command `mezzo status`.
func NewCommand(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Summarize the cluster and its problems", GroupID: "work", Args: cli.Args(cobra.NoArgs),
		Long: `Shows what is wrong, how many agents, frameworks and tasks there are, and how much of the resources is allocated.
Tasks that have ended are counted since the leader was elected. It asks each agent about its plugins, through the master.
It names each agent that is missing or doesn't answer, which is a problem. So is a service that has worked before, and has no ready
instance now, a volume that is at least 90% full, and a certificate that expires soon without being renewed. A drained or deactivated
agent is a warning. Administrators also see the problems of the network "cluster", such as a blocked UDP port or a used-up range.

It also shows each daemon's version, and the revisions of its policies, teams and logins. Differences between them are problems, except
for other versions and for agents with their own logins, which are warnings. Only administrators see the job schedulers. It's a problem if the
cluster lists job schedulers and none of them answers, if they have no leader, or if their leader can't run jobs.

Administrators see the daemons that differ from the cluster's file. It's a problem if one is behind, has gone back or is in a trial,
or if a rollout is unfinished. Settings that a machine's own file overrides get a note. Administrators also see the latest backup.
It's a problem if a master's backup is overdue or has failed.

The exit code is 1 if the cluster isn't healthy, except with --watch or --leader.`,
		Example: "  mezzo status\n  mezzo status --watch\n  mezzo status --leader      # only the leading master's address",
	}
	leaderOnly := cmd.Flags().Bool("leader", false, "print only the HOST:PORT of the leading master")
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (cli.Rows, error) {
		leader, err := c.Leader(ctx)
		_, leader, _ = strings.Cut(leader, "://")
		if err != nil || *leaderOnly {
			return cli.Rows{Empty: cli.Escape(leader), Value: leader}, err
		}
		s := clusterStatus{Leader: leader}
		err = s.read(ctx, c, strings.Fields(strings.ReplaceAll(os.Getenv("MEZZO_SCHEDULER"), ",", " ")))
		return s.rows(), err
	})
}

// Findings are the lines with which `mezzo status` begins.
type Findings struct{ Problems, Warnings, Notes, UnknownAgents []string }

// Check returns what `mezzo status` would tell the client's user. If the command would fail, that's a problem too.
func Check(ctx context.Context, c *client.Client) Findings {
	var s clusterStatus
	if err := s.read(ctx, c, nil); err != nil {
		s.problem(true, "the cluster's health is unknown: "+cli.FirstLine(err.Error()))
	}
	return Findings{s.Problems, s.Warnings, s.Notes, s.unknownAgents}
}

// read asks the agents, masters and job schedulers at the same time, because a frozen machine holds up each of these for some seconds.
func (s *clusterStatus) read(ctx context.Context, c *client.Client, namedSchedulers []string) error {
	s.Problems, s.Warnings, s.SilentAgents, s.UnhealthyPlugins = []string{}, []string{}, []string{}, map[string][]string{}
	if err := s.readCounts(ctx, c); err != nil {
		return err
	}
	var agents []*fleet.Plugins
	var masters, revisions, services clusterStatus
	var reading errgroup.Group
	reading.Go(func() (err error) {
		agents, err = fleet.Survey(ctx, c, statusPatience)
		if leader.IsStatus(err, http.StatusForbidden) {
			return nil
		}
		return err
	})
	reading.Go(func() error {
		if err := s.readInactive(ctx, c); err != nil {
			return err
		}
		awaitNewAgents(ctx, c)
		return services.readJobs(ctx, c, namedSchedulers)
	})
	reading.Go(func() error { return masters.readDaemons(ctx, c) })
	reading.Go(func() error { return revisions.readRevisions(ctx, c, namedSchedulers) })
	if err := reading.Wait(); err != nil {
		return err
	}
	s.Version, s.Daemons, s.ClusterFile = masters.Version, revisions.Daemons, revisions.ClusterFile
	s.Notes = s.ClusterFile.describe(overridden, unadopted)
	s.noteSilent(agents)
	s.Problems = append(s.Problems, slices.Concat(services.Problems, masters.Problems, revisions.Problems)...)
	s.Warnings = append(s.Warnings, slices.Concat(services.Warnings, masters.Warnings, revisions.Warnings)...)
	s.noteBackups()
	s.notePlugins(agents)
	return s.readNetwork(ctx, c)
}

// readCounts adds the numbers from the master's metrics, and the problems that they show.
func (s *clusterStatus) readCounts(ctx context.Context, c *client.Client) error {
	var metrics map[string]float64
	if err := c.GetJSON(ctx, nil, "/metrics/snapshot", &metrics); err != nil {
		return err
	}
	pick := func(format string, names ...string) map[string]float64 {
		out := map[string]float64{}
		for _, name := range names {
			out[name] = metrics["master/"+fmt.Sprintf(format, name)]
		}
		return out
	}
	s.Agents, s.Frameworks = pick("slaves_%s", "active", "disconnected", "refusing", "unreachable"), pick("frameworks_%s", "active", "disconnected")
	s.Tasks = pick("tasks_%s", "staging", "starting", "running", "killing", "unreachable", "finished", "failed", "killed", "lost", "error")
	s.Total, s.Allocated = pick("%s_total", "cpus", "mem", "disk", "gpus"), pick("%s_used", "cpus", "mem", "disk", "gpus")
	s.problem(s.Agents["active"] == 0, "no agent is active, so no task can start")
	return s.readRefusals(ctx, c)
}

// settleTime is how long a change may take to reach all daemons before status calls it a problem.
const settleTime = 3 * time.Second

// readRevisions adds the daemons and their differences. If they differ, it asks again, because a change may be on its way.
func (s *clusterStatus) readRevisions(ctx context.Context, c *client.Client, namedSchedulers []string) error {
	for began := time.Now(); ; {
		var machines []fleet.DaemonStatus
		var reading errgroup.Group
		reading.Go(func() (err error) {
			machines, err = fleet.ReadMachines(ctx, c)
			return err
		})
		schedulers, down, silent := readSchedulers(ctx, c, namedSchedulers)
		if err := reading.Wait(); err != nil {
			return err
		}
		s.Daemons = append(machines, schedulers...)
		file, err := readFile(ctx, c, s.Daemons)
		if err != nil {
			return err
		}
		problems, warnings := drift(s.Daemons)
		s.ClusterFile, problems, warnings = file, slices.Concat(down, problems, file.problems()), append(warnings, file.describe(apart)...)
		if len(problems) == 0 || time.Since(began) >= settleTime {
			s.Problems, s.Warnings = append(s.Problems, problems...), append(s.Warnings, slices.Concat(silent, warnings)...)
			return nil
		}
		if err := backoff.Sleep(ctx, settleTime/3); err != nil {
			return err
		}
	}
}

// readRefusals adds the agents that refuse new tasks. Each reason gets one line, however many agents have it.
func (s *clusterStatus) readRefusals(ctx context.Context, c *client.Client) (err error) {
	if s.Agents["refusing"] == 0 {
		return nil
	}
	s.RefusingAgents, err = c.RefusingAgents(ctx)
	s.problem(len(s.RefusingAgents) == 0, "agents refuse new tasks; their page /health says why")
	byReason := map[string][]string{}
	for _, a := range s.RefusingAgents {
		byReason[a.Refusal] = append(byReason[a.Refusal], a.Hostname)
	}
	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		slices.Sort(byReason[why])
		s.problem(true, "on "+cli.SomeOf(byReason[why])+": the agent refuses new tasks: "+why)
	}
	return err
}

// notePlugins adds the problems of the agents' plugins. Each plugin gets one line, however many agents have it.
func (s *clusterStatus) notePlugins(agents []*fleet.Plugins) {
	firstTrouble := map[string]string{}
	for _, a := range agents {
		for _, p := range a.Plugins {
			if key, trouble := p.Kind+"/"+p.Name, p.Trouble(); trouble != "" {
				s.UnhealthyPlugins[key], firstTrouble[key] = append(s.UnhealthyPlugins[key], a.Name), cmp.Or(firstTrouble[key], trouble)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(firstTrouble)) {
		trouble := firstTrouble[key]
		if slices.ContainsFunc(s.Problems, func(known string) bool { return strings.Contains(known, trouble) }) {
			trouble = key + " has the same problem as on a master"
		}
		s.problem(true, "on "+cli.SomeOf(s.UnhealthyPlugins[key])+": "+trouble+" (see `mezzo plugin list --all`)")
	}
}

// readDaemons adds the version, and those problems of the masters and their plugins that the user may see.
func (s *clusterStatus) readDaemons(ctx context.Context, c *client.Client) error {
	var version struct {
		Mezzo string `json:"mezzo_version"`
	}
	var plugins []report.Status
	var masters []fleet.Master
	for path, into := range map[string]any{"/version": &version, "/plugins": &plugins, "/masters": &masters} {
		if err := c.GetJSON(ctx, nil, path, into); err != nil && !leader.IsStatus(err, http.StatusForbidden) {
			return err
		}
	}
	s.Version = version.Mezzo
	reported := "" // the leader's problems include those of its plugins, but the user may not be allowed to see them
	for _, m := range masters {
		problems := strings.Join(m.Problems, "; ")
		s.problem(problems != "", "master "+m.HTTP+": "+problems)
		if m.IsLeader() {
			reported = problems
		}
	}
	for _, p := range plugins {
		name, why := fmt.Sprintf("%s %q", p.Kind, p.Name), cli.FirstLine(cmp.Or(p.Error, p.Problem, string(p.State)))
		s.problem((p.State != report.Ready || p.Problem != "") && !strings.Contains(reported, name), name+": "+why+" (see `mezzo plugin list`)")
		if why := ungoverned(p); why != "" {
			s.Warnings = append(s.Warnings, "the policies don't govern jobs: "+why)
		}
	}
	return nil
}

// ungoverned says why an authorizer doesn't govern jobs, and what decides instead. It returns "" if it does, and for other plugins.
func ungoverned(p report.Status) string {
	switch {
	case p.Kind != "authorizer" || p.State != report.Ready || p.Policies == nil:
		return ""
	case p.Policies.Jobs == string(authorizer.JobsGoverned) || p.Policies.Revision == authorizer.NoPolicy:
		return ""
	case p.Policies.Jobs == string(authorizer.JobsUnknown):
		return "the authorizer " + p.Name + " doesn't know their actions, so membership in a team stands in for allow rules; upgrade the authorizer"
	}
	return "they lack `governs_jobs := true`, so membership in a team stands in for allow rules, and only deny rules apply (see docs/policies.md#jobs)"
}

func (s *clusterStatus) problem(is bool, text string) {
	if is {
		s.Problems = append(s.Problems, text)
	}
}

func (s *clusterStatus) rows() cli.Rows {
	r := cli.Rows{Header: []string{"resource", "allocated", "total", ""}, Value: s, Failed: len(s.Problems) > 0}
	r.Fact("Healthy", cli.Yes(len(s.Problems) == 0))
	for _, p := range s.Problems {
		r.Fact("Problem", p)
	}
	for _, w := range s.Warnings {
		r.Fact("Warning", w)
	}
	for _, n := range s.Notes {
		r.Fact("Note", n)
	}
	if len(s.unknownAgents) > 0 {
		r.Fact("Unknown", "the plugins of "+cli.SomeOf(s.unknownAgents)+", which didn't answer (see `mezzo plugin list --all`)")
	}
	r.Fact("Leader", s.Leader+", version "+s.Version)
	if s.ClusterFile != nil && s.ClusterFile.Revision > 0 {
		r.Fact("Settings", fmt.Sprintf("revision %d of the cluster's file", s.ClusterFile.Revision))
	}
	if s.lastBackup != "" {
		r.Fact("Backup", s.lastBackup)
	}
	r.Fact("Agents", countsText(s.Agents))
	r.Fact("Frameworks", countsText(s.Frameworks))
	r.Fact("Tasks", countsText(s.Tasks))
	for _, title := range []string{"cpus", "mem (MB)", "disk (MB)", "gpus"} {
		name, _, _ := strings.Cut(title, " ")
		if used, total := s.Allocated[name], s.Total[name]; total > 0 {
			r.Cells = append(r.Cells, []string{title, client.Amount(used), client.Amount(total), bar(used / total)})
		}
	}
	if len(s.Daemons) > 0 {
		r.Notes = []string{"\n" + daemonTable(s.Daemons)}
	}
	return r
}

// countsText returns a text such as "1 failed, 3 running".
func countsText(counts map[string]float64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if counts[name] > 0 {
			parts = append(parts, client.Amount(counts[name])+" "+name)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

func bar(share float64) string {
	const width = 20
	n := max(0, min(width, int(math.Round(share*width))))
	return fmt.Sprintf("%s%s %3.0f%%", strings.Repeat("█", n), strings.Repeat("░", width-n), 100*share)
}
