package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// storageProvider is the type of the resource providers that run in agents.
const storageProvider = "org.apache.mesos.rp.local.storage"

// providerLine is a resource provider in the output of `mezzo providers -o json`.
type providerLine struct {
	Hostname string `json:"hostname"`
	ID       string `json:"id"`
	Type     string `json:"type"`
	Name     string `json:"name"`
	Disks    int    `json:"disks"`
	// Pools has the MB that are left for new disks, by profile.
	Pools map[string]float64 `json:"pools"`
}

func newProviders(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "providers", Short: "List and change resource providers", GroupID: "work", Args: Args(cobra.NoArgs),
		Long: "Lists the resource providers of all agents. They offer storage from which frameworks create disks.", Example: "  mezzo providers",
	}
	cmd.AddCommand(o.providerCommand(&cobra.Command{
		Use: "add AGENT NAME DRIVER", Short: "Offer the storage of a CSI driver", Args: Args(cobra.ExactArgs(3)),
		Long:    "Adds a storage provider to an agent. The driver and its profiles must be in the configuration of the\nagent's volume-csi plugin.",
		Example: "  mezzo providers add db-1.example lvm lvm.csi.example.com",
	}, "added", func(args []string) *agent.Call {
		return &agent.Call{Type: agent.Call_ADD_RESOURCE_PROVIDER_CONFIG.Enum(), AddResourceProviderConfig: &agent.Call_AddResourceProviderConfig{
			Info: &mesos.ResourceProviderInfo{
				Type: new(storageProvider), Name: &args[1], Storage: &mesos.ResourceProviderInfo_Storage{Plugin: &mesos.CSIPluginInfo{Type: &args[2]}},
			},
		}}
	}), o.providerCommand(&cobra.Command{
		Use: "remove AGENT NAME", Short: "Stop offering a provider's storage", Args: Args(cobra.ExactArgs(2)),
		Long:    "Stops a storage provider. Tasks keep running. If you add it again, it has the same disks and volumes.",
		Example: "  mezzo providers remove db-1.example lvm",
	}, "is no longer configured", func(args []string) *agent.Call {
		return &agent.Call{Type: agent.Call_REMOVE_RESOURCE_PROVIDER_CONFIG.Enum(), RemoveResourceProviderConfig: &agent.Call_RemoveResourceProviderConfig{
			Type: new(storageProvider), Name: &args[1],
		}}
	}), o.providerCommand(&cobra.Command{
		Use: "gone AGENT ID", Short: "Give up a provider permanently", Args: Args(cobra.ExactArgs(2)),
		Long:    "Forgets a provider that was removed or has disconnected, and ends its operations. No disks are deleted.\nThe IDs are the names of the files in providers/known in the agent's work_dir.",
		Example: "  mezzo providers gone db-1.example 5c1f0c3e9a7b4d21b0e6f4a8c2d97e13",
	}, "is gone", func(args []string) *agent.Call {
		return &agent.Call{Type: agent.Call_MARK_RESOURCE_PROVIDER_GONE.Enum(), MarkResourceProviderGone: &agent.Call_MarkResourceProviderGone{
			ResourceProviderId: &mesos.ResourceProviderID{Value: &args[1]},
		}}
	}))
	return o.Listing(cmd, providerRows)
}

// providerCommand makes a command send a call to the agent in its first argument.
func (o *Options) providerCommand(cmd *cobra.Command, done string, call func(args []string) *agent.Call) *cobra.Command {
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, args []string) error {
		a, err := c.FindAgent(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		if err := c.ChangeAgent(cmd.Context(), &client.Agent{ID: a.GetAgentInfo().GetId().GetValue()}, call(args)); err != nil {
			return fmt.Errorf("change provider %s: %w", args[1], err)
		}
		fmt.Fprintln(cmd.OutOrStdout(), Escape(a.GetAgentInfo().GetHostname()+": provider "+args[1]+" "+done))
		return nil
	})
	return cmd
}

func providerRows(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
	agents, err := c.Agents(ctx)
	r := Rows{Header: []string{"agent", "name", "disks", "pools (MB)", "id", "type"}, Details: 1, Empty: "No resource providers are subscribed."}
	lines := []providerLine{}
	for _, a := range agents {
		for _, p := range a.GetResourceProviders() {
			info := p.GetResourceProviderInfo()
			l := providerLine{Hostname: a.GetAgentInfo().GetHostname(), ID: info.GetId().GetValue(), Type: info.GetType(), Name: info.GetName(), Pools: map[string]float64{}}
			pools := map[string]string{}
			for _, x := range p.GetTotalResources() {
				if s := x.GetDisk().GetSource(); s.GetType() == mesos.Resource_DiskInfo_Source_RAW && s.GetId() == "" {
					l.Pools[s.GetProfile()] += x.GetScalar().GetValue()
					pools[s.GetProfile()] = client.Amount(l.Pools[s.GetProfile()])
				} else {
					l.Disks++
				}
			}
			lines, r.Cells = append(lines, l), append(r.Cells, []string{l.Hostname, l.Name, strconv.Itoa(l.Disks), attributesText(pools), l.ID, l.Type})
		}
	}
	r.Value = lines
	return r, err
}
