package opa

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestMain(m *testing.M) {
	ServeShadow()
	m.Run()
}

func replay(t *testing.T, dir string, entries ...string) []authorizer.Difference {
	t.Helper()
	dir, _ = filepath.Abs(dir)
	r := authorizer.ReplayRequest{Paths: []string{dir}}
	for _, e := range entries {
		r.Entries = append(r.Entries, []byte(e))
	}
	report, err := start(t, dir).Replay(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return report.Differences
}

func TestReplay(t *testing.T) {
	t.Parallel()
	entry := func(object, result, erased string) string {
		return fmt.Sprintf(`{"timestamp": "2020-01-01T00:00:00Z", "input": {"subject": {"principal": "web", "authenticated": true}, "action": "run_task",
			"kind": "task", "object": {%s}}, "result": {%s}, "erased": [%s]}`, object, result, erased)
	}
	const yes, no, all, labels = `"allowed": true`, `"allowed": false, "reason": "old"`, "allow := true\n", `"/input/object/labels"`
	const own = `allow if input.object.user == "web"`
	for _, c := range []struct{ rules, entry, want string }{
		{all, entry("", yes, ""), ": "},
		{all, entry("", no, ""), "allowed: was denied: old"},
		{own, entry("", no, ""), ": "},
		{all + `deny contains "new" if input.object.user == "root"`, entry(`"user": "root"`, yes, ""), "denied: new"},
		{all + `deny contains "new" if input.object.labels.a`, entry("", yes, labels), "uncertain: the new policies read input.object.labels,"},
		{all + `deny contains "new" if not input.object.labels.a`, entry("", yes, labels), "it may be denied: new"},
		{all + `deny contains "new" if input.object.labels.a`, entry("", yes, `"/input/object/labels/ab"`), ": "},
		{all + `deny contains "new" if { input.action == "kill_task"; input.object.labels.a }`, entry("", yes, labels), ": "},
		{all + `deny contains "new" if object.get(input.object, ["user"], "") == "x"`, entry("", yes, labels), ": "},
		{all + `deny contains "new" if object.get(input.object, ["labels", "a"], "") == "x"`, entry("", yes, labels), "uncertain"},
		{all + `deny contains "new" if { o := input.object; object.get(o, "user", "") == ""; o.labels.a }`, entry("", yes, labels), "uncertain"},
		{all + `deny contains "new" if "x" in input.subject.groups`, entry("", yes, `"/input/subject/groups"`), "uncertain"},
		{all + `deny contains "new" if input.object.amounts.cpus > 4`, entry(`"resources": ["cpus"]`, yes, ""), "read input.object.amounts,"},
		{all + `deny contains "new" if input.object.amounts.cpus > 4`, entry(`"resources": ["cpus"], "amounts": {"cpus": 5}`, yes, ""), "denied: new"},
		{all + `deny contains "new" if input.object.user_scope == "machine"`, entry(`"user": "root"`, yes, ""), "denied: new"},
		{`allow if time.date(time.now_ns())[0] == 2020`, entry("", yes, ""), ": "},
		{`allow if rand.intn("a", 2) < 2`, entry("", yes, ""), "uncertain: the new policies call rand.intn"},
		{all + `allow := false if input.object.user`, entry(`"user": "x"`, yes, ""), "denied: the new policies fail"},
		{all, entry("", `"filter": "all"`, ""), ": "},
		{all, entry("", `"filter": "some"`, ""), "allowed: the filter passes all"},
		{own, entry("", `"filter": "all"`, ""), "denied: the filter passes some"},
		{own, entry("", `"filter": "none"`, ""), "allowed: the filter passes some"},
		{own, entry("", `"filter": "some"`, ""), "uncertain: the log doesn't say"},
		{`allow if count(input.object.labels) > 1`, entry("", `"filter": "all"`, ""), "uncertain: the new policies decide about each object"},
		{all, `{"input": {"action": "fly"}, "result": {"allowed": true}}`, "uncertain: this version doesn't know"},
		{all, entry("", "", ""), "broken: not a decision"},
		{all, entry("", `"allowed": "yes"`, ""), "broken: not a decision: result.allowed can't be a JSON string"},
		{all, `{"a" 1}`, "broken: invalid JSON"},
	} {
		d := replay(t, policyDir(t, c.rules), c.entry)[0]
		if got := d.Change + ": " + d.Reason; !strings.Contains(got, c.want) || c.want == ": " && got != c.want {
			t.Errorf("%s\nwith %s\ngot %q, want %q", c.rules, c.entry, got, c.want)
		}
	}
}

func TestReplayComparesLoggedFilters(t *testing.T) {
	t.Parallel()
	const a, b = "allow if input.object.user == \"a\"\n", "allow if input.object.role == \"b\"\n"
	file := filepath.Join(t.TempDir(), "log")
	logging := startWith(t, "", Config{Policies: policyDir(t, a+b), DecisionLog: &decisionlog.Config{File: file, MaxSize: 1 << 20}})
	if _, err := logging.Filter(t.Context(), authorizer.FilterRequest{Action: authorizer.ViewTask}); err != nil {
		t.Fatal(err)
	}
	logging.Close()
	entry, _ := os.ReadFile(file)
	for rules, want := range map[string]string{b + a: "", a: "the filter has other conditions"} {
		if d := replay(t, policyDir(t, rules), string(entry))[0]; d.Reason != want {
			t.Errorf("%s with %s: got %+v, want %q", rules, entry, d, want)
		}
	}
}

// Replay takes shortcuts: a cache, predicates and residual policies. They must not change any result, or hide the error
// from rules that conflict.
func TestReplayAgreesWithDecisions(t *testing.T) {
	t.Parallel()
	conflicting := policyDir(t, `most := 4 if input.object.user == "root"
most := 8 if input.object.role == "db"
default most := 2
allow if { most > 0; input.object.volumes[_] != "" }`)
	for _, dir := range []string{shipped, conflicting} {
		a, random := start(t, dir), rand.New(rand.NewPCG(1, 2))
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		var entries, want []string
		for i := range 400 {
			who, was := authorizer.Subject{Principal: pick("web", "web", "operator"), Authenticated: true}, random.IntN(4) > 0
			task := map[string]any{
				"user": pick("web", "web", "root"), "role": pick("eng/web", "eng/web", "db"), "framework": map[string]any{"principal": "web"},
				"volumes": []any{fmt.Sprint(pick("local/web-", "local/web-", "nfs/"), i%50)},
			}
			answer, err := a.Authorize(t.Context(), authorizer.Request{Subject: who, Action: authorizer.RunTask, Objects: []authorizer.Object{{Kind: "task", Fields: task}}})
			was = was || err != nil
			text, _ := json.Marshal(map[string]any{"input": map[string]any{"subject": who, "action": "run_task", "kind": "task", "object": task}, "result": map[string]bool{"allowed": was}})
			change := map[[2]bool]string{{true, false}: "denied", {false, true}: "allowed"}[[2]bool{was, err == nil && answer.Decisions[0].Allowed}]
			entries, want = append(entries, string(text)), append(want, change)
		}
		for i, d := range replay(t, dir, entries...) {
			if d.Change != want[i] {
				t.Fatalf("%s: got %+v, want %q", entries[i], d, want[i])
			}
		}
	}
}

func awaitShadow(t *testing.T, a *Authorizer, ok func(authorizer.ShadowReport) bool) authorizer.ShadowReport {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		if r, _ := a.Shadow(t.Context(), authorizer.ShadowRequest{}); ok(r) {
			return r
		} else if time.Now().After(end) {
			t.Fatalf("the report is still %+v", r)
		}
	}
}

