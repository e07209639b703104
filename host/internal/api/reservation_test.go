package api_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Operators reserve resources and give them back, if the policies allow it for the role and the principal of the reservation.
func TestReservationsByOperator(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if a == authorizer.ReserveResources && (o["role"] != "eng" || o["principal"] != s.Principal || o["name"] != "cpus") ||
			a == authorizer.UnreserveResources && o["principal"] != s.Principal {
			return "not yours"
		}
		return ""
	}}})
	a := c.addAgent(t, "cpus:4;mem:4096", "127.0.0.1:5051")
	alice, bob := as("alice", "a"), as("bob", "b")
	cpus := func(amount int, role, principal string) string {
		return fmt.Sprintf(`[{"name": "cpus", "type": "SCALAR", "scalar": {"value": %d}, "reservations": [{"type": "DYNAMIC", "role": "%s", "principal": "%s"}]}]`,
			amount, role, principal)
	}
	try := func(who []string, call, resources string, status int, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"type": "%s_RESOURCES", "%s_resources": {"agent_id": {"value": "%s"}, "resources": %s}}`, strings.ToUpper(call), call, a.id, resources)
		if resp, text := c.post(t, "/api/v1", body, who...); resp.StatusCode != status || !strings.Contains(text, want) {
			t.Errorf("%s %s: got %d %q, want %d %q", call, resources, resp.StatusCode, text, status, want)
		}
		form := url.Values{"slaveId": {a.id}, "resources": {resources}}.Encode()
		if status == 202 {
			return // the same again would be another change
		}
		header := append([]string{"Content-Type", "application/x-www-form-urlencoded"}, who...)
		if resp, text := c.post(t, "/"+call, form, header...); resp.StatusCode != status || !strings.Contains(text, want) {
			t.Errorf("/%s %s: got %d %q, want %d %q", call, resources, resp.StatusCode, text, status, want)
		}
	}
	try(alice, "reserve", cpus(1, "ops", "alice"), 403, "not yours")
	try(alice, "reserve", cpus(1, "eng", "bob"), 403, "not yours")
	try(alice, "reserve", cpus(9, "eng", "alice"), 409, "cpus:4; mem:4096 does not contain cpus:9")
	try(alice, "reserve", `[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]`, 400,
		"Invalid RESERVE operation on agent "+a.id+" at slave(1)@127.0.0.1:5051 (localhost): Resource cpus:1 is not dynamically reserved")
	try(alice, "reserve", cpus(2, "eng", "alice"), 202, "")
	try(bob, "unreserve", cpus(1, "eng", "alice"), 403, "not yours")
	try(alice, "unreserve", cpus(1, "eng", "alice"), 202, "")
	try(alice, "unreserve", cpus(2, "eng", "alice"), 409, "cpus(reservations: [(DYNAMIC,eng,alice)]):1 does not contain")
	if resp, text := c.post(t, "/reserve", "", alice...); resp.StatusCode != 400 || text != "Missing 'slaveId' query parameter in the request body" {
		t.Errorf("without parameters: got %d %q", resp.StatusCode, text)
	}
	_, text := c.post(t, "/api/v1", `{"type": "GET_OPERATIONS"}`, append([]string{"Accept", "application/json"}, alice...)...)
	var got struct {
		Operations struct {
			Operations []struct {
				Info   struct{ Type string }
				Latest struct{ State string } `json:"latest_status"`
			}
		} `json:"get_operations"`
	}
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.Operations.Operations) != 2 || got.Operations.Operations[0].Latest.State != "OPERATION_PENDING" {
		t.Errorf("operations that the agent hasn't confirmed: %s, %v", text, err)
	}
}

// Policies decide about the reservations of frameworks, too, whichever format they use.
func TestDeniedReservation(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if a == authorizer.ReserveResources && (o["role"] != "eng" || o["name"] != "cpus" || dig(o, "framework", "name") != "x") {
			return "only cpus"
		}
		return ""
	}}})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "root", "name": "x", "role": "eng"}`)
	offer := dig(dig(s.wait("OFFERS"), "offers", "offers").([]any)[0], "id", "value").(string)
	reserve := func(id, name string) string {
		return `{"type": "RESERVE", "id": {"value": "` + id + `"}, "reserve": {"resources": [
			{"name": "` + name + `", "type": "SCALAR", "scalar": {"value": 1}, "role": "eng", "reservation": {}}]}}`
	}
	s.accept(`{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "` + offer + `"}], "operations": [` + reserve("good", "cpus") + "," + reserve("bad", "mem") + `]}}`)
	status := dig(s.wait("UPDATE_OPERATION_STATUS"), "update_operation_status", "status")
	if dig(status, "operation_id", "value") != "bad" || dig(status, "state") != "OPERATION_ERROR" ||
		!strings.Contains(fmt.Sprint(dig(status, "message")), "Not authorized to reserve resources as '': only cpus") {
		t.Errorf("got status %v", status)
	}
	for o := range c.loop.State().Operations() {
		if o.ID != "good" {
			t.Errorf("there is an operation %s", o.ID)
		}
	}
}

