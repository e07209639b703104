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
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func newQuota(o *Options) *cobra.Command {
	cmd := o.Listing(&cobra.Command{
		Use: "quota [ROLE]", Short: "List and set the guarantees and limits of roles", GroupID: "work", Args: Args(cobra.MaximumNArgs(1)),
		Long: `Lists quotas and what their roles consume. It also says why a role has less than its guarantee, and who
lends and borrows. With ROLE, it lists only that role and those above and below it. mem and disk are in MB.`,
		Example: "  mezzo quota\n  mezzo quota eng --watch\n  mezzo quota set eng/web --guarantee 'cpus:4;mem:8192' --limit cpus:16",
	}, func(ctx context.Context, c *client.Client, names []string) (Rows, error) {
		roles, err := c.Roles(ctx)
		unrelated := func(role string) bool {
			return len(names) > 0 && !resource.IsSubrole(role, names[0]) && !resource.IsSubrole(names[0], role)
		}
		shares, _ := c.Shares(ctx) // not every master and allocator has them
		rows := quotaRows(withLending(slices.DeleteFunc(roles, func(r client.Role) bool {
			return unrelated(r.Name) || len(r.Quota.Guarantee)+len(r.Quota.Limit) == 0
		}), shares.Roles))
		rows.Notes = append(rows.Notes, lendingNotes(slices.DeleteFunc(shares.Roles, func(s allocator.Share) bool { return unrelated(s.Role) }))...)
		if len(names) > 0 {
			rows.Empty = fmt.Sprintf("No quota applies to role %q.", names[0])
		}
		return rows, err
	})
	cmd.AddCommand(newQuotaSet(o), newQuotaRemove(o))
	return cmd
}

func quotaRows(roles []quotaRole) Rows {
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
	var change quotaChange
	cmd := &cobra.Command{
		Use: "set ROLE", Short: "Set a role's guarantees and limits, and what it lends", Args: Args(cobra.ExactArgs(1)),
		Long: `Sets the quota of a role together with the roles below it. What is guaranteed is kept free for the role,
unless it lends that, and it's offered no more than its limits. Only tasks that have borrowed are ever killed.
Amounts that you don't name stay as they are, and 'none' removes one. mem and disk are in MB.`,
		Example: "  mezzo quota set eng/web --guarantee 'cpus:4;mem:8192' --limit cpus:16\n  mezzo quota set batch --limit 'gpus:0;cpus:none'\n" +
			"  mezzo quota set vision --guarantee gpus:8 --lend gpus:6 --notice 2m",
	}
	lend := newLendFlags(cmd.Flags())
	cmd.Flags().Var(guarantees, "guarantee", "what to keep free for the role, such as 'cpus:4;mem:8192'")
	cmd.Flags().Var(limits, "limit", "what the role may consume at most")
	cmd.Flags().BoolVar(&change.force, "force", false, "allow guarantees beyond the cluster's size, and limits below what the role consumes")
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		named := len(guarantees)+len(limits) > 0
		if !named && !lend.given() {
			return UsageError{errors.New("pass --guarantee, --limit or both, or one of --lend, --notice and --borrow")}
		}
		if lend.given() {
			change.terms = lend.apply
		}
		change.quota = func(q *quota.QuotaConfig, _ allocator.Share) (string, error) {
			q.Guarantees, q.Limits = guarantees.over(q.GetGuarantees()), limits.over(q.GetLimits())
			if err := lend.check(a[0], q.GetGuarantees()); err != nil || !named {
				return "", err
			}
			return fmt.Sprintf("Quota of %s set. Guarantees: %s. Limits: %s.", a[0],
				cmp.Or(quotaFlag(q.GetGuarantees()).String(), "none"), cmp.Or(quotaFlag(q.GetLimits()).String(), "none")), nil
		}
		return o.changeQuota(cmd, a[0], &change)
	}
	return cmd
}

func newQuotaRemove(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "remove ROLE", Short: "Remove a role's quota", Args: Args(cobra.ExactArgs(1)),
		Long:    "Removes a role's guarantees and limits, and its settings for lending and borrowing. The roles above and below it keep theirs.",
		Example: "  mezzo quota remove eng/web",
		RunE: func(cmd *cobra.Command, a []string) error {
			var change quotaChange
			change.quota = func(q *quota.QuotaConfig, share allocator.Share) (string, error) {
				if len(share.Lendable) > 0 || share.Borrow {
					change.terms = func(t *lending.RoleTerms) { *t = lending.RoleTerms{} }
				} else if len(q.GetGuarantees())+len(q.GetLimits()) == 0 {
					return "", fmt.Errorf("role %q has no quota (see `mezzo quota`)", a[0])
				}
				q.Guarantees, q.Limits = nil, nil
				return fmt.Sprintf("Quota of %s removed.", a[0]), nil
			}
			return o.changeQuota(cmd, a[0], &change)
		},
	}
}

// quotaChange is a change of a role's quota, its terms of lending, or both.
type quotaChange struct {
	force bool
	// quota changes the quota, and returns what to print once it's stored. If that is empty, the quota stays as it is.
	quota func(*quota.QuotaConfig, allocator.Share) (string, error)
	// terms is nil if the terms stay as they are.
	terms func(*lending.RoleTerms)
}

// changeQuota reads a role's quota and terms, and writes them back changed.
func (o *Options) changeQuota(cmd *cobra.Command, role string, change *quotaChange) error {
	c, err := o.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx := cmd.Context()
	r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_QUOTA.Enum()})
	if err != nil {
		return err
	}
	shares, err := c.Shares(ctx)
	if err != nil && change.terms != nil {
		return fmt.Errorf("ask the allocator about lending: %w", err)
	}
	all := append(r.GetGetQuota().GetStatus().GetConfigs(), &quota.QuotaConfig{Role: &role})
	q := all[slices.IndexFunc(all, func(q *quota.QuotaConfig) bool { return q.GetRole() == role })]
	shares.Roles = append(shares.Roles, allocator.Share{Role: role})
	done, err := change.quota(q, shares.Roles[slices.IndexFunc(shares.Roles, func(s allocator.Share) bool { return s.Role == role })])
	if err != nil {
		return err
	}
	rows := Rows{Value: q}
	if done != "" {
		update := &master.Call_UpdateQuota{Force: &change.force, QuotaConfigs: []*quota.QuotaConfig{q}}
		if _, err := c.Operator(ctx, &master.Call{Type: master.Call_UPDATE_QUOTA.Enum(), UpdateQuota: update}); err != nil {
			return err
		}
		rows.Notes = append(rows.Notes, done)
	}
	if change.terms != nil {
		text, err := changeTerms(ctx, c, shares.Allocator, role, change.terms)
		if err != nil && done != "" {
			return fmt.Errorf("the quota is changed, but not the rest: %w", err)
		} else if err != nil {
			return err
		}
		rows.Notes = append(rows.Notes, text)
	}
	return o.Print(cmd.OutOrStdout(), rows)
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
