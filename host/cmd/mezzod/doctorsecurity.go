package main

import (
	"context"
	"fmt"
	"net/url"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

func checkSecurity(ctx context.Context, o *cli.Options) ([]doctor.Finding, error) {
	c, err := o.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()

	var cluster doctor.Cluster
	if err := readRights(ctx, o, c, &cluster); err != nil {
		return nil, fmt.Errorf("%w (only administrators can check a cluster's security)", err)
	}
	if cluster.Master = askSettings(ctx, c, "the master", ""); cluster.Master.Err != nil {
		return nil, fmt.Errorf("read the master's settings: %w", cluster.Master.Err)
	}
	if cluster.Agents, err = askAgentsSettings(ctx, c); err != nil {
		return nil, err
	}
	schedulers := group.Client{Login: c.Client}
	if apis, _ := schedulers.Listed(ctx); len(apis) > 0 { // a cluster may have no schedulers
		if cluster.Schedulers, err = schedulers.Members(ctx, apis...); err != nil {
			return nil, fmt.Errorf("ask the job schedulers: %w", err)
		}
	}
	return doctor.Security(cluster), nil
}

// readRights reads the teams, policies, quotas, refused tasks and join tokens into the given doctor.Cluster.
func readRights(ctx context.Context, o *cli.Options, c *client.Client, cluster *doctor.Cluster) (err error) {
	teams := teamCluster{documents: replica.Client{Masters: c.Client}, api: c}
	if err := teams.read(ctx); err != nil {
		return err
	}
	cluster.Teams = teams.Teams
	if cluster.Policies, err = policy.Stored(ctx, teams.documents); err != nil {
		return fmt.Errorf("read the policies: %w", err)
	}
	cluster.RefusedTasks, cluster.TasksErr = policy.RefusedTasks(ctx, o, teams.documents, teams.Teams)
	for role, quota := range teams.Quotas {
		if len(quota.Limit) > 0 {
			cluster.Limited = append(cluster.Limited, role)
		}
	}
	if cluster.Tokens, err = bootstrap.ListTokens(ctx, teams.documents); err != nil {
		return fmt.Errorf("list tokens: %w", err)
	}
	return nil
}

func askAgentsSettings(ctx context.Context, c *client.Client) ([]doctor.Daemon, error) {
	listed, err := fleet.Survey(ctx, c, fleet.AgentTimeout)
	if err != nil {
		return nil, err
	}
	machines, err := fleet.ReadMachines(ctx, c)
	if err != nil {
		return nil, err
	}
	sources := map[string]doctor.Source{}
	for _, d := range machines {
		sources[d.AgentID] = doctor.SourceOf(d.Settings)
	}
	agents, indexes := make([]doctor.Daemon, len(listed)), make([]int, len(listed))
	for i := range indexes {
		indexes[i] = i
	}
	_ = fleet.InParallel(indexes, func(i int) error { // errors are stored per agent
		a := listed[i]
		if agents[i] = (doctor.Daemon{Name: a.Name, Err: a.Err}); a.Err == nil {
			agents[i] = askSettings(ctx, c, a.Name, "/agents/"+url.PathEscape(a.ID))
			agents[i].Source = sources[a.ID]
		}
		return nil
	})
	return agents, nil
}

// askSettings reads a daemon's version, flags and plugins through the leading master. The prefix is prepended to each URL path.
func askSettings(ctx context.Context, c *client.Client, name, prefix string) doctor.Daemon {
	ctx, cancel := context.WithTimeout(ctx, fleet.AgentTimeout)
	defer cancel()
	d := doctor.Daemon{Name: name}
	about := struct {
		Version *string            `json:"mezzo_version"`
		Flags   *map[string]string `json:"flags"`
	}{&d.Version, &d.Flags}
	leader := &client.Agent{URL: c.Last()} // call the leader directly, or the client would mistake an agent's 503 for an election
	for path, into := range map[string]any{"/version": &about, "/flags": &about, "/plugins": &d.Plugins} {
		if d.Err = c.GetJSON(ctx, leader, prefix+path, into); d.Err != nil {
			break
		}
	}
	return d
}
