package opa

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestCatchAllRuleChangesTheClusterOnlyWithAllDocuments(t *testing.T) {
	t.Parallel()
	const keptFromLogins = "\ndeny contains \"no\" if input.object.path == \"/documents/mezzo/logins\""
	for policy, want := range map[string]bool{
		`allow if input.subject.principal == "ops"`:                  true,
		`allow if input.subject.principal == "ops"` + keptFromLogins: false,
		`allow if not startswith(input.object.path, "/documents/o")`: false,
		`allow if input.action == "get_endpoint_with_path"`:          false,
		`allow if input.action == "change_cluster"` + keptFromLogins: true,
		`allow if input.kind == "setting"` + keptFromLogins:          true,
	} {
		a, ops := start(t, policyDir(t, policy)), authorizer.Subject{Principal: "ops", Authenticated: true}
		setting := authorizer.Object{Kind: authorizer.SettingKind, Fields: map[string]any{"path": "log.level"}}
		request := authorizer.Request{Subject: ops, Action: authorizer.ChangeCluster, Objects: []authorizer.Object{setting}}
		got, err := a.Authorize(t.Context(), request)
		if err != nil || got.Decisions[0].Allowed != want {
			t.Errorf("got %+v, %v with\n%s", got, err, policy)
		}
		answer, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: ops, Action: authorizer.ChangeCluster})
		if err != nil || !answer.NeedsBatch {
			t.Errorf("a filter would skip the check of the documents: %+v, %v", answer, err)
		}
	}
}

func TestExamplesForTheClusterFile(t *testing.T) {
	t.Parallel()
	dir, blocks := copyOfShipped(t), regoBelow(t, "docs/policy-examples.md", "Limits on changes to the cluster's file")
	write(t, dir, "site.rego", "package mezzo.authz\n"+strings.Join(blocks, "\n"))
	a := start(t, dir)
	ops := authorizer.Subject{Principal: "olga", Groups: []string{"ops"}, Authenticated: true}
	admin := authorizer.Subject{Principal: "operator", Authenticated: true}
	for object, want := range map[string][2]bool{
		`{}`: {true, true},
		`{"path": "agent.attributes.pool", "new": "1"}`:                                       {true, true},
		`{"path": "agent.attributes.pool", "new": "file(x)", "computed": true}`:               {false, true},
		`{"path": "plugin.isolator.x.source", "new": "x", "value": "registry.example.com/x"}`: {false, true},
		`{"path": "plugin.isolator.x.source", "new": "x", "value": "other.example.com/x"}`:    {false, false},
		`{"path": "plugin.isolator.x.source", "new": "local.x", "computed": true}`:            {false, false},
		`{"path": "plugin.isolator.x.source", "old": "x"}`:                                    {false, true},
	} {
		for i, who := range []authorizer.Subject{ops, admin} {
			if got := allowsObject(t, a, who, authorizer.ChangeCluster, object); got != want[i] {
				t.Errorf("%s with %s: allowed is %v", who.Principal, object, got)
			}
		}
	}
}