// With a source, a call can change several reservations on top of each other. It needs the rights for each of them.
func TestReservationsBelowOthers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if s.Principal == "alice" && (a == authorizer.ReserveResources && o["role"] != "eng/web" || a == authorizer.UnreserveResources && o["principal"] != "alice") {
			return "not yours"
		}
		return ""
	}}})
	a := c.addAgent(t, "cpus:4;mem:4096", "127.0.0.1:5051")
	alice, bob := as("alice", "a"), as("bob", "b")
	cpus := func(reservations ...string) string {
		for i, r := range reservations {
			role, principal, _ := strings.Cut(r, " by ")
			reservations[i] = fmt.Sprintf(`{"type": "DYNAMIC", "role": "%s", "principal": "%s"}`, role, principal)
		}
		return `[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}, "reservations": [` + strings.Join(reservations, ",") + `]}]`
	}
	for _, try := range []struct {
		who          []string
		source, want string
		status       int
	}{
		{bob, "", cpus("eng by bob"), 202},
		{alice, "", cpus("eng by bob", "eng/web by alice"), 202},
		{alice, cpus("eng by bob", "eng/web by alice"), cpus("eng/web by alice"), 403},
		{bob, cpus(), cpus("eng by alice", "eng/web by bob"), 400},
		{alice, cpus(), cpus("eng by alice", "eng/web by alice"), 403},
		{alice, cpus("eng by bob"), cpus("eng by bob", "eng/web by alice"), 409},
		{bob, cpus("eng by bob", "eng/web by alice"), cpus("eng/db by bob"), 202},
	} {
		source := ""
		if try.source != "" {
			source = `"source": ` + try.source + ","
		}
		body := fmt.Sprintf(`{"type": "RESERVE_RESOURCES", "reserve_resources": {"agent_id": {"value": "%s"}, %s "resources": %s}}`, a.id, source, try.want)
		if resp, text := c.post(t, "/api/v1", body, try.who...); resp.StatusCode != try.status {
			t.Errorf("from %s to %s: got %d %q, want %d", try.source, try.want, resp.StatusCode, text, try.status)
		}
	}
}

