package opa

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const shipped = "../../../configs/policies"

func write(t testing.TB, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func start(t testing.TB, path string) *Authorizer {
	t.Helper()
	a, err := New(context.Background(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, Config{Policies: path, Package: "mezzo.authz"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func policyDir(t testing.TB, rego string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "p.rego", "package mezzo.authz\n"+rego)
	return dir
}

func ask(t testing.TB, a *Authorizer, s authorizer.Subject, action authorizer.Action, fields ...map[string]any) authorizer.Answer {
	t.Helper()
	r := authorizer.Request{Subject: s, Action: action}
	for _, f := range fields {
		r.Objects = append(r.Objects, authorizer.Object{Kind: authorizer.TaskKind, Fields: f})
	}
	answer, err := a.Authorize(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func TestDecisionsHaveReasons(t *testing.T) {
	t.Parallel()
	a := start(t, shipped)
	web := authorizer.Subject{Principal: "web", Authenticated: true}
	mine := map[string]any{"user": "web", "framework": map[string]any{"principal": "web"}}
	rooted := map[string]any{"user": "root", "framework": map[string]any{"principal": "web"}}
	other := map[string]any{"user": "web", "framework": map[string]any{"principal": "batch"}}
	got := ask(t, a, web, authorizer.RunTask, mine, rooted, other)
	if len(got.Decisions) != 3 || !got.Decisions[0].Allowed {
		t.Fatalf("got decisions %+v, want three with the first allowed", got.Decisions)
	}
	if d := got.Decisions[1]; d.Allowed || !strings.Contains(d.Reason, "only administrators as root") {
		t.Errorf("task as root: got %+v", d)
	}
	if d := got.Decisions[2]; d.Allowed || !strings.Contains(d.Reason, "no rule in package mezzo.authz allows run_task") {
		t.Errorf("task of another principal: got %+v", d)
	}
	if got.Revision == "" || got.ValidUntil.Before(time.Now()) {
		t.Errorf("got revision %q, valid until %s", got.Revision, got.ValidUntil)
	}
	if got := ask(t, a, authorizer.Subject{}, authorizer.RunTask); len(got.Decisions) != 1 || !got.Decisions[0].Allowed {
		t.Errorf("without an object: got %+v, want it allowed", got)
	}
	if _, err := a.Authorize(t.Context(), authorizer.Request{Action: "paint"}); err == nil {
		t.Error("Authorize accepts an unknown action")
	}
}

func TestAnswersThatDependOnTheTimeAreNotCached(t *testing.T) {
	t.Parallel()
	a := start(t, policyDir(t, `allow if time.now_ns() > 0`))
	if got := ask(t, a, authorizer.Subject{}, authorizer.RunTask); !got.Decisions[0].Allowed || !got.ValidUntil.IsZero() {
		t.Errorf("got %+v, want it allowed but not cached", got)
	}
}

func TestInvalidPolicies(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ rego, want string }{
		"syntax":           {"allow if {", "p.rego:2"},
		"unknown call":     {"allow if frobnicate(1)", "undefined function frobnicate"},
		"no entry":         {"permit if true", "no rule `allow` in package mezzo.authz"},
		"deny isn't a set": {"default allow := false\ndeny if true", "p.rego:3"},
		"wrong type":       {"allow if startswith(1, 2)", "p.rego:2"},
		"unsafe variable":  {"allow if x == y", "p.rego:2"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, Config{Policies: policyDir(t, c.rego), Package: "mezzo.authz"})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got error %v, want one with %q", err, c.want)
			}
		})
	}
	for _, path := range []string{filepath.Join(t.TempDir(), "nowhere"), t.TempDir()} {
		if _, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, Config{Policies: path, Package: "mezzo.authz"}); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("policies in %s: got error %v, want one with the path", path, err)
		}
	}
}

