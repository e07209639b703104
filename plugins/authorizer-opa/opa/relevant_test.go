package opa

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestExplainShowsOnlyTheRulesForTheAction(t *testing.T) {
	t.Parallel()
	shown := map[string]bool{
		`input.action == "run_task"`:                                     false,
		`input.subject.principal == "ci"; input.action == "run_task"`:    false,
		`input.action in launches`:                                       false,
		`launch`:                                                         false,
		`not startswith(input.action, "kill_")`:                          false,
		`input.action != "kill_task"`:                                    false,
		`input.kind == "role"`:                                           false,
		`input.subject.principal == "ci"; input.action == "kill_task"`:   true,
		`not launch; input.object.name == "x"`:                           true,
		`input.subject.principal == "ci"`:                                true,
		`data.switched_on`:                                               true,
		`input.action in data.grants[input.subject.principal]`:           true,
		`some name in input.subject.groups; input.action == lower(name)`: true,
		`input.action == "kill_task"`:                                    true,
	}
	for condition, want := range shown {
		a := start(t, policyDir(t, "allow if { "+condition+" }\nlaunches := {\"run_task\"}\nlaunch if input.action in launches"))
		e, err := a.Explain(t.Context(), authorizer.ExplainOptions{Request: authorizer.Request{Action: authorizer.KillTask}})
		if got := strings.Join(e.Trace, "\n"); err != nil || strings.Contains(got, "allow at ") != want {
			t.Errorf("%s: got %q, %v, want the rule shown: %t", condition, got, err, want)
		}
	}
}
