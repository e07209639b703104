package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// frameworkLine is a framework in the output of `mezzo frameworks -o json`.
type frameworkLine struct {
	ID         string             `json:"id"`
	Name       string             `json:"name"`
	User       string             `json:"user"`
	Principal  string             `json:"principal,omitempty"`
	Roles      []string           `json:"roles"`
	State      string             `json:"state"`
	Registered time.Time          `json:"registered"`
	Allocated  map[string]float64 `json:"allocated"`
	Offered    map[string]float64 `json:"offered"`
}

func newFrameworks(o *Options) *cobra.Command {
	all := false
	cmd := &cobra.Command{
		Use: "frameworks", Short: "List frameworks", GroupID: "work", Args: Args(cobra.NoArgs),
		Long:    "Lists the frameworks and the resources that their tasks use.",
		Example: "  mezzo frameworks\n  mezzo frameworks --all      # include removed frameworks\n  mezzo frameworks -o wide    # full IDs, principals and offers",
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include removed frameworks")
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
		active, completed, err := c.Frameworks(ctx)
		if !all {
			completed = nil
		}
		return frameworkRows(active, completed), err
	})
}

func newTeardown(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "teardown FRAMEWORK", Short: "Remove a framework and kill its tasks", GroupID: "work", Args: Args(cobra.ExactArgs(1)),
		Long: `Removes a framework for good, and kills all its tasks. It doesn't wait until they have ended.

FRAMEWORK is a name, an ID, or a short ID from 'mezzo frameworks'. If several frameworks match, none is removed.`,
		Example: "  mezzo teardown shop\n  mezzo teardown 0003",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
			f, err := c.FindFramework(cmd.Context(), a[0])
			if err != nil {
				return err
			}
			l := frameworkOf(f, true)
			name := Escape(withName(l.ID, l.Name))
			if err := c.Teardown(cmd.Context(), l.ID); err != nil {
				return fmt.Errorf("remove framework %s: %w", name, err)
			}
			return o.Print(cmd.OutOrStdout(), Rows{Empty: "framework " + name + " was removed", Value: l})
		}),
	}
}

// frameworkID returns the ID of the framework that a flag names, or "" if the flag is empty.
func frameworkID(ctx context.Context, c *client.Client, ref string) (string, error) {
	if ref == "" {
		return "", nil
	}
	f, err := c.FindFramework(ctx, ref)
	return f.GetFrameworkInfo().GetId().GetValue(), err
}

func frameworkRows(active, completed []*master.Response_GetFrameworks_Framework) Rows {
	list := []frameworkLine{}
	for _, f := range active {
		list = append(list, frameworkOf(f, false))
	}
	for _, f := range completed {
		list = append(list, frameworkOf(f, true))
	}
	slices.SortStableFunc(list, func(a, b frameworkLine) int {
		return cmp.Or(a.Registered.Compare(b.Registered), cmp.Compare(a.ID, b.ID))
	})
	r := Rows{
		Header:  []string{"id", "name", "state", "roles", "user", "cpus", "mem (MB)", "age", "offered cpus", "principal", "framework id"},
		Details: 3, cut: []string{"name", "roles", "user"}, Empty: "No frameworks are registered that you may see.", Value: list,
	}
	ids := make([]string, 0, len(list))
	for _, f := range append(slices.Clone(active), completed...) {
		ids = append(ids, f.GetFrameworkInfo().GetId().GetValue())
	}
	short := shortIDs(ids)
	for _, f := range list {
		r.Cells = append(r.Cells, []string{
			short[f.ID], f.Name, f.State, strings.Join(f.Roles, " "), f.User, client.Amount(f.Allocated["cpus"]),
			client.Amount(f.Allocated["mem"]), Age(f.Registered), client.Amount(f.Offered["cpus"]), f.Principal, f.ID,
		})
	}
	return r
}

func frameworkOf(f *master.Response_GetFrameworks_Framework, completed bool) frameworkLine {
	info := f.GetFrameworkInfo()
	l := frameworkLine{
		ID: info.GetId().GetValue(), Name: info.GetName(), User: info.GetUser(), Principal: info.GetPrincipal(),
		Roles: info.GetRoles(), State: frameworkState(f, completed),
		Registered: time.Unix(0, f.GetRegisteredTime().GetNanoseconds()).UTC(),
		Allocated:  scalars(f.GetAllocatedResources()), Offered: scalars(f.GetOfferedResources()),
	}
	if len(l.Roles) == 0 {
		l.Roles = []string{info.GetRole()}
	}
	return l
}

func frameworkState(f *master.Response_GetFrameworks_Framework, completed bool) string {
	switch {
	case completed:
		return "removed"
	case f.GetRecovered():
		return "recovered"
	case !f.GetConnected():
		return "disconnected"
	case !f.GetActive():
		return "inactive"
	}
	return "active"
}
