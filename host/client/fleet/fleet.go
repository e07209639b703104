// Package fleet asks all daemons of a cluster about their plugins, versions and revisions. Only clients import it.
package fleet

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
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// agentsAtOnce is how many agents a command calls at the same time.
	agentsAtOnce = 32
	// AgentTimeout is the timeout for listing one agent's plugins. surveyTimeout is the timeout for all agents together.
	AgentTimeout  = 10 * time.Second
	surveyTimeout = time.Minute
)

// Plugins is an element of `mezzo plugin list --all -o json`.
type Plugins struct {
	// Name is an agent's host name, plus its port if the host has several agents. The master has the name "master", and no ID.
	Name    string          `json:"name"`
	ID      string          `json:"agent_id,omitempty"`
	Plugins []report.Status `json:"plugins"`
	// Error and Err say why the plugins are unknown.
	Error string `json:"error,omitempty"`
	Err   error  `json:"-"`
}

// ErrNoAnswer means that an agent took too long.
var ErrNoAnswer = errors.New("no answer in time")

// Survey asks all agents for their plugins through the master, with a timeout for each agent. It returns the agents
// sorted by name, including those that don't answer.
func Survey(ctx context.Context, c *client.Client, patience time.Duration) ([]*Plugins, error) {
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
	agents := make([]*Plugins, len(infos))
	for i, info := range infos {
		agents[i] = &Plugins{Name: info.GetHostname(), ID: info.GetId().GetValue(), Plugins: []report.Status{}}
		if onHost[info.GetHostname()] > 1 {
			agents[i].Name += fmt.Sprint(":", info.GetPort())
		}
	}
	slices.SortFunc(agents, func(a, b *Plugins) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	// Address the leader directly. Otherwise, the client would mistake an agent's 503 for an election, and wait.
	leader := &client.Agent{URL: c.Last()}
	all, cancel := context.WithTimeoutCause(ctx, surveyTimeout, errors.New("no time was left to ask it"))
	defer cancel()
	_ = InParallel(agents, func(a *Plugins) error { // errors are stored per agent
		one, cancel := context.WithTimeoutCause(all, patience, ErrNoAnswer)
		defer cancel()
		a.Err = ListPlugins(one, c, leader, "/agents/"+url.PathEscape(a.ID), &a.Plugins)
		if a.Err != nil {
			a.Error = a.Err.Error()
		}
		return nil
	})
	return agents, ctx.Err()
}

// ListPlugins reads the plugins of one daemon.
func ListPlugins(ctx context.Context, c *client.Client, at *client.Agent, prefix string, into *[]report.Status) error {
	ctx, cancel := context.WithTimeoutCause(ctx, AgentTimeout, ErrNoAnswer)
	defer cancel()
	err := c.GetJSON(ctx, at, prefix+"/plugins", into)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// InParallel calls f for all agents, even if some calls fail. It returns the first error.
func InParallel[T any](agents []T, f func(T) error) error {
	var g errgroup.Group
	g.SetLimit(agentsAtOnce)
	for _, a := range agents {
		g.Go(func() error { return f(a) })
	}
	return g.Wait()
}
