package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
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

// A tenant can leave megabytes of operations unacknowledged. Others mustn't decode them only to learn that they may not see them.
func TestAgentReadsSkipHiddenOperations(t *testing.T) {
	const operations, labels = 10, 900
	m := newMachine(t, showing("p-own", "principal"))
	many := &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("k")}}, labels)}
	for i := range operations {
		id := fmt.Sprintf("%016d", i)
		info, err := proto.Marshal(&mesos.Offer_Operation{
			Type: mesos.Offer_Operation_UNRESERVE.Enum(), Id: &mesos.OperationID{Value: &id},
			Unreserve: &mesos.Offer_Operation_Unreserve{Resources: []*mesos.Resource{{
				Name: new("cpus"), Type: mesos.Value_SCALAR.Enum(), Reservations: []*mesos.Resource_ReservationInfo{{Labels: many}},
			}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		m.receive(&linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{
			Operation: &linkv1.Operation{Uuid: []byte(id), FrameworkId: "F", Principal: "other", Info: info},
		}}})
	}
	if n := len(slices.Collect(m.State().Operations())); n != operations {
		t.Fatalf("the agent has %d operations, want %d", n, operations)
	}
	allocations := testing.AllocsPerRun(1, func() {
		if resp, body := m.post(t, `{"type":"GET_OPERATIONS"}`); resp.StatusCode != http.StatusOK {
			t.Errorf("%s %s", resp.Status, body)
		}
	})
	if allocations > operations*labels {
		t.Errorf("the call takes %v allocations, more than the hidden operations have labels", allocations)
	}
}

// An operation can outlive its framework. It must not pass to another principal with the framework's ID.
func TestAgentOperationOfFormerOwner(t *testing.T) {
	t.Parallel()
	p := showing("p-F", "principal")
	byFramework := p.filter
	p.filter = func(s authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		if a == authorizer.ViewRole {
			return &authorizer.FilterAnswer{Predicate: authorizer.Predicate{Op: authorizer.True}, Revision: "r1"}
		}
		return byFramework(s, a)
	}
	m := newMachine(t, p)
	m.run("F", "t")
	for i, principal := range []string{"p-F", "former"} {
		info, err := proto.Marshal(&mesos.Offer_Operation{
			Type: mesos.Offer_Operation_RESERVE.Enum(), Id: &mesos.OperationID{Value: new("of-" + principal)},
			Reserve: &mesos.Offer_Operation_Reserve{Resources: []*mesos.Resource{{
				Name: new("cpus"), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: new(1.0)},
				Reservations: []*mesos.Resource_ReservationInfo{{Type: mesos.Resource_ReservationInfo_DYNAMIC.Enum(), Role: new("eng")}},
			}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		m.receive(&linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{
			Operation: &linkv1.Operation{Uuid: fmt.Appendf(nil, "%016d", i), FrameworkId: "F", Principal: principal, Info: info},
		}}})
	}
	if _, body := m.post(t, `{"type":"GET_OPERATIONS"}`); !strings.Contains(body, "of-p-F") || strings.Contains(body, "of-former") {
		t.Errorf("want only the caller's own operation: %s", body)
	}
}

// As in Mesos, an agent's state has no reservations of hidden roles, but its total includes them.
func TestAgentStateHidesRoles(t *testing.T) {
	t.Parallel()
	m := newMachine(t, &policy{filter: func(authorizer.Subject, authorizer.Action) *authorizer.FilterAnswer {
		eng := authorizer.Compare(authorizer.Eq, authorizer.Field("name"), authorizer.Const(authorizer.StringValue("eng")))
		return &authorizer.FilterAnswer{Predicate: eng, Revision: "r1"}
	}})
	total, err := resource.Parse("cpus:1;cpus(eng):2;cpus(payroll):4", resource.DefaultRole)
	if err != nil {
		t.Fatal(err)
	}
	s := *m.State()
	s.Total, s.Used = total, total
	m.state.Store(&s)
	_, body := m.get(t, "/state")
	if strings.Contains(body, "payroll") || strings.Count(body, `{"eng":`) != 3 || !strings.Contains(body, `"cpus":7.0`) {
		t.Errorf("want 7 CPUs, and only the reservations of eng: %s", body)
	}
}
