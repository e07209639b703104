package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func newReserve(o *Options) *cobra.Command {
	var role, from string
	var labels map[string]string
	cmd := &cobra.Command{
		Use: "reserve AGENT RESOURCES", Short: "Reserve an agent's resources for a role", GroupID: "work", Args: Args(cobra.ExactArgs(2)),
		Long: `Reserves resources on an agent. From then on, they're offered only to frameworks in that role or a
role below it. The reservation survives restarts of the agent, the master and the machine. You can
reserve resources that are in outstanding offers, but not resources that tasks are using.

AGENT is a host name, an ID, or the beginning or end of an ID. RESOURCES uses the same format as an
agent's configuration. mem and disk are in MB.`,
		Example: "  mezzo reserve db-1.example 'cpus:4;mem:8192' --role eng/db\n  mezzo reserve S7 'ports:[31000-31009]' --role web --label purpose=tests",
		RunE: func(cmd *cobra.Command, names []string) error {
			all, err := resource.Parse(names[1], resource.DefaultRole)
			if err != nil {
				return UsageError{err}
			}
			name := o.ownName(cmd.Context())
			r := resource.Reservation{Type: resource.Dynamic, Role: role, Principal: name, HasPrincipal: name != ""}
			for _, key := range slices.Sorted(maps.Keys(labels)) {
				r.Labels = append(r.Labels, resource.Label{Key: key, Value: labels[key], HasValue: true})
			}
			if _, err = all.PushReservation(r); err != nil {
				return UsageError{err}
			}
			return o.operate(cmd, names[0], func(a *master.Response_GetAgents_Agent) (*master.Call, string, error) {
				source, err := all, known(a, all)
				if from != "" {
					source, err = reservedOn(a, from, &all, resource.Resources.Reserved)
				}
				to, wrong := source.PushReservation(r)
				return &master.Call{
					Type: master.Call_RESERVE_RESOURCES.Enum(), ReserveResources: &master.Call_ReserveResources{AgentId: a.GetAgentInfo().GetId(), Resources: refined(to)},
				}, fmt.Sprintf("%s reserved for %s", amounts(all), role), cmp.Or(err, wrong)
			})
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "`ROLE` that gets the resources (required)")
	cmd.Flags().StringVar(&from, "from", "", "refine a reservation of this ancestor `ROLE`, instead of taking unreserved resources")
	cmd.Flags().StringToStringVar(&labels, "label", nil, "add a label to the reservation, `KEY=VALUE` (repeatable)")
	_ = cmd.MarkFlagRequired("role") // only fails if there is no such flag
	return cmd
}

func newUnreserve(o *Options) *cobra.Command {
	var role string
	cmd := &cobra.Command{
		Use: "unreserve AGENT [RESOURCES]", Short: "Remove a reservation from an agent", GroupID: "work", Args: Args(cobra.RangeArgs(1, 2)),
		Long: `Removes reservations that were made with 'mezzo reserve' or by a framework, but not those in an
agent's configuration. Without RESOURCES, it removes all of the role's reservations on the agent.
Resources that came from an ancestor role's reservation go back to that role. You can't unreserve
resources that tasks are using.

Each resource provider's disks are unreserved in a separate step, and reservations with very many
labels or port ranges take several. Each step prints one line. If a step fails, for example because
a task is using its resources, the earlier ones stay in effect.`,
		Example: "  mezzo unreserve db-1.example --role eng/db\n  mezzo unreserve S7 'cpus:1' --role web",
		RunE: func(cmd *cobra.Command, names []string) error {
			var want *resource.Resources
			if len(names) > 1 {
				all, err := resource.Parse(names[1], resource.DefaultRole)
				if err != nil {
					return UsageError{err}
				}
				want = &all
			}
			return o.onAgent(cmd, names[0], func(c *client.Client, a *master.Response_GetAgents_Agent) error {
				all, err := reservedOn(a, role, want, resource.Resources.DynamicallyReserved)
				if err != nil {
					return err
				}
				for _, part := range splitToFit(all) {
					call := &master.Call{
						Type: master.Call_UNRESERVE_RESOURCES.Enum(), UnreserveResources: &master.Call_UnreserveResources{AgentId: a.GetAgentInfo().GetId(), Resources: refined(part)},
					}
					if err := changeResources(cmd, c, a, call, fmt.Sprintf("%s no longer reserved for %s", amounts(part), role)); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "`ROLE` that has the resources (required)")
	_ = cmd.MarkFlagRequired("role") // as above
	return cmd
}

// splitToFit splits resources until each part fits into an operation, which has a limited size and only one provider. Even one resource
// can be too large, because reservations of ports with the same labels add up.
func splitToFit(all resource.Resources) []resource.Resources {
	list := slices.Collect(all.All())
	if slices.ContainsFunc(list, func(r resource.Resource) bool { return r.Provider != list[0].Provider }) {
		same := conversion.OfProvider(all, list[0].Provider)
		return append(splitToFit(same), splitToFit(all.Minus(same))...)
	}
	if conversion.Parts(refined(all)) <= conversion.MaxParts {
		return []resource.Resources{all}
	}
	if r := list[0]; len(list) == 1 {
		if len(r.Ranges) < 2 {
			return []resource.Resources{all} // the master says what is wrong
		}
		list = append(list, r)
		list[0].Ranges, list[1].Ranges = r.Ranges[:len(r.Ranges)/2], r.Ranges[len(r.Ranges)/2:]
	}
	first, _ := resource.New(list[:len(list)/2]...) // parts of valid resources are valid
	second, _ := resource.New(list[len(list)/2:]...)
	return append(splitToFit(first), splitToFit(second)...)
}

// operate finds an agent and makes a call about it. make returns the call, and what to print if it succeeds.
func (o *Options) operate(cmd *cobra.Command, agent string, make func(*master.Response_GetAgents_Agent) (*master.Call, string, error)) error {
	return o.onAgent(cmd, agent, func(c *client.Client, a *master.Response_GetAgents_Agent) error {
		call, done, err := make(a)
		if err != nil {
			return err
		}
		return changeResources(cmd, c, a, call, done)
	})
}

// onAgent finds an agent, and calls do with it.
func (o *Options) onAgent(cmd *cobra.Command, agent string, do func(*client.Client, *master.Response_GetAgents_Agent) error) error {
	c, err := o.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	a, err := c.FindAgent(cmd.Context(), agent)
	if err != nil {
		return err
	}
	return do(c, a)
}

// changeResources makes a call about an agent, and prints done if it succeeds.
func changeResources(cmd *cobra.Command, c *client.Client, a *master.Response_GetAgents_Agent, call *master.Call, done string) error {
	host := a.GetAgentInfo().GetHostname()
	if _, err := c.Operator(cmd.Context(), call); err != nil {
		return fmt.Errorf("change the resources of %s: %w", host, err)
	}
	fmt.Fprintln(cmd.OutOrStdout(), Escape(host+": "+done))
	return nil
}

// known returns an error if an agent has none of a resource.
func known(a *master.Response_GetAgents_Agent, want resource.Resources) error {
	names := map[string]bool{}
	for _, r := range a.GetTotalResources() {
		names[r.GetName()] = true
	}
	for r := range want.All() {
		if !names[r.Name] && len(names) > 0 { // without any, the user may not see them
			return fmt.Errorf("%s has no resource %s; it has %s", a.GetAgentInfo().GetHostname(), r.Name, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
		}
	}
	return nil
}

// listed reads resources from the master's answers. They are no longer allocated.
func listed(list []*mesos.Resource) (resource.Resources, error) {
	for _, r := range list {
		r.Role, r.Reservation = nil, nil //nolint:staticcheck // the master also fills in the deprecated fields
	}
	all, err := wire.FromMesos(list)
	if err != nil {
		return all, fmt.Errorf("read an agent's resources: %w", err)
	}
	return all.Unallocate(), nil
}

// reservedOn returns some kind of what is reserved for a role on an agent, or the wanted part of it.
func reservedOn(a *master.Response_GetAgents_Agent, role string, want *resource.Resources, kind func(resource.Resources) resource.Resources) (resource.Resources, error) {
	var none resource.Resources
	host := a.GetAgentInfo().GetHostname()
	total, err := listed(a.GetTotalResources())
	if err != nil {
		return none, err
	}
	all := kind(total).ReservedTo(role)
	if all.IsEmpty() {
		return none, fmt.Errorf("%s has nothing that is reserved for role %s", host, role)
	}
	if want == nil {
		return all, nil
	}
	var parts []resource.Resource
	missing := *want
	for r := range all.All() {
		one, err := resource.New(r)
		plain := one.Flatten()
		taken, err2 := plain.Sub(plain.Minus(missing))
		if err = errors.Join(err, err2); err != nil {
			return none, err
		}
		missing = missing.Minus(taken)
		for part := range taken.All() {
			part.Reservations = r.Reservations
			parts = append(parts, part)
		}
	}
	if !missing.IsEmpty() {
		return none, fmt.Errorf("%s has less than that reserved for role %s: %s", host, role, amounts(all))
	}
	return resource.New(parts...)
}

func refined(all resource.Resources) []*mesos.Resource {
	return wire.ToMesos(all, wire.Format{RefinedReservations: true})
}

// amounts returns resources as text, without their reservations.
func amounts(all resource.Resources) string {
	return strings.ReplaceAll(all.Flatten().String(), "; ", ", ")
}
