package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// agentsAtOnce is how many agents a command calls at the same time.
	agentsAtOnce = 32
	// agentTimeout is the timeout for listing one agent's plugins. surveyTimeout is the timeout for all agents together.
	agentTimeout  = 10 * time.Second
	surveyTimeout = time.Minute
)

// daemonPlugins is an element of `mezzo plugin list --all -o json`.
type daemonPlugins struct {
	// Name is an agent's host name, plus its port if the host has several agents. The master has the name "master", and no ID.
	Name    string          `json:"name"`
	ID      string          `json:"agent_id,omitempty"`
	Plugins []plugin.Status `json:"plugins"`
	// Error says why the plugins are unknown.
	Error string `json:"error,omitempty"`
	err   error
}

var errNoAnswer = errors.New("no answer in time")

// survey asks all agents for their plugins through the master, with a timeout for each agent. It returns the agents
// sorted by name, including those that don't answer.
func survey(ctx context.Context, c *client.Client, patience time.Duration) ([]*daemonPlugins, error) {
	var infos []*mesos.AgentInfo
	recovered, err := c.EachAgent(ctx, func(a *master.Response_GetAgents_Agent) { infos = append(infos, a.GetAgentInfo()) })
	if err != nil {
		return nil, err
	}
	infos = append(infos, recovered...)
	onHost := map[string]int{}
	for _, info := range infos {
		onHost[info.GetHostname()]++
	}
	agents := make([]*daemonPlugins, len(infos))
	for i, info := range infos {
		agents[i] = &daemonPlugins{Name: info.GetHostname(), ID: info.GetId().GetValue(), Plugins: []plugin.Status{}}
		if onHost[info.GetHostname()] > 1 {
			agents[i].Name += fmt.Sprint(":", info.GetPort())
		}
	}
	slices.SortFunc(agents, func(a, b *daemonPlugins) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	// Address the leader directly. Otherwise, the client would mistake an agent's 503 for an election, and wait.
	leader := &client.Agent{URL: c.Last()}
	all, cancel := context.WithTimeoutCause(ctx, surveyTimeout, errors.New("no time was left to ask it"))
	defer cancel()
	_ = inParallel(agents, func(a *daemonPlugins) error { // errors are stored per agent
		one, cancel := context.WithTimeoutCause(all, patience, errNoAnswer)
		defer cancel()
		a.err = listPlugins(one, c, leader, "/agents/"+url.PathEscape(a.ID), &a.Plugins)
		if a.err != nil {
			a.Error = a.err.Error()
		}
		return nil
	})
	return agents, ctx.Err()
}

func listPlugins(ctx context.Context, c *client.Client, at *client.Agent, prefix string, into *[]plugin.Status) error {
	ctx, cancel := context.WithTimeoutCause(ctx, agentTimeout, errNoAnswer)
	defer cancel()
	err := c.GetJSON(ctx, at, prefix+"/plugins", into)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// inParallel calls f for all agents, even if some calls fail. It returns the first error.
func inParallel[T any](agents []T, f func(T) error) error {
	var g errgroup.Group
	g.SetLimit(agentsAtOnce)
	for _, a := range agents {
		g.Go(func() error { return f(a) })
	}
	return g.Wait()
}