// A rule with a name that doesn't exist never applies, so its author gets a warning.
func TestUnknownNamesCauseWarnings(t *testing.T) {
	t.Parallel()
	for rego, want := range map[string]string{
		"allow if input.action == \"run_tsk\"":                          `p.rego:2: there is no action "run_tsk"; did you mean "run_task"?`,
		"allow if \"run_tasks\" == input.action":                        `p.rego:2: there is no action "run_tasks"; did you mean "run_task"?`,
		"allow if input.action = \"paint\"":                             `p.rego:2: there is no action "paint"`,
		"allow if true\ndeny contains \"no\" if input.kind == \"tusk\"": `p.rego:3: there is no kind "tusk"; did you mean "task"?`,
		"allow if input.action in {\n\"view_task\",\n\"view_tusk\"}":    `p.rego:4: there is no action "view_tusk"; did you mean "view_task"?`,
		"allow if input.action in [\"view_tusk\"]":                      `p.rego:2: there is no action "view_tusk"; did you mean "view_task"?`,
		"allow if not input.action in {\"view_tusk\"}":                  `p.rego:2: there is no action "view_tusk"; did you mean "view_task"?`,
		"allow if input[\"action\"] != \"view_tusk\"":                   `p.rego:2: there is no action "view_tusk"; did you mean "view_task"?`,
		"allow if {\n some x in [input.action == \"view_tusk\"]\n x}":   `p.rego:3: there is no action "view_tusk"; did you mean "view_task"?`,
		"allow if input.action in data.verbs":                           "",
		"allow if input.object.zzyzx == \"view_task\"":                  `p.rego:2: input.object never has a field "zzyzx"`,
		"allow if input.action == \"run_task\"":                         "",
		"allow if startswith(input.action, \"view_\")":                  "",
	} {
		var warned []string
		h := sdk.Host{Logger: slog.New(slog.DiscardHandler), Warned: func(err error) { warned = append(warned, err.Error()) }}
		a, err := New(t.Context(), h, Config{Policies: policyDir(t, rego), Package: "mezzo.authz"})
		if err != nil {
			t.Fatalf("%s: %v", rego, err)
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
		if got := strings.Join(warned, "; "); want != "" && (!strings.HasPrefix(got, "policies: /") || !strings.HasSuffix(got, "/"+want)) || want == "" && got != "" {
			t.Errorf("%s: got warnings %q, want %q", rego, got, want)
		}
	}
	p, err := load(t.Context(), []string{shipped}, "mezzo.authz", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if got := p.warnings(); got != nil {
		t.Errorf("shipped policies: got warnings %v", got)
	}
}

// Changed files take effect, unless they don't compile.
func TestReload(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, "allow if false")
	a := start(t, dir)
	revisions := make(chan authorizer.Revision, 10)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- a.Revisions(ctx, authorizer.RevisionsRequest{}, func(r authorizer.Revision) error { revisions <- r; return nil })
	}()
	next := func() authorizer.Revision {
		t.Helper()
		select {
		case r := <-revisions:
			return r
		case <-time.After(20 * time.Second):
			t.Fatal("got no revision within 20 s")
			return authorizer.Revision{}
		}
	}
	first := next()
	write(t, dir, "p.rego", "package mezzo.authz\nallow if")
	bad := next()
	if bad.ID != first.ID || !strings.Contains(bad.Problem, "p.rego:2") {
		t.Fatalf("after an invalid change: got %+v, want the previous revision and a problem", bad)
	}
	if ask(t, a, authorizer.Subject{}, authorizer.RunTask).Decisions[0].Allowed {
		t.Fatal("after an invalid change: got access, want it denied as before")
	}
	write(t, dir, "p.rego", "package mezzo.authz\nallow if data.open")
	good := next()
	if good.ID == first.ID || good.Problem != "" {
		t.Fatalf("after a valid change: got %+v, want a new revision", good)
	}
	if ask(t, a, authorizer.Subject{}, authorizer.RunTask).Decisions[0].Allowed {
		t.Fatal("without the data: got access, want it denied")
	}
	write(t, dir, "data.json", `{"open": true}`)
	if r := next(); r.ID == good.ID {
		t.Fatalf("after new data: got %+v, want a new revision", r)
	}
	if !ask(t, a, authorizer.Subject{}, authorizer.RunTask).Decisions[0].Allowed {
		t.Fatal("with the data: got it denied, want access")
	}
	cancel()
	if err := <-done; err == nil {
		t.Error("Revisions: got no error after ctx was canceled")
	}
}

// The directory can be a link that is changed, or it can be replaced, removed and created again.
func TestReloadWhenTheDirectoryIsReplaced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, rego := range map[string]string{"v1": "allow if false", "v2": "allow if true", "v3": "allow if input.subject.principal == \"x\""} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, dir, name+"/p.rego", "package mezzo.authz\n"+rego)
	}
	link := filepath.Join(dir, "policies")
	lead := func(to string) {
		t.Helper()
		if err := errors.Join(os.Symlink(to, link+".new"), os.Rename(link+".new", link)); err != nil {
			t.Fatal(err)
		}
	}
	lead("v1")
	a := start(t, link)
	waitAllowed := func(what string, want bool) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); ask(t, a, authorizer.Subject{}, authorizer.RunTask).Decisions[0].Allowed != want; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) { // well before the files are polled
				t.Fatalf("%s: allowed is still %t", what, !want)
			}
		}
	}
	waitAllowed("at first", false)
	first := a.current.Load().revision
	lead("v2")
	waitAllowed("after changing the link", true)
	if a.current.Load().revision == first {
		t.Error("different policies have the same revision")
	}
	lead("v1")
	waitAllowed("after changing the link back", false)
	if a.current.Load().revision != first {
		t.Error("the same policies have a different revision")
	}
	write(t, dir, "v1/p.rego", "package mezzo.authz\nallow if true")
	waitAllowed("after changing a file behind the link", true)
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * quietTime) // so that the watcher usually notices that it's gone
	waitAllowed("without a directory", true)
	if err := os.Rename(filepath.Join(dir, "v3"), link); err != nil {
		t.Fatal(err)
	}
	waitAllowed("with a directory in place of the link", false)
}

