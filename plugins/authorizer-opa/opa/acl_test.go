package opa

import (
	"encoding/json"
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var aclCases = flag.Int("acl-cases", 3000, "number of random requests in TestMesosACLs")

// aclPolicies is what `mezzo migrate` writes.
const aclPolicies = "../../../cli/migrate/policies"

type aclCheck struct{ List, Entity, Field string }

type aclEntity struct {
	Type   string   `json:"type,omitempty"`
	Values []string `json:"values,omitempty"`
}

// matches is Mesos's rule for one side of an entry. An empty value is a missing one.
func (e aclEntity) matches(value string, role bool) bool {
	return e.Type == "ANY" || e.Type == "NONE" || value != "" && slices.ContainsFunc(e.Values, func(v string) bool {
		parent, recursive := strings.CutSuffix(v, "/%")
		return v == value || role && recursive && strings.HasPrefix(value, parent+"/")
	})
}

// aclFile has lists of entries by name, and may have "permissive".
type aclFile map[string]any

func (f aclFile) allows(c aclCheck, principal, object string) bool {
	entries, _ := f[c.List].([]map[string]aclEntity)
	for _, e := range entries {
		if who, what := e["principals"], e[c.Entity]; who.matches(principal, false) && what.matches(object, c.Entity == "roles") {
			return who.Type != "NONE" && what.Type != "NONE"
		}
	}
	return f["permissive"] != false
}

var (
	aclPrincipals = []string{"", "web", "db", "ops"}
	aclObjects    = []string{"", "*", "eng", "eng/a", "eng/a/b", "eng/ab", "engine", "root"}
)

func randomACLs(r *rand.Rand, actions map[string][]aclCheck) aclFile {
	entity := func(values ...string) aclEntity {
		e := aclEntity{Type: []string{"", "", "SOME", "ANY", "NONE"}[r.IntN(5)]}
		for range r.IntN(4) {
			e.Values = append(e.Values, values[r.IntN(len(values))])
		}
		return e
	}
	f := []aclFile{{}, {"permissive": true}, {"permissive": false}, {"permissive": false}}[r.IntN(4)]
	for _, name := range slices.Sorted(maps.Keys(actions)) {
		for _, c := range actions[name] {
			var entries []map[string]aclEntity
			for range r.IntN(6) {
				entries = append(entries, map[string]aclEntity{
					"principals": entity(aclPrincipals[1:]...), c.Entity: entity("*", "eng", "eng/a", "eng/%", "eng/a/%", "root"),
				})
				f[c.List] = entries
			}
		}
	}
	return f
}

// The policy for Mesos's ACLs decides as Mesos does, both for single objects and as a filter.
func TestMesosACLs(t *testing.T) {
	t.Parallel()
	dir, r := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	var actions map[string][]aclCheck
	table, _ := os.ReadFile(aclPolicies + "/actions/data.json")
	if err := errors.Join(os.CopyFS(dir, os.DirFS(aclPolicies)), os.Mkdir(dir+"/acls", 0o700), json.Unmarshal(table, &actions)); err != nil {
		t.Fatal(err)
	}
	for cases := 0; cases < *aclCases; {
		f := randomACLs(r, actions)
		text, _ := json.Marshal(f)
		write(t, dir, "acls/data.json", string(text))
		a := start(t, dir)
		for _, name := range slices.Sorted(maps.Keys(actions)) {
			cases += compareWithMesos(t, r, a, f, authorizer.Action(name), actions[name])
		}
		if ask(t, a, authorizer.Subject{Principal: "ops", Authenticated: true}, authorizer.GetEndpointWithPath, map[string]any{"method": "POST"}).Decisions[0].Allowed {
			t.Fatal("ACLs allow something that Mesos doesn't have")
		}
		a.Close()
	}
}

// permissiveACLs starts an authorizer with ACLs that allow everything.
func permissiveACLs(t *testing.T) *Authorizer {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(os.CopyFS(dir, os.DirFS(aclPolicies)), os.Mkdir(dir+"/acls", 0o700)); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "acls/data.json", "{}")
	return start(t, dir)
}

func TestMesosACLsProtectRootShells(t *testing.T) {
	t.Parallel()
	a, shell := permissiveACLs(t), map[string]any{"user": "root", "executor_user": "web", "owner": "ops"}
	for principal, want := range map[string]bool{"ops": true, "web": false} {
		subject := authorizer.Subject{Principal: principal, Authenticated: true}
		if got := ask(t, a, subject, authorizer.AttachContainerInput, shell).Decisions[0].Allowed; got != want {
			t.Errorf("%s types into the shell of ops: got %v, want %v", principal, got, want)
		}
	}
}

// One framework may run the executors of many users. Their tokens don't let them become each other.
func TestMesosACLsKeepExecutorsUser(t *testing.T) {
	t.Parallel()
	a := permissiveACLs(t)
	for _, tt := range []struct {
		executor, user string
		want           bool
	}{{"web", "web", true}, {"web", "db", false}, {"root", "db", true}} {
		subject := authorizer.Subject{Principal: "ops", Authenticated: true, Claims: map[string]string{"executor_user": tt.executor}}
		if got := ask(t, a, subject, authorizer.RunTask, map[string]any{"user": tt.user}).Decisions[0].Allowed; got != tt.want {
			t.Errorf("an executor of %s launches a container as %s: got %v, want %v", tt.executor, tt.user, got, tt.want)
		}
	}
}

// compareWithMesos asks about each object for a random principal, and returns the number of requests.
func compareWithMesos(t *testing.T, r *rand.Rand, a *Authorizer, f aclFile, action authorizer.Action, checks []aclCheck) int {
	t.Helper()
	principal, objects := aclPrincipals[r.IntN(len(aclPrincipals))], aclObjects
	subject := authorizer.Subject{Principal: principal, Authenticated: principal != ""}
	filter, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: subject, Action: action})
	if err != nil || filter.NeedsBatch && len(checks) == 1 {
		t.Fatalf("%s has no filter: %v %s", action, err, filter.Why)
	}
	if checks[0].Field == "" {
		objects = objects[:1]
	}
	for _, value := range objects {
		want, fields := true, map[string]any{"method": "GET"}
		for _, c := range checks {
			if outer, inner, nested := strings.Cut(c.Field, "."); value != "" && nested {
				fields[outer] = map[string]any{inner: value}
			} else if value != "" {
				fields[outer] = value
			}
			want, value = want && f.allows(c, principal, value), objects[r.IntN(len(objects))]
		}
		got := ask(t, a, subject, action, fields).Decisions[0].Allowed
		if got != want || !filter.NeedsBatch && filter.Predicate.Eval(authorizer.FieldsOf(fields)) != want {
			t.Fatalf("%q, %s, %v: got %v and the filter %v, want %v\n%v, permissive: %v", principal, action, fields, got, filter.Predicate, want, f[checks[0].List], f["permissive"])
		}
	}
	return len(objects)
}
