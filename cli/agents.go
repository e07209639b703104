package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// agentLine is an agent in the output of `mezzo agents -o json`.
type agentLine struct {
	ID         string             `json:"id"`
	Hostname   string             `json:"hostname"`
	Address    string             `json:"address"`
	Active     bool               `json:"active"`
	State      string             `json:"state"`
	Refusal    string             `json:"refusal,omitempty"` // why it refuses new tasks
	Version    string             `json:"version"`
	Registered time.Time          `json:"registered"`
	Total      map[string]float64 `json:"total"`
	Allocated  map[string]float64 `json:"allocated"`
	Attributes map[string]string  `json:"attributes,omitempty"`
}

func newAgents(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "agents", Short: "List agents and their resources", GroupID: "work", Args: Args(cobra.NoArgs),
		Long:    "Lists the registered agents, where they listen, and how much of their resources is in use.",
		Example: "  mezzo agents\n  mezzo agents -o wide      # also disk, age, version and full IDs\n  mezzo agents -o json | jq '.[].total.cpus'",
	}
	cmd.AddCommand(AgentCommands(o)...)
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
		agents, err := c.Agents(ctx)
		var refusing []client.RefusingAgent
		if slices.ContainsFunc(agents, func(a *master.Response_GetAgents_Agent) bool { return !a.GetActive() }) {
			refusing, err = c.RefusingAgents(ctx)
		}
		return agentRows(agents, refusing...), err
	})
}

func agentRows(agents []*master.Response_GetAgents_Agent, refusing ...client.RefusingAgent) Rows {
	refusals := map[string]string{}
	for _, a := range refusing {
		refusals[a.ID] = a.Refusal
	}
	list := []agentLine{}
	for _, a := range agents {
		line := agentOf(a)
		line.Refusal = refusals[line.ID]
		if line.Refusal != "" && line.State == "disconnected" { // to the operator API, it's only inactive
			line.State = "refusing"
		}
		list = append(list, line)
	}
	slices.SortFunc(list, func(a, b agentLine) int { return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.ID, b.ID)) })
	r := Rows{
		Header:  []string{"id", "hostname", "address", "state", "cpus", "mem (MB)", "gpus", "os", "attributes", "disk (MB)", "age", "version", "agent id"},
		Details: 4, cut: []string{"hostname", "attributes"}, Empty: "No agents are registered.", Value: list,
	}
	ids := make([]string, 0, len(list))
	for _, a := range list {
		ids = append(ids, a.ID)
	}
	short := shortIDs(ids)
	for _, a := range list {
		if a.Refusal != "" {
			r.Fact("Problem", a.Hostname+" refuses new tasks: "+a.Refusal)
		}
		others := maps.Clone(a.Attributes)
		delete(others, "os")
		delete(others, "os_version")
		delete(others, "arch")
		of := func(name string) string { return client.Amount(a.Allocated[name]) + "/" + client.Amount(a.Total[name]) }
		r.Cells = append(r.Cells, []string{
			short[a.ID], a.Hostname, a.Address, a.State, of("cpus"), of("mem"), of("gpus"), a.Attributes["os"], attributesText(others),
			of("disk"), Age(a.Registered), a.Version, a.ID,
		})
	}
	return r
}

func agentOf(a *master.Response_GetAgents_Agent) agentLine {
	l := agentLine{
		ID: a.GetAgentInfo().GetId().GetValue(), Hostname: a.GetAgentInfo().GetHostname(), Active: a.GetActive(), State: agentState(a),
		Version: a.GetVersion(), Registered: time.Unix(0, a.GetRegisteredTime().GetNanoseconds()).UTC(),
		Total: capacity(a.GetTotalResources()), Allocated: capacity(a.GetAllocatedResources()), Attributes: map[string]string{},
	}
	if _, at, ok := strings.Cut(a.GetPid(), "@"); ok {
		l.Address = at
	}
	for _, x := range a.GetAgentInfo().GetAttributes() {
		l.Attributes[x.GetName()] = client.AttributeText(x)
	}
	return l
}

func scalars(rs []*mesos.Resource) map[string]float64 {
	out := map[string]float64{}
	for _, r := range rs {
		if r.GetType() == mesos.Value_SCALAR {
			out[r.GetName()] += r.GetScalar().GetValue()
		}
	}
	return out
}

// capacity is scalars without the revocable resources, which would count twice.
func capacity(rs []*mesos.Resource) map[string]float64 {
	return scalars(slices.DeleteFunc(slices.Clone(rs), func(r *mesos.Resource) bool { return r.GetRevocable() != nil }))
}

func attributesText(m map[string]string) string {
	var parts []string
	for k, v := range m {
		parts = append(parts, k+":"+v)
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// Yes returns "yes" or "no".
func Yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func agentState(a *master.Response_GetAgents_Agent) string {
	switch {
	case a.GetDrainInfo() != nil:
		return strings.ToLower(a.GetDrainInfo().GetState().String())
	case a.GetDeactivated():
		return "deactivated"
	case a.GetActive():
		return "active"
	}
	return "disconnected"
}
