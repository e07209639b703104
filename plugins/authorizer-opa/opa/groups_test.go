package opa

import (
	"fmt"
	"os"
	"testing"

	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/topdown"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// At some identity providers, anybody can create groups and join them.
func TestGroupsAddNoStepsToShippedPolicies(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(shipped)); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "data.json", `{"admin_groups": ["ops"], "teams": {"web": {"viewer_groups": ["staff"]}, "db": {"viewer_groups": ["dba"]}}}`)
	p, err := start(t, dir).active()
	if err != nil {
		t.Fatal(err)
	}
	steps := func(groups int) int {
		who, trace := authorizer.Subject{Principal: "stranger", Authenticated: true}, topdown.NewBufferTracer()
		for n := range groups {
			who.Groups = append(who.Groups, fmt.Sprint(n))
		}
		question := input(subjectTerm(who), authorizer.ViewTask, authorizer.TaskKind, nil)
		if _, err := p.filter.Partial(t.Context(), rego.EvalParsedInput(question), rego.EvalQueryTracer(trace)); err != nil {
			t.Fatal(err)
		}
		return len(*trace)
	}
	if few, many := steps(1), steps(100); few == 0 || many > few {
		t.Errorf("one group takes %d steps, and 100 take %d", few, many)
	}
}
