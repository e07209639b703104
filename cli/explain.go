package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// explanation is the response of a master's /explain.
type explanation struct {
	Framework string `json:"framework"`
	Reasons   []struct {
		Code   string    `json:"code"`
		Text   string    `json:"text"`
		Role   string    `json:"role,omitempty"`
		Agent  string    `json:"agent,omitempty"`
		Agents int       `json:"agents,omitempty"`
		Until  time.Time `json:"until,omitzero"`
	} `json:"reasons"`
	// Shortfalls are those of the framework's roles, from /roles.
	Shortfalls []string `json:"shortfalls,omitempty"`
}

func newExplain(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "explain FRAMEWORK", Short: "Explain why a framework gets no more offers, or its tasks are refused",
		GroupID: "work", Args: Args(cobra.ExactArgs(1)),
		Long: `Asks the allocator why a framework doesn't get more offers. For example, the framework may have declined or suppressed
offers, or agents may lack something that it needs. It also shows why the master last refused one of the framework's tasks.

FRAMEWORK is a name, an ID, or the beginning or end of an ID. For the name of a role instead, it says why the role has
less than its guarantee.`,
		Example: "  mezzo explain web\n  mezzo explain eng/web   # a role\n  mezzo explain 0001      # a short ID from `mezzo frameworks`",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
			rows, err := explain(cmd.Context(), c, a[0])
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), rows)
		}),
	}
}

func explain(ctx context.Context, c *client.Client, name string) (Rows, error) {
	f, err := c.FindFramework(ctx, name)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return Rows{}, err
	}
	roles, _ := c.Roles(ctx) // /roles may be disabled, and frameworks can be explained without it
	if i := slices.IndexFunc(roles, func(r client.Role) bool { return r.Name == name }); i >= 0 && f.GetFrameworkInfo().GetName() != name {
		return Rows{Value: roles[i], Notes: []string{cmp.Or(roles[i].Quota.Shortfall, "Role "+name+" lacks nothing that it's guaranteed.")}}, nil
	}
	if err != nil {
		return Rows{}, err
	}
	id := f.GetFrameworkInfo().GetId().GetValue()
	var e explanation
	if err := c.GetJSON(ctx, nil, "/explain?"+url.Values{"framework": {id}}.Encode(), &e); leader.IsStatus(err, http.StatusNotFound) {
		return Rows{}, fmt.Errorf("framework %q has been removed", name)
	} else if err != nil {
		return Rows{}, err
	}
	for _, above := range roles {
		within := func(r client.Role) bool {
			return resource.IsSubrole(r.Name, above.Name) && slices.Contains(r.Frameworks, id)
		}
		if above.Quota.Shortfall != "" && slices.ContainsFunc(roles, within) {
			e.Shortfalls = append(e.Shortfalls, above.Quota.Shortfall)
		}
	}
	return explainRows(e), nil
}

func explainRows(e explanation) Rows {
	r := Rows{Header: []string{"reason", "role", "agents", "until", "explanation"}, Empty: "Nothing keeps this framework from getting offers.", Value: e}
	r.Notes, r.wrap = e.Shortfalls, true
	var agents []string
	for _, x := range e.Reasons {
		agents = append(agents, x.Agent)
	}
	short := shortIDs(agents)
	for _, x := range e.Reasons {
		until := "-"
		if !x.Until.IsZero() {
			until = x.Until.Local().Format(time.TimeOnly)
		}
		r.Cells = append(r.Cells, []string{x.Code, x.Role, cmp.Or(short[x.Agent], fmt.Sprint(x.Agents)), until, x.Text})
	}
	return r
}
