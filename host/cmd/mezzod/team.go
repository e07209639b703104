package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
)

const teamHelp = `A team is a group of people who share jobs, secrets, volumes and a quota. Declare teams in a file:

  team "web" {
    members = ["alice", "group:web"]
  }

The masters keep the teams, and pass them on to all agents and job schedulers. Only administrators may use these commands.`

func newTeam(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "team", Short: "Declare teams, with their members, rights and quota", GroupID: "check", Long: teamHelp,
		Example: "  mezzo team apply teams.hcl\n  mezzo team list\n  mezzo team export >teams.hcl",
	}
	cmd.AddCommand(newTeamApply(o), newTeamRemove(o), newTeamList(o), newTeamExport(o))
	return cli.ForAdministrators(cmd)
}

// teamCluster is a snapshot of a cluster's teams, with the clients to change them.
type teamCluster struct {
	teamfile.Cluster

	documents replica.Client
	// api is nil with --recover, whose token is only valid for documents.
	api *client.Client
	// version is the version of the teams document.
	version uint64
}

// withTeams makes a command read the teams, and then call run.
func withTeams(o *cli.Options, cmd *cobra.Command, run func(cmd *cobra.Command, args []string, c *teamCluster) error) *cobra.Command {
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		documents, err := connect()
		if err != nil {
			return err
		}
		defer documents.Masters.Close()
		c := &teamCluster{documents: documents}
		if clusteradmin.RecoverFile(cmd) == "" {
			c.api = &client.Client{Client: documents.Masters}
		}
		if err := c.read(cmd.Context()); err != nil {
			return err
		}
		return run(cmd, args, c)
	}
	return cmd
}

func (c *teamCluster) read(ctx context.Context) (err error) {
	if c.version, err = c.documents.Read(ctx, replica.Teams, &c.Teams); err != nil {
		return fmt.Errorf("read the teams: %w", err)
	}
	var logins user.Logins
	if version, _ := c.documents.Read(ctx, replica.Logins, &logins); version > 0 { // only warnings use the logins
		c.Users = slices.Sorted(maps.Keys(logins.Users))
	}
	if c.HasNetwork, err = c.hasNetwork(ctx); err != nil {
		return fmt.Errorf("find out whether the cluster has the network %q: %w", clusternet.Name, err)
	}
	if c.api == nil {
		return nil
	}
	answer, err := c.api.Operator(ctx, &master.Call{Type: master.Call_GET_QUOTA.Enum()})
	if err != nil {
		return fmt.Errorf("read the quotas: %w", err)
	}
	c.Quotas = map[string]teamfile.Quota{}
	for _, q := range answer.GetGetQuota().GetStatus().GetConfigs() {
		c.Quotas[q.GetRole()] = teamfile.Quota{Guarantee: amountsOf(q.GetGuarantees()), Limit: amountsOf(q.GetLimits())}
	}
	return nil
}

// hasNetwork reports whether jobs can use the cluster network. The masters must have published the network's range. If
// there are agents, at least one of them must be on the network, which requires running as root.
func (c *teamCluster) hasNetwork(ctx context.Context) (bool, error) {
	d, err := c.documents.Get(ctx, network.Key())
	if published := network.RangeIn(d.Data).IsValid(); err != nil || !published || c.api == nil {
		return published, err
	}
	answer, err := c.api.Operator(ctx, &master.Call{Type: master.Call_GET_AGENTS.Enum()})
	if err != nil {
		return false, err
	}
	agents := answer.GetGetAgents().GetAgents()
	for _, agent := range agents {
		for _, attribute := range agent.GetAgentInfo().GetAttributes() {
			if attribute.GetName() == clusternet.Attribute {
				return true, nil
			}
		}
	}
	return len(agents) == 0, nil
}

func amountsOf(scalars map[string]*mesos.Value_Scalar) teamfile.Amounts {
	amounts := teamfile.Amounts{}
	for name, scalar := range scalars {
		amounts[name] = scalar.GetValue()
	}
	return amounts
}