// filterCases are policies about input.object. batch is set if they can't become a predicate.
var filterCases = map[string]struct {
	rego  string
	batch bool
}{
	"everything":       {rego: `allow if true`},
	"nothing":          {rego: `allow if input.subject.principal == "nobody"`},
	"equal":            {rego: `allow if input.object.name == "a"`},
	"missing is false": {rego: `allow if input.object.name != "a"`},
	"negation":         {rego: `allow if not input.object.name == "a"`},
	"truthy":           {rego: `allow if input.object.flag`},
	"not truthy":       {rego: `allow if not input.object.flag`},
	"two rules":        {rego: "allow if input.object.name == \"a\"\nallow if input.object.size > 2"},
	"both":             {rego: "allow if {\n input.object.name == \"b\"\n input.object.size <= 2 }"},
	"prefix":           {rego: `allow if startswith(input.object.name, "a")`},
	"suffix":           {rego: `allow if endswith(input.object.name, "b")`},
	"contains":         {rego: `allow if contains(input.object.name, "b")`},
	"in set":           {rego: `allow if input.object.name in {"a", "c"}`},
	"member":           {rego: `allow if "x" in input.object.roles`},
	"own":              {rego: `allow if input.object.framework.principal == input.subject.principal`},
	"some element":     {rego: `allow if input.object.roles[_] == "y"`},
	"no element":       {rego: "some_y if input.object.roles[_] == \"y\"\nallow if not some_y"},
	"two fields":       {rego: `allow if input.object.name == input.object.framework.principal`},
	"element is field": {rego: `allow if input.object.roles[_] == input.object.name`},
	"element's field":  {rego: `allow if input.object.items[_].name == "a"`},
	"by data":          {rego: "names := {\"a\", \"b\"}\nallow if input.object.name in names"},
	"deny":             {rego: "allow if true\ndeny contains \"no\" if input.object.name == \"a\""},
	"deny some":        {rego: "allow if input.object.size > 0\ndeny contains \"no\" if {\n input.object.name == \"a\"\n not input.object.flag }"},
	// A call fails if an argument is undefined, even if the call is negated.
	"negated call":      {rego: `allow if not startswith(input.object.name, "a")`},
	"negated order":     {rego: `allow if not input.object.size > 2`},
	"negated member":    {rego: `allow if not "x" in input.object.roles`},
	"negated set":       {rego: `allow if not input.object.name in {"a", "c"}`},
	"negated function":  {rego: "is_a(x) if x == \"a\"\nallow if not is_a(input.object.name)"},
	"negated variable":  {rego: "allow if {\n x := input.object.name\n not x == \"a\" }"},
	"deny unless known": {rego: "allow if true\ndeny contains \"no\" if not input.object.name in {\"a\"}"},
	"unused argument":   {rego: "any_of(x, y) if x == \"a\"\nallow if any_of(\"a\", input.object.name)"},
	"element's prefix":  {rego: `allow if { some r in input.object.roles; startswith(r, "y") }`},
	"repeated field":    {rego: "allow if {\n not startswith(input.object.name, \"a\")\n not endswith(input.object.name, \"c\") }"},
	// A predicate's paths are strings, so these would be ambiguous.
	"index":         {rego: `allow if input.object.roles[0] == "x"`, batch: true},
	"numeric name":  {rego: `allow if input.object.roles["0"] == "x"`, batch: true},
	"diagonal":      {rego: `allow if input.object.items[i][i] == "a"`, batch: true},
	"set in a list": {rego: `allow if input.object.roles in [{"x"}]`, batch: true},
	"numeric key":   {rego: `allow if input.object.framework == {1: "x"}`, batch: true},
	// Partial evaluation takes these apart. A predicate without the check that the field exists would show too much.
	"and": {rego: "import future.keywords.and\nallow if input.object.flag and not startswith(input.object.name, \"a\")", batch: true},
	"or":  {rego: "import future.keywords.or\nallow if input.kind == \"b\" or not startswith(input.object.name, \"a\")", batch: true},
	// If both conditions are true, evaluation fails and access is denied.
	"contradiction": {rego: "allow := false if input.object.name == \"a\"\nallow if input.object.size > 1", batch: true},
	"panic in part": {rego: "in_list(p, q) if q[p]\nallow if in_list([input.object.name, 1], [[\"a\", 1]])", batch: true},
	"same element":  {rego: "allow if {\n some i in input.object.items\n i.name == \"a\"\n i.size == 1 }", batch: true},
	"function":      {rego: `allow if count(input.object.roles) > 1`, batch: true},
}

