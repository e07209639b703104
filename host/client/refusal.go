package client

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// RefusingAgent is an agent that refuses new tasks, for example because a disk is full. The master makes no offers for the agent.
type RefusingAgent struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	// Refusal is the human-readable reason.
	Refusal string `json:"refusal"`
}

// RefusingAgents returns the agents that refuse new tasks. It reads /slaves, because Mesos's operator API doesn't
// report refusals. The list is empty if /slaves is disabled.
func (c *Client) RefusingAgents(ctx context.Context) ([]RefusingAgent, error) {
	var listed struct {
		Agents []RefusingAgent `json:"slaves"`
	}
	err := c.GetJSON(ctx, nil, "/slaves?refusing=true", &listed)
	if leader.IsStatus(err, http.StatusForbidden) {
		err = nil
	}
	return append([]RefusingAgent{}, listed.Agents...), err
}