func TestShadow(t *testing.T) {
	t.Parallel()
	dir, web := policyDir(t, "broken"), authorizer.Subject{Principal: "web"}
	a := startWith(t, "", Config{Policies: policyDir(t, `allow if input.object.user != "root"`), ShadowPolicies: dir})
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Problem != "" })
	write(t, dir, "p.rego", "package mezzo.authz\nallow := true\ndeny contains \"no gold\" if input.object.labels.tier == \"gold\"")
	first := awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Revision != "" })

	gold := map[string]any{"id": "g", "user": "web", "labels": map[string]any{"tier": "gold"}}
	answer := ask(t, a, web, authorizer.RunTask, map[string]any{"user": "web"}, map[string]any{"user": "root"}, gold, gold)
	if d := answer.Decisions; !d[0].Allowed || d[1].Allowed || !d[2].Allowed || answer.DependsOn != nil {
		t.Errorf("the answer is %+v, want that of the policies in force, without DependsOn", answer)
	}
	r := awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Compared == 4 })
	want := authorizer.Difference{Change: "denied", Principal: "web", Action: "run_task", Object: "task g", Reason: "no gold"}
	if d := r.Differences; len(d) != 2 || d[0].Latest != want || d[0].Count != 2 || d[1].Latest.Change != "allowed" {
		t.Errorf("the differences are %+v", d)
	}

	write(t, dir, "p.rego", "broken")
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Problem != "" && r.Revision == first.Revision })
	write(t, dir, "p.rego", "package mezzo.authz\nallow := true")
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool {
		return r.Problem == "" && r.Compared == 0 && len(r.Differences) == 0
	})
	if _, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: web, Action: authorizer.ViewTask}); err != nil {
		t.Fatal(err)
	}
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool {
		return len(r.Differences) == 1 && r.Differences[0].Latest.Change == "allowed"
	})
}

