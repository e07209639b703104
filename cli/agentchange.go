package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// AgentCommands returns the commands that take an agent out of service, and back.
func AgentCommands(o *Options) []*cobra.Command {
	return []*cobra.Command{
		newDrain(o),
		o.changingAgent(&cobra.Command{
			Use: "deactivate AGENT", Short: "Stop offering an agent, and let its tasks run",
			Long:    "Stops the offers of an agent until you reactivate it. Its tasks keep running.",
			Example: "  mezzo agent deactivate web-3.example",
		}, "is deactivated", func(id *mesos.AgentID) *operator.Call {
			return &operator.Call{Type: operator.Call_DEACTIVATE_AGENT.Enum(), DeactivateAgent: &operator.Call_DeactivateAgent{AgentId: id}}
		}),
		o.changingAgent(&cobra.Command{
			Use: "reactivate AGENT", Short: "Offer a drained or deactivated agent again",
			Long:    "Offers an agent again. A drain must be done first.",
			Example: "  mezzo agent reactivate web-3.example",
		}, "is reactivated", func(id *mesos.AgentID) *operator.Call {
			return &operator.Call{Type: operator.Call_REACTIVATE_AGENT.Enum(), ReactivateAgent: &operator.Call_ReactivateAgent{AgentId: id}}
		}),
		o.changingAgent(&cobra.Command{
			Use: "gone AGENT", Short: "Remove an agent permanently",
			Long: `Tells the master that an agent will never come back, for example because its machine is broken.
Frameworks learn immediately that its tasks have ended. If the agent is still running, it kills its
tasks and exits. To use the machine again, see docs/maintenance.md#start-over-as-a-new-agent.
Keep the agent's work_dir, which has the volumes.`,
			Example: "  mezzo agent gone web-3.example\n  mezzo agent gone S7",
		}, "is gone for good", func(id *mesos.AgentID) *operator.Call {
			return &operator.Call{Type: operator.Call_MARK_AGENT_GONE.Enum(), MarkAgentGone: &operator.Call_MarkAgentGone{AgentId: id}}
		}),
	}
}

// changingAgent makes a command send a call about an agent, and say what has become of it.
func (o *Options) changingAgent(cmd *cobra.Command, result string, call func(*mesos.AgentID) *operator.Call) *cobra.Command {
	return o.aboutAgent(cmd, func(c *client.Client, id string) error {
		if _, err := c.Operator(cmd.Context(), call(&mesos.AgentID{Value: &id})); err != nil {
			return fmt.Errorf("change agent %s: %w", id, err)
		}
		return o.Print(cmd.OutOrStdout(), Rows{Empty: "agent " + Escape(id) + " " + result, Value: map[string]string{"id": id}})
	})
}

// aboutAgent makes a command call run with the ID of the agent that its argument names.
func (o *Options) aboutAgent(cmd *cobra.Command, run func(c *client.Client, id string) error) *cobra.Command {
	cmd.Long += "\n\nAGENT is a host name, an ID, or the beginning or end of an ID. For a missing agent, pass its whole host name or ID."
	cmd.Args = Args(cobra.ExactArgs(1))
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, names []string) error {
		a, err := c.FindAgent(cmd.Context(), names[0])
		switch {
		case errors.Is(err, client.ErrNotFound) && client.IsClusterID(names[0]):
			return run(c, names[0])
		case errors.Is(err, client.ErrNotFound):
			id, err := findMissing(cmd.Context(), c, names[0], err)
			if err != nil {
				return err
			}
			return run(c, id)
		case err != nil:
			return err
		}
		id := a.GetAgentInfo().GetId().GetValue()
		if err := checkNamesake(cmd, c, names[0], id); err != nil {
			return err
		}
		return run(c, id)
	})
	return cmd
}

// checkNamesake keeps `agent gone` from ending a working agent, if the user may mean a missing one with the same host name.
func checkNamesake(cmd *cobra.Command, c *client.Client, name, id string) error {
	if cmd.Name() != "gone" {
		return nil
	}
	agents, err := c.InactiveAgents(cmd.Context())
	for _, a := range agents {
		if a.Hostname == name && a.ID != id {
			return fmt.Errorf("two agents have the host name %q; pass an ID: %s is %s, and %s is registered", name, a.ID, a.State, id)
		}
	}
	return err
}

// findMissing returns the ID of the agent that has a host name, but isn't registered. If there is none, it returns notFound.
func findMissing(ctx context.Context, c *client.Client, hostname string, notFound error) (string, error) {
	agents, err := c.InactiveAgents(ctx)
	var ids []string
	for _, a := range agents {
		if a.Hostname == hostname && hostname != "" && !c.ByID {
			ids = append(ids, a.ID)
		}
	}
	switch len(ids) {
	case 0:
		return "", cmp.Or(err, notFound)
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("several missing agents have the host name %q; pass one of their IDs: %s", hostname, strings.Join(ids, ", "))
}
