package migrate

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
)

func TestOldNamesOfLists(t *testing.T) {
	t.Parallel()
	list := func(principal, entity string) string {
		return fmt.Sprintf(`[{"principals": {"values": [%q]}, %q: {"type": "ANY"}}]`, principal, entity)
	}
	weights, quotas, teardown := list("a", "roles"), list("b", "roles"), list("c", "framework_principals")
	m := migration(t, Options{Daemon: "master", Args: []string{fmt.Sprintf(
		`--acls={"get_weights": %s, "set_quotas": %s, "remove_quotas": %s, "shutdown_frameworks": %s, "teardown_frameworks": %s}`,
		weights, quotas, list("d", "quota_principals"), list("e", "framework_principals"), teardown,
	)}}, nil)
	written(t, m)
	contains(t, m.Report.String(), "set_quotas is now update_quotas", "get_weights is now view_roles", "remove_quotas is left out", "shutdown_frameworks is left out")
	var got, want any
	_ = json.Unmarshal(m.files["master-policies/acls/data.json"].content, &got)
	_ = json.Unmarshal(fmt.Appendf(nil, `{"view_roles": %s, "update_quotas": %s, "teardown_frameworks": %s}`, weights, quotas, teardown), &want)
	if got == nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for old, name := range oldLists {
		if _, ok := aclLists()[name]; !ok {
			t.Errorf("%s becomes %s, which doesn't exist", old, name)
		}
	}
}

func TestLooseJSON(t *testing.T) {
	t.Parallel()
	m := migration(t, Options{Daemon: "master", Args: []string{
		`--acls={"permissive": "true", "run_tasks": {"principals": {"values": "a"}, "users": {"type": "NONE"}}}`,
		`--rate_limits={"limits": [{"principal": "a", "qps": "55", "capacity": "7"}]}`,
	}}, nil)
	contains(t, written(t, m), `rate = "55/1s" capacity = 7`)
	contains(t, string(m.files["master-policies/acls/data.json"].content), `"permissive": true,`, `"run_tasks": [ { "principals": { "values": [ "a" ] }`)
}