// When a list is filtered, its objects contain only the fields that the active policies read. So if a shadow policy
// reads other fields, the comparison is reported as uncertain.
func TestShadowOfAList(t *testing.T) {
	t.Parallel()
	for field, want := range map[string]string{"labels": "denied", "volumes": "uncertain"} {
		a := startWith(t, "", Config{Policies: policyDir(t, "allow if count(input.object.labels) > 0"), ShadowPolicies: policyDir(t, "allow if count(input.object."+field+") > 1")})
		objects := []authorizer.Object{{Kind: authorizer.TaskKind, Fields: map[string]any{"labels": map[string]any{"a": "b"}}}}
		if _, err := a.Authorize(t.Context(), authorizer.Request{Action: authorizer.ViewTask, Objects: objects, Filtering: true}); err != nil {
			t.Fatal(err)
		}
		if r := awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return len(r.Differences) > 0 }); r.Differences[0].Latest.Change != want {
			t.Errorf("with %s: got %+v, want %s", field, r.Differences, want)
		}
	}
}

func TestSlowShadowSkipsDecisions(t *testing.T) {
	t.Parallel()
	slow := policyDir(t, `allow if { r := numbers.range(1, 2000); some a in r; some b in r; some c in r; a + b + c < 0 }`)
	a := startWith(t, "", Config{Policies: policyDir(t, "allow := true"), ShadowPolicies: slow})
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Revision != "" })
	large := map[string]any{"name": strings.Repeat("x", maxShadowedBytes/4)}
	for range 10 {
		if !ask(t, a, authorizer.Subject{}, authorizer.RunTask, large).Decisions[0].Allowed {
			t.Fatal("denied")
		}
	}
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Skipped > 0 })
}

func TestShadowThatFillsMemory(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, `times(text, n) := concat(text, ["" | some _ in numbers.range(0, n)])
allow if count(times(times(times(input.object.name, 1000), 1000), 2000)) > 0`)
	a := startWith(t, "", Config{Policies: policyDir(t, "allow := true"), ShadowPolicies: dir})
	decide := func() {
		t.Helper()
		if !ask(t, a, authorizer.Subject{}, authorizer.RunTask, map[string]any{"name": "x"}).Decisions[0].Allowed {
			t.Fatal("denied")
		}
	}
	decide()
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return strings.Contains(r.Problem, "512 MiB") && r.Skipped == 1 })
	write(t, dir, "p.rego", "package mezzo.authz\nallow := false")
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Problem == "" && r.Skipped == 0 })
	decide()
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return len(r.Differences) == 1 })
}
