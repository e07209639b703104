package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
)

// AskAgent adds the --agent flag.
func AskAgent(cmd *cobra.Command, agent *string) {
	cmd.Flags().Func("agent", "`AGENT` to ask instead of the master: a host name, ID, HOST:PORT or URL", func(text string) error {
		*agent = text
		if text != "" && !isAddress(text) {
			return nil
		}
		_, err := address.Parse(text, "http")
		return err
	})
}

// isAddress reports whether --agent has an address, not a name or an ID.
func isAddress(agent string) bool { return strings.ContainsAny(agent, ":/") }

// FindAgent returns the agent that --agent names. It is nil for the master.
func FindAgent(ctx context.Context, c *client.Client, agent string) (*client.Agent, error) {
	switch {
	case agent == "":
		return nil, nil //nolint:nilnil // see above
	case isAddress(agent):
		return c.AgentAt(agent)
	}
	a, err := c.FindAgent(ctx, agent)
	if err != nil {
		return nil, err
	}
	return &client.Agent{ID: a.GetAgentInfo().GetId().GetValue()}, nil
}
