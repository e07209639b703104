package doctor

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
)

func TestOwnRulesDontHideMissingOnes(t *testing.T) {
	t.Parallel()
	files, err := policystore.Shipped()
	if err != nil {
		t.Fatal(err)
	}
	expect := func(s policystore.State, state State, want string) {
		t.Helper()
		if found := checkShipped(s); found[0].State != state || !strings.Contains(found[0].Detail, want) {
			t.Errorf("got %+v, want %s with %q", found, state, want)
		}
	}
	s := policystore.State{Files: files}
	files["own.rego"] = "package mezzo.authz\n"
	expect(s, OK, "all of this release's rules")
	files["images.rego"] += "allow := true\n"
	expect(s, Warning, "\n+allow := true")
	delete(files, "monitoring.rego")
	expect(s, Warning, "lacks the shipped rules in monitoring.rego")
	s.Following = &policystore.Following{Failure: &policystore.Failure{Reason: "own.rego:2: undefined"}}
	expect(s, Error, "own.rego:2: undefined")
}
