package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// showing returns a policy that shows only the objects whose framework has that value in a field.
func showing(value string, path ...string) *policy {
	return &policy{filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		field := authorizer.Field(append([]string{"framework"}, path...)...)
		if a == authorizer.ViewFramework {
			field = authorizer.Field(path...)
		}
		return &authorizer.FilterAnswer{Predicate: authorizer.Compare(authorizer.Eq, field, authorizer.Const(authorizer.StringValue(value))), Revision: "r1"}
	}}
}

// readers returns functions that list the frameworks on an agent, or their containers.
func (m *machine) readers(t *testing.T) map[string]func() (*http.Response, string) {
	all := map[string]func() (*http.Response, string){}
	for _, path := range []string{"/state", "/containers", "/monitor/statistics", "/containerizer/debug", "/files/debug"} {
		all[path] = func() (*http.Response, string) { return m.get(t, path) }
	}
	for _, call := range []string{"GET_STATE", "GET_CONTAINERS"} {
		all[call] = func() (*http.Response, string) { return m.post(t, `{"type":"`+call+`"}`) }
	}
	return all
}

// A tenant can have hundreds of frameworks with large descriptions on an agent. Reads mustn't decode them only to find the principal.
func TestAgentReadsSkipDescriptions(t *testing.T) {
	const frameworks, labels = 10, 1000
	m := newMachine(t, showing("p-own", "principal"))
	m.run("own", "own")
	m.labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("k")}}, labels)}
	for i := range frameworks {
		m.run(fmt.Sprint("F", i), fmt.Sprint("t", i))
	}
	for name, read := range m.readers(t) {
		allocations := testing.AllocsPerRun(1, func() {
			if resp, body := read(); resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s %s", name, resp.Status, body)
			}
		})
		if allocations > frameworks*labels {
			t.Errorf("%s takes %v allocations, more than the hidden frameworks have labels", name, allocations)
		}
	}
}

// Policies still get the description if they need it.
func TestAgentReadsFilterByDescription(t *testing.T) {
	t.Parallel()
	m := newMachine(t, showing("web", "labels", "team"))
	for _, team := range []string{"bank", "web", "shop"} {
		m.labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("team"), Value: &team}}}
		m.run("of-"+team, team)
	}
	for name, read := range m.readers(t) {
		_, body := read()
		for team, spec := range m.specs {
			if seen := strings.Contains(body, spec.ID) || strings.Contains(body, "of-"+team); seen != (team == "web") {
				t.Errorf("%s: the team %s is visible: %v", name, team, seen)
			}
		}
	}
}
