package client

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// InactiveAgent is an agent that is missing, or that an operator has taken out of service.
type InactiveAgent struct {
	ID string `json:"id"`
	// Hostname is empty if the masters don't know it.
	Hostname string `json:"hostname"`
	// State is disconnected, recovering or unreachable for a missing agent. Otherwise, it's deactivated, draining or drained.
	State string `json:"state"`
}

// InactiveAgents returns the inactive agents. It returns none if policies hide them.
func (c *Client) InactiveAgents(ctx context.Context) ([]InactiveAgent, error) {
	var agents []InactiveAgent
	err := c.GetJSON(ctx, nil, "/inactive-agents", &agents)
	if leader.IsStatus(err, http.StatusForbidden) {
		return nil, nil
	}
	return agents, err
}
