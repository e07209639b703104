package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func newQuota(o *Options) *cobra.Command {
	cmd := o.Listing(&cobra.Command{
		Use: "quota [ROLE]", Short: "List and set the guarantees and limits of roles", GroupID: "work", Args: Args(cobra.MaximumNArgs(1)),
		Long: `Lists quotas and what their roles consume, and says why a role has less than its guarantee. With ROLE,
it lists only that role and those above and below it. mem and disk are in MB.`,
		Example: "  mezzo quota\n  mezzo quota eng --watch\n  mezzo quota set eng/web --guarantee 'cpus:4;mem:8192' --limit cpus:16",
	}, func(ctx context.Context, c *client.Client, names []string) (Rows, error) {
		roles, err := c.Roles(ctx)
		rows := quotaRows(slices.DeleteFunc(roles, func(r client.Role) bool {
			unrelated := len(names) > 0 && !resource.IsSubrole(r.Name, names[0]) && !resource.IsSubrole(names[0], r.Name)
			return unrelated || len(r.Quota.Guarantee)+len(r.Quota.Limit) == 0
		}))
		if len(names) > 0 {
			rows.Empty = fmt.Sprintf("No quota applies to role %q.", names[0])
		}
		return rows, err
	})
	cmd.AddCommand(newQuotaSet(o), newQuotaRemove(o))
	return cmd
}

func quotaRows(roles []client.Role) Rows {
	rows := Rows{
		Header: []string{"role", "resource", "consumed", "offered", "guarantee", "limit"}, Value: roles,
		Empty: "No role has a quota. Set one with `mezzo quota set`.",
	}
	for _, r := range roles {
		names := slices.AppendSeq(slices.Collect(maps.Keys(r.Quota.Guarantee)), maps.Keys(r.Quota.Limit))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			rows.Cells = append(rows.Cells, []string{
				r.Name, name, amountIn(r.Quota.Consumed, name, "0"), amountIn(r.Offered, name, "0"),
				amountIn(r.Quota.Guarantee, name, "-"), amountIn(r.Quota.Limit, name, "-"),
			})
		}
		if r.Quota.Shortfall != "" {
			rows.Notes = append(rows.Notes, r.Quota.Shortfall)
		}
	}
	return rows
}

func amountIn(all map[string]float64, name, missing string) string {
	if amount, found := all[name]; found {
		return strconv.FormatFloat(amount, 'f', -1, 64)
	}
	return missing
}

func newQuotaSet(o *Options) *cobra.Command {
	guarantees, limits := quotaFlag{}, quotaFlag{}
	var force bool
	cmd := &cobra.Command{
		Use: "set ROLE", Short: "Set a role's guarantees and limits", Args: Args(cobra.ExactArgs(1)),
		Long: `Sets the quota of a role together with the roles below it. What is guaranteed is kept free for the role,
and it's offered no more than its limits. Running tasks are never killed. Amounts that you don't name
stay as they are, and 'none' removes one. mem and disk are in MB.`,
		Example: "  mezzo quota set eng/web --guarantee 'cpus:4;mem:8192' --limit cpus:16\n  mezzo quota set batch --limit 'gpus:0;cpus:none'",
		RunE: func(cmd *cobra.Command, a []string) error {
			if len(guarantees)+len(limits) == 0 {
				return UsageError{errors.New("pass --guarantee, --limit or both")}
			}
			return o.changeQuota(cmd, a[0], force, func(q *quota.QuotaConfig) (string, error) {
				q.Guarantees, q.Limits = guarantees.over(q.GetGuarantees()), limits.over(q.GetLimits())
				return fmt.Sprintf("Quota of %s set. Guarantees: %s. Limits: %s.", a[0],
					cmp.Or(quotaFlag(q.GetGuarantees()).String(), "none"), cmp.Or(quotaFlag(q.GetLimits()).String(), "none")), nil
			})
		},
	}
	cmd.Flags().Var(guarantees, "guarantee", "what to keep free for the role, such as 'cpus:4;mem:8192'")
	cmd.Flags().Var(limits, "limit", "what the role may consume at most")
	cmd.Flags().BoolVar(&force, "force", false, "allow guarantees beyond the cluster's size, and limits below what the role consumes")
	return cmd
}

func newQuotaRemove(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "remove ROLE", Short: "Remove a role's quota", Args: Args(cobra.ExactArgs(1)),
		Long: "Removes a role's guarantees and limits. The roles above and below it keep theirs.", Example: "  mezzo quota remove eng/web",
		RunE: func(cmd *cobra.Command, a []string) error {
			return o.changeQuota(cmd, a[0], false, func(q *quota.QuotaConfig) (string, error) {
				if len(q.GetGuarantees())+len(q.GetLimits()) == 0 {
					return "", fmt.Errorf("role %q has no quota (see `mezzo quota`)", a[0])
				}
				q.Guarantees, q.Limits = nil, nil
				return fmt.Sprintf("Quota of %s removed.", a[0]), nil
			})
		},
	}
}

// changeQuota reads a role's quota and writes it back after change, which returns what to print then.
func (o *Options) changeQuota(cmd *cobra.Command, role string, force bool, change func(*quota.QuotaConfig) (string, error)) error {
	c, err := o.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	r, err := c.Operator(cmd.Context(), &master.Call{Type: master.Call_GET_QUOTA.Enum()})
	if err != nil {
		return err
	}
	all := append(r.GetGetQuota().GetStatus().GetConfigs(), &quota.QuotaConfig{Role: &role})
	q := all[slices.IndexFunc(all, func(q *quota.QuotaConfig) bool { return q.GetRole() == role })]
	done, err := change(q)
	if err != nil {
		return err
	}
	update := &master.Call_UpdateQuota{Force: &force, QuotaConfigs: []*quota.QuotaConfig{q}}
	if _, err := c.Operator(cmd.Context(), &master.Call{Type: master.Call_UPDATE_QUOTA.Enum(), UpdateQuota: update}); err != nil {
		return err
	}
	return o.Print(cmd.OutOrStdout(), Rows{Notes: []string{done}, Value: q})
}

// quotaFlag has amounts by resource name. Nil stands for none.
type quotaFlag map[string]*mesos.Value_Scalar

// Set implements pflag.Value.
func (f quotaFlag) Set(text string) error {
	for part := range strings.FieldsFuncSeq(strings.ReplaceAll(text, " ", ""), func(r rune) bool { return r == ';' || r == ',' }) {
		name, value, _ := strings.Cut(part, ":")
		switch amount, err := strconv.ParseFloat(value, 64); {
		case value == "none":
			f[name] = nil
		case err != nil:
			return fmt.Errorf("%q isn't a name with a number, such as cpus:4 or mem:8192 (in MB)", part)
		default:
			f[name] = &mesos.Value_Scalar{Value: &amount}
		}
	}
	return nil
}

// Type implements pflag.Value.
func (quotaFlag) Type() string { return "AMOUNTS" }

// String implements pflag.Value.
func (f quotaFlag) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		parts = append(parts, name+":"+strconv.FormatFloat(f[name].GetValue(), 'f', -1, 64))
	}
	return strings.Join(parts, "; ")
}

// over returns the old amounts with the flag's changes.
func (f quotaFlag) over(old quotaFlag) quotaFlag {
	all := quotaFlag{}
	maps.Copy(all, old)
	maps.Copy(all, f)
	maps.DeleteFunc(all, func(_ string, amount *mesos.Value_Scalar) bool { return amount == nil })
	return all
}
