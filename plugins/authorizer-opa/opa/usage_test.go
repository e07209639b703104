package opa

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func usageOf(owner string, version uint64, gpus float64) document.Document {
	data := fmt.Appendf(nil, `{"month": "2026-05", "roles": {"research": {"gpus": %v}}}`, gpus)
	return document.Document{Key: document.Key{Owner: owner, Name: document.MonthlyUsage}, Version: version, Data: data}
}

func withBudget(t *testing.T) string {
	t.Helper()
	dir := copyOfShipped(t)
	if err := os.CopyFS(dir, os.DirFS("../../../examples/budget")); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "data.json", `{"admins": ["operator"], "budgets": {"research": {"gpus": 100}}}`)
	return dir
}

func TestBudgetFollowsTheUsage(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		a := startShared(t, Config{Policies: withBudget(t), Shared: shared}, usageOf("renamed", 1, 500), usageOf("drf", 2, 99))
		expect := func(allowed bool) {
			t.Helper()
			task := map[string]any{"user": "root", "role": "research/a", "amounts": map[string]any{"gpus": 1}}
			d := ask(t, a, authorizer.Subject{Principal: "operator", Authenticated: true}, authorizer.RunTask, task).Decisions[0]
			if d.Allowed != allowed || !allowed && !strings.Contains(d.Reason, "budget of 100 hours of gpus") {
				t.Errorf("with shared = %v: got %+v, want allowed = %v", shared, d, allowed)
			}
		}
		expect(true)
		put(t, a, usageOf("drf", 3, 100.5))
		expect(false)
		put(t, a, teamsOf(`{"teams": {"web": {}}}`))
		expect(false)
		deliver(t, a, document.Update{Complete: true})
		expect(true)
		if warnings := a.current.Load().warnings(); len(warnings) > 0 {
			t.Errorf("the example has warnings: %q", warnings)
		}
	}
}

func TestBudgetExamplePassesItsTests(t *testing.T) {
	t.Parallel()
	report, err := start(t, withBudget(t)).Test(t.Context(), authorizer.TestOptions{})
	ran := 0
	for _, r := range report.Results {
		if strings.Contains(r.Name, "budget_test") {
			if ran++; !r.Passed {
				t.Errorf("%+v", r)
			}
		}
	}
	if err != nil || ran < 6 {
		t.Errorf("%d tests ran: %v", ran, err)
	}
}

// Usage changes every minute, and each recompile empties the host's caches. So policies that don't read it aren't recompiled.
func TestUsageLeavesOtherPoliciesAlone(t *testing.T) {
	t.Parallel()
	a := startShared(t, Config{Policies: shipped, Shared: true})
	before := a.current.Load()
	if put(t, a, usageOf("drf", 1, 5)); a.current.Load() != before {
		t.Error("the policies were compiled again")
	}
}
