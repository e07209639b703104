package opa

import (
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestLaunchesDependOnTheFieldsThatRulesRead(t *testing.T) {
	t.Parallel()
	for rego, want := range map[string]string{
		`allow := true`: "role",
		`allow if input.object.labels[input.object.id]`:                                      "id labels role",
		"import input.object as task\nallow if task.framework.name":                          "framework.name role",
		"allow := true\ndeny contains input.object.name if input.object.user":                "name role user",
		"allow if x == 1\nx := 1 if input.object.name\nx := 2 if input.object.agent_id":      "agent_id name role",
		`allow if { input.action == "kill_task"; input.object.id }`:                          "role",
		`allow if { input.action == "run_task"; input.object.id }`:                           "id role",
		`allow if { not input.action == "kill_task"; input.object.id }`:                      "id role",
		`allow if { input.action == input.object.name; input.object.id }`:                    "id name role",
		`allow if { input.action in {"kill_task"}; input.object.id }`:                        "role",
		`allow if { input.action in {"kill_task", "run_task"}; input.object.id }`:            "id role",
		`allow if { not input.action in {"kill_task"}; input.object.id }`:                    "id role",
		`allow if { input.action == "kill_task" } else if { input.object.id }`:               "id role",
		"allow if f(input.object)\nf(task) if task.id":                                       "",
		"import input as request\nallow if object.get(request, [\"object\", \"id\"], false)": "",
		`allow if input[_].id`:       "",
		`allow if time.now_ns() > 0`: "",
		"allow if x with input.action as \"a\"\nx if { input.action == \"a\"; input.object.id }": "",
		"allow if data.mezzo.authz.by[input.object.user]\nby.web if input.object.id":             "id role user",
	} {
		got := ask(t, start(t, policyDir(t, rego)), authorizer.Subject{}, authorizer.RunTask).DependsOn
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", rego, got, want)
		}
	}
}

func TestLaunchesAreCachedUnlessTheyAreLogged(t *testing.T) {
	t.Parallel()
	got := ask(t, start(t, shipped), authorizer.Subject{}, authorizer.RunTask).DependsOn
	if !slices.Contains(got, "user") || slices.ContainsFunc(got, func(f string) bool { return f == "id" || f == "name" || f == "agent_id" }) {
		t.Errorf("the shipped policies depend on %q", got)
	}
	a, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, Config{
		Policies: shipped, Package: "mezzo.authz", DecisionLog: &decisionlog.Config{File: filepath.Join(t.TempDir(), "log")},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if got := ask(t, a, authorizer.Subject{}, authorizer.RunTask).DependsOn; got != nil {
		t.Errorf("with a decision log: got %q", got)
	}
}

// A random policy must give the same decision for two objects that differ only in fields that aren't in DependsOn.
func TestOtherFieldsDoNotChangeALaunch(t *testing.T) {
	t.Parallel()
	r, checked := rand.New(rand.NewPCG(3, 4)), 0
	for range 100 {
		rego := (&writer{r: r}).policy()
		a, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, Config{Policies: policyDir(t, rego), Package: "mezzo.authz"})
		if err != nil {
			continue // many random policies have type errors
		}
		decide := func(o map[string]any) authorizer.Answer {
			answer, _ := a.Authorize(t.Context(), authorizer.Request{Action: authorizer.RunTask, Objects: []authorizer.Object{{Kind: authorizer.TaskKind, Fields: o}}})
			return answer
		}
		for range 20 {
			one, other := oddObject(r), oddObject(r)
			want := decide(one)
			if want.DependsOn == nil {
				break
			}
			for _, field := range want.DependsOn {
				name, _, _ := strings.Cut(field, ".")
				delete(other, name)
				if value, ok := one[name]; ok {
					other[name] = value
				}
			}
			if checked++; !reflect.DeepEqual(decide(other).Decisions, want.Decisions) {
				t.Fatalf("%s\ndecides differently about %v and %v, but depends only on %q", rego, one, other, want.DependsOn)
			}
		}
		a.Close()
	}
	if checked < 400 {
		t.Errorf("compared only %d pairs", checked)
	}
}
