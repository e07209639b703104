package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// lendFlags are the flags of `mezzo quota set` that change a role's lending terms.
type lendFlags struct {
	set    *pflag.FlagSet
	lend   quotaFlag
	notice time.Duration
	borrow bool
}

func newLendFlags(set *pflag.FlagSet) *lendFlags {
	f := &lendFlags{set: set, lend: quotaFlag{}}
	set.Var(f.lend, "lend", "how much of the guarantee other roles may borrow while the role doesn't use it")
	set.DurationVar(&f.notice, "notice", lending.DefaultNotice, "how long borrowers have to give back what the role has lent")
	set.BoolVar(&f.borrow, "borrow", false, "let all frameworks in the role borrow, although their tasks may then be ended (--borrow=false undoes it)")
	return f
}

func (f *lendFlags) given() bool {
	return slices.ContainsFunc([]string{"lend", "notice", "borrow"}, f.set.Changed)
}

// check validates the flags, and returns an error if the role would lend more than it's guaranteed.
func (f *lendFlags) check(role string, guarantees quotaFlag) error {
	var terms lending.RoleTerms
	f.apply(&terms)
	if err := terms.Validate(role); err != nil {
		return UsageError{err}
	}
	for _, name := range slices.Sorted(maps.Keys(f.lend)) {
		if amount := f.lend[name].GetValue(); amount > guarantees[name].GetValue() {
			return fmt.Errorf("role %q can't lend %s:%v, because it's guaranteed only %v (raise that with --guarantee)",
				role, name, amount, guarantees[name].GetValue())
		}
	}
	return nil
}

func (f *lendFlags) apply(t *lending.RoleTerms) {
	t.Lend = f.lend.over(amountsFlag(t.Lend)).numbers()
	if f.set.Changed("notice") {
		t.NoticeSeconds = new(f.notice.Seconds())
	}
	if f.set.Changed("borrow") {
		t.Borrow = f.borrow
	}
}

func amountsFlag(amounts map[string]float64) quotaFlag {
	f := quotaFlag{}
	for name, amount := range amounts {
		f[name] = &mesos.Value_Scalar{Value: &amount}
	}
	return f
}

func (f quotaFlag) numbers() map[string]float64 {
	amounts := map[string]float64{}
	for name, amount := range f {
		amounts[name] = amount.GetValue()
	}
	return amounts
}

// changeTerms edits a role's lending terms in the allocator instance's document, and returns a description of the new terms.
func changeTerms(ctx context.Context, c *client.Client, instance, role string, change func(*lending.RoleTerms)) (text string, err error) {
	key := document.Key{Owner: instance, Name: lending.TermsDocument}
	err = replica.Edit(ctx, replica.Client{Masters: c.Client}, key, document.Masters, "change the terms of "+role, func(all *lending.Terms) error {
		terms := all.Roles[role]
		change(&terms)
		if all.Roles == nil {
			all.Roles = map[string]lending.RoleTerms{}
		}
		all.Roles[role], text = terms, describeTerms(role, terms)
		if len(terms.Lend) == 0 && terms.NoticeSeconds == nil && !terms.Borrow {
			delete(all.Roles, role)
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("change what %s lends and borrows: %w", role, err)
	}
	return text, nil
}

func describeTerms(role string, t lending.RoleTerms) string {
	text := role + " lends nothing."
	if len(t.Lend) > 0 {
		text = fmt.Sprintf("%s lends up to %s, with %s notice.", role, amountsFlag(t.Lend), t.Notice())
	}
	if t.Borrow {
		text += " All its frameworks may borrow."
	}
	return text
}

// quotaRole is an entry of `mezzo quota -o json`.
type quotaRole struct {
	client.Role

	Lendable map[string]float64 `json:"lendable,omitempty"`
	Lent     map[string]float64 `json:"lent,omitempty"`
	Borrowed map[string]float64 `json:"borrowed,omitempty"`
	Borrow   bool               `json:"borrow,omitempty"`
}

// withLending adds the lent and borrowed amounts to each role. The master doesn't know that a lender can reclaim what it lent,
// so it reports a quota shortfall. withLending clears the shortfall unless the lender is actually waiting for resources.
func withLending(roles []client.Role, shares []allocator.Share) []quotaRole {
	all := make([]quotaRole, len(roles))
	for n, r := range roles {
		var own allocator.Share
		waits := false
		for _, s := range shares {
			if s.Role == r.Name {
				own = s
			}
			waits = waits || len(s.Waiters) > 0 && resource.IsSubrole(s.Role, r.Name)
		}
		if len(own.Lendable) > 0 && !waits {
			r.Quota.Shortfall = ""
		}
		all[n] = quotaRole{r, own.Lendable, own.Lent, own.Borrowed, own.Borrow}
	}
	return all
}

func lendingNotes(shares []allocator.Share) (notes []string) {
	for _, s := range shares {
		var parts []string
		if len(s.Lendable) > 0 {
			parts = append(parts, fmt.Sprintf("lends up to %s, and has lent %s", amountsFlag(s.Lendable), cmp.Or(amountsFlag(s.Lent).String(), "nothing")))
		}
		if len(s.Borrowed) > 0 {
			parts = append(parts, "has borrowed "+amountsFlag(s.Borrowed).String())
		}
		if s.Borrow {
			parts = append(parts, "lets all its frameworks borrow")
		}
		if len(parts) > 0 {
			notes = append(notes, s.Role+" "+strings.Join(parts, ". It ")+".")
		}
	}
	return notes
}