// Callers learn nothing about volumes before they are authorized, and can't claim to have created somebody else's.
func TestVolumesByOperator(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, a authorizer.Action, o map[string]any) string {
		if (a == authorizer.DestroyVolume || a == authorizer.ResizeVolume) && o["volume_principal"] != s.Principal || a == authorizer.CreateVolume && s.Principal == "bob" {
			return "not yours"
		}
		return ""
	}}})
	a := c.addAgent(t, "cpus:4;disk(eng):100", "127.0.0.1:5051")
	alice, bob := as("alice", "a"), as("bob", "b")
	for _, try := range []struct {
		who                 []string
		call, id, principal string
		status              int
		want                string
	}{
		{alice, "create_volumes", "v", "bob", 400, "attempted by principal 'alice'"},
		{alice, "/create-volumes", "v", "alice", 202, ""},
		{alice, "create_volumes", "v", "alice", 400, "already in use"},
		{alice, "create_volumes", "w", "alice", 409, "does not contain"},
		{bob, "create_volumes", "v", "bob", 403, "not yours"},
		{bob, "destroy_volumes", "v", "alice", 403, "not yours"},
		{bob, "destroy_volumes", "w", "alice", 403, "not yours"},
		{bob, "shrink_volume", "v", "alice", 403, "not yours"},
		{bob, "shrink_volume", "v", "bob", 400, "not found"},
		{bob, "destroy_volumes", "v", "bob", 400, "Invalid DESTROY operation: Persistent volumes not found"},
		{alice, "/destroy-volumes", "v", "alice", 202, ""},
		{alice, "destroy_volumes", "v", "alice", 400, "Invalid DESTROY operation: Persistent volumes not found"},
	} {
		v := fmt.Sprintf(`{"name": "disk", "type": "SCALAR", "scalar": {"value": 60}, "role": "eng",
			"disk": {"persistence": {"id": %q, "principal": %q}, "volume": {"mode": "RW", "container_path": "d"}}}`, try.id, try.principal)
		path, header := "/api/v1", try.who
		body := fmt.Sprintf(`{"type": %q, %q: {"agent_id": {"value": %q}, "volumes": [%s], "volume": %[4]s, "subtract": {"value": 1}}}`, strings.ToUpper(try.call), try.call, a.id, v)
		if try.call[0] == '/' {
			path, body = try.call, url.Values{"slaveId": {a.id}, "volumes": {"[" + v + "]"}}.Encode()
			header = append([]string{"Content-Type", "application/x-www-form-urlencoded"}, header...)
		}
		if resp, text := c.post(t, path, body, header...); resp.StatusCode != try.status || !strings.Contains(text, try.want) {
			t.Errorf("%s %s of %s: got %d %q, want %d %q", try.call, try.id, try.principal, resp.StatusCode, text, try.status, try.want)
		}
	}
}

// A pending operation outlives its framework. Whoever gets the framework's ID next must not see it.
func TestOperationOfFormerOwner(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: &policy{filter: func(s authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		own := authorizer.Compare(authorizer.Eq, authorizer.Field("principal"), authorizer.Const(authorizer.StringValue(s.Principal)))
		if a != authorizer.ViewFramework {
			own = authorizer.Predicate{Op: authorizer.True}
		}
		return &authorizer.FilterAnswer{Predicate: own, Revision: "r1"}
	}}})
	c.addAgent(t, "cpus:4;mem:4096", "127.0.0.1:5051")
	alice, bob := as("alice", "a"), as("bob", "b")
	const chosen = `{"user": "root", "name": "x", "role": "eng", "id": {"value": "chosen"}}`
	sees := func(who []string) bool {
		_, text := c.post(t, "/api/v1", `{"type": "GET_OPERATIONS"}`, append([]string{"Accept", "application/json"}, who...)...)
		return strings.Contains(text, "payroll")
	}
	s := c.subscribe(t, chosen, alice...)
	offer := dig(dig(s.wait("OFFERS"), "offers", "offers").([]any)[0], "id", "value").(string)
	s.accept(`{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "` + offer + `"}], "operations": [{"type": "RESERVE", "id": {"value": "payroll"},
		"reserve": {"resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}, "role": "eng", "reservation": {"principal": "alice"}}]}}]}}`)
	if !sees(alice) {
		t.Fatal("alice doesn't see her own operation")
	}
	s.accept(`{"type": "TEARDOWN"}`)
	for range 50 { // so that the master forgets the first one
		c.subscribe(t, `{"user": "root", "name": "x"}`, alice...).accept(`{"type": "TEARDOWN"}`)
	}
	c.subscribe(t, chosen, bob...)
	if sees(bob) {
		t.Error("bob sees alice's operation")
	}
}