func scalarsOf(amounts teamfile.Amounts) map[string]*mesos.Value_Scalar {
	scalars := map[string]*mesos.Value_Scalar{}
	for name, amount := range amounts {
		scalars[name] = &mesos.Value_Scalar{Value: &amount}
	}
	return scalars
}

// setQuotas updates the quotas atomically.
func (c *teamCluster) setQuotas(ctx context.Context, quotas map[string]teamfile.Quota, force bool) error {
	if len(quotas) == 0 {
		return nil
	}
	update := &master.Call_UpdateQuota{Force: &force}
	for _, role := range slices.Sorted(maps.Keys(quotas)) {
		q := quotas[role]
		update.QuotaConfigs = append(update.QuotaConfigs, &quota.QuotaConfig{Role: &role, Guarantees: scalarsOf(q.Guarantee), Limits: scalarsOf(q.Limit)})
	}
	if _, err := c.api.Operator(ctx, &master.Call{Type: master.Call_UPDATE_QUOTA.Enum(), UpdateQuota: update}); err != nil {
		return fmt.Errorf("set the quotas: %w", err)
	}
	return nil
}

func newTeamList(o *cli.Options) *cobra.Command {
	return withTeams(o, &cobra.Command{
		Use: "list", Short: "List the teams and administrators", Args: cli.Args(cobra.NoArgs),
		Long: "Lists the teams from `mezzo team apply`. Teams in data.json and in a job scheduler's file aren't among them.", Example: "  mezzo team list",
	}, func(cmd *cobra.Command, _ []string, c *teamCluster) error {
		return o.Print(cmd.OutOrStdout(), teamRows(c.Cluster))
	})
}

// listedTeam is a team in the JSON of `mezzo team list`.
type listedTeam struct {
	Name string `json:"name"`
	team.Team
	Quota teamfile.Quota `json:"quota,omitzero"`
}

func teamRows(c teamfile.Cluster) cli.Rows {
	r := cli.Rows{Header: []string{"name", "members", "role", "volumes", "guarantee", "limit"}, Empty: "There are no teams. Declare some with `mezzo team apply`."}
	admins := slices.Clone(c.Teams.Admins)
	for _, group := range c.Teams.AdminGroups {
		admins = append(admins, "group:"+group)
	}
	r.Fact("Admins", strings.Join(admins, ", "))
	r.Fact("Monitors", strings.Join(c.Teams.Monitors, ", "))
	cell := func(items ...string) string { return cmp.Or(strings.Trim(strings.Join(items, ", "), "{ }"), "-") }
	teams := []listedTeam{}
	for _, name := range slices.Sorted(maps.Keys(c.Teams.Teams)) {
		t := listedTeam{name, c.Teams.Teams[name], c.Quotas[c.Teams.Teams[name].Role]}
		teams = append(teams, t)
		r.Cells = append(r.Cells, []string{name, cell(slices.Concat(t.Owners, t.Members)...), cell(t.Role), cell(t.Volumes...), cell(t.Quota.Guarantee.String()), cell(t.Quota.Limit.String())})
	}
	r.Value = map[string]any{
		"teams": teams, "admins": append([]string{}, c.Teams.Admins...), "admin_groups": append([]string{}, c.Teams.AdminGroups...),
		"monitors": append([]string{}, c.Teams.Monitors...),
	}
	return r
}

func newTeamExport(o *cli.Options) *cobra.Command {
	return withTeams(o, &cobra.Command{
		Use: "export", Short: "Print the teams as a file for `mezzo team apply`", Args: cli.Args(cobra.NoArgs),
		Long: "Prints the administrators, the teams and their quotas in HCL. It leaves out the keys that have their defaults.", Example: "  mezzo team export >teams.hcl",
	}, func(cmd *cobra.Command, _ []string, c *teamCluster) error {
		_, err := cmd.OutOrStdout().Write(teamfile.Format(c.Cluster))
		return err
	})
}