// For any object, the predicate and the policy must give the same result.
func TestPredicatesAgreeWithThePolicy(t *testing.T) {
	t.Parallel()
	for name, c := range filterCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := start(t, policyDir(t, c.rego))
			alice := authorizer.Subject{Principal: "a", Authenticated: true}
			f, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: alice, Action: authorizer.ViewTask})
			if err != nil {
				t.Fatal(err)
			}
			if f.NeedsBatch != c.batch {
				t.Fatalf("got NeedsBatch %t (%s), want %t", f.NeedsBatch, f.Why, c.batch)
			}
			if f.NeedsBatch {
				return
			}
			rapid.Check(t, func(r *rapid.T) {
				o := anyObject(r)
				want := ask(t, a, alice, authorizer.ViewTask, o).Decisions[0].Allowed
				if got := f.Predicate.Eval(authorizer.FieldsOf(o)); got != want {
					r.Fatalf("%v: predicate says %v, policy says %v\n%+v", o, got, want, f.Predicate)
				}
				for _, who := range []authorizer.Subject{alice, {Principal: "bob", Authenticated: true}} {
					alone := ask(t, a, who, authorizer.ViewTask, o).Decisions[0]
					if got := ask(t, a, who, authorizer.ViewTask, anyObject(r), o, o, o).Decisions[1]; got != alone {
						r.Fatalf("%v for %s: %v among several, but %v alone", o, who.Principal, got, alone)
					}
				}
			})
		})
	}
}

// anyObject draws an object with some of the fields that the policies use. The fields have various types.
func anyObject(t *rapid.T) map[string]any {
	o := map[string]any{}
	put := func(m map[string]any, key string, values ...any) {
		if i := rapid.IntRange(0, len(values)).Draw(t, key); i < len(values) {
			m[key] = values[i]
		}
	}
	framework, item := map[string]any{}, map[string]any{}
	put(framework, "principal", "a", "b")
	put(item, "name", "a", "b")
	put(o, "name", "a", "b", "ab", "c", 1.0, false)
	put(o, "size", 1.0, 2.0, 3.0, "big")
	put(o, "flag", true, false, "yes")
	put(o, "roles", []any{}, []any{"x"}, []any{"y", "x"}, []any{"a"}, "x")
	put(o, "framework", framework)
	put(o, "items", []any{item}, []any{map[string]any{"name": "z"}, item})
	return o
}

func TestShippedPoliciesBecomePredicates(t *testing.T) {
	t.Parallel()
	a := start(t, shipped)
	for _, action := range []authorizer.Action{authorizer.ViewTask, authorizer.ViewFramework, authorizer.ViewExecutor, authorizer.ViewRole, authorizer.AccessSandbox} {
		f, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: authorizer.Subject{Principal: "web", Authenticated: true}, Action: action})
		if err != nil || f.NeedsBatch {
			t.Errorf("%s: got error %v, needs batch: %s", action, err, f.Why)
		}
	}
}

func TestShippedPoliciesBecomePredicatesForPeople(t *testing.T) {
	t.Parallel()
	dir := copyOfShipped(t)
	write(t, dir, "data.json", `{"teams": {"web": {"owners": ["olga"], "members": ["alice"], "viewers": ["vera"], "users": ["nobody"],
		"deployers": {"ci": ["shop", "blog/*"]}}}}`)
	a := start(t, dir)
	lists := []authorizer.Action{
		authorizer.ViewJob, authorizer.ViewJobEndpoints, authorizer.ViewSecret, authorizer.ViewTask, authorizer.ViewFramework, authorizer.ViewContainer,
	}
	for _, principal := range []string{"olga", "alice", "vera", "ci", "web"} {
		for _, action := range lists {
			f, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: authorizer.Subject{Principal: principal, Authenticated: true}, Action: action})
			if err != nil || f.NeedsBatch {
				t.Errorf("%s for %s: got error %v, needs batch: %s", action, principal, err, f.Why)
			}
		}
	}
}

func BenchmarkAuthorize(b *testing.B) {
	a := start(b, shipped)
	r := authorizer.Request{Subject: authorizer.Subject{Principal: "web", Authenticated: true}, Action: authorizer.RunTask}
	for i := range 100 {
		r.Objects = append(r.Objects, authorizer.Object{Kind: authorizer.TaskKind, Fields: map[string]any{
			"id": fmt.Sprint(i), "user": "web", "framework": map[string]any{"principal": "web"},
		}})
	}
	b.ResetTimer()
	for b.Loop() {
		if _, err := a.Authorize(b.Context(), r); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/object")
}
