package opa

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// expectWarning loads policies, which must compile. It expects one finding that contains want, or no findings if want is empty.
func expectWarning(t *testing.T, what, dir, want string) {
	t.Helper()
	p, err := load(t.Context(), []string{dir}, "mezzo.authz", time.Now())
	if err != nil {
		t.Errorf("%s: %v", what, err)
		return
	}
	if got := said(p.findings); !strings.Contains(got, want) || len(p.findings) != min(len(want), 1) || len(p.warnings()) != len(p.findings) {
		t.Errorf("%s: got findings\n%swant %q", what, got, want)
	}
}

func TestMistakesInRules(t *testing.T) {
	t.Parallel()
	for rego, want := range map[string]string{
		`input.object.images == "redis"`:                                       "p.rego:2:12: warning: input.object.images is a list, so comparing it with a string",
		`"redis" != input.object.images`:                                       `did you mean "image"? [wrong_type]`,
		`not input.subject.groups = "sre"`:                                     "input.subject.groups is a list",
		`input.object.networks in {"a", "b"}`:                                  "input.object.networks is a list",
		`input.object.privileges == {"privileged"}`:                            "comparing it with a set",
		`input.object.role == input.object.framework.roles`:                    "comparing it with a list",
		`input.subject.authenticated != "true"`:                                "is a boolean",
		`input.object.amounts.cpus > "4"`:                                      "is a number",
		`input.object.labels.size > 4`:                                         "is a string",
		`input.object.resources.cpus > 4`:                                      "is a list, so it has no fields; use `in` to look for an element; did you mean \"amounts\"?",
		`startswith(input.object.images, "a/")`:                                "input.object.images is a list, but startswith needs string",
		`x := input.object; y := x.host_paths; not endswith(y, "a")`:           "input.object.host_paths is a list",
		`regex.match("a", object.get(input, ["object", "volumes"], []))`:       "input.object.volumes is a list",
		`some image in input.object.image; image == "a"`:                       `is a string, so it has no elements or fields; did you mean "images"?`,
		`every image in input.object.image { image == "a" }`:                   "has no elements",
		`"a" in input.object.image`:                                            "has no elements",
		`"privilegd" in input.object.privileges`:                               `p.rego:2:12: warning: input.object.privileges[_] is never "privilegd"; did you mean "privileged"? [unknown_value]`,
		`some p in input.object.privileges; p != "agent-pid"`:                  `did you mean "agent_pid"?`,
		`input.object.privileges == ["privilegd"]`:                             `did you mean "privileged"?`,
		`count({p | some p in input.object.privileges} & {"privilegd"}) > 0`:   `did you mean "privileged"?`,
		`some p in {"privilegd"}; p in input.object.privileges`:                `did you mean "privileged"?`,
		`"NET_RAW" in input.object.capabilities`:                               `did you mean "CAP_NET_RAW"?`,
		`input.object.state == "RUNNING"`:                                      `did you mean "TASK_RUNNING"?`,
		`input.access == "reads"`:                                              `did you mean "read"?`,
		`startswith(input.action, "veiw_")`:                                    `no value of input.action matches "veiw_"`,
		`"gpu" in input.object.resources`:                                      `did you mean "gpus"?`,
		`input.object.amounts.memory > 1`:                                      `did you mean "mem"?`,
		`object.get(input.object, "imags", [])`:                                `never has a field "imags"`,
		`input.kind == "container"; input.object.labels.env == "prod"`:         `did you mean "executor.labels" or "framework.labels"?`,
		`input.kind == "container"; input.object.agent_id == "a"`:              `did you mean "executor.agent_id"?`,
		`input.action == "run_task"; input.object.principal == "a"`:            `with this action; did you mean "framework.principal"?`,
		"images == \"a\" }\nimages := input.object.images if { true":           "p.rego:2:12: warning: input.object.images is a list",
		"own(input.object.images) }\nown(x) if { startswith(x, \"a\")":         "p.rego:3:13: warning: input.object.images is a list",
		"has(\"privilegd\") }\nhas(p) if { p in input.object.privileges":       "p.rego:2:16: warning: input.object.privileges[_] is never",
		"bad[input.object.privileges[_]] }\nbad contains \"privilegd\" if { 1": "p.rego:3:14: warning: input.object.privileges[_] is never",

		// These aren't mistakes.
		`"tpus" in input.object.resources; input.object.amounts.fpgas > 1`:                                       "",
		`object.get(input.object, "images", "") == ""; object.get(input.object, "resize", "none") == "none"`:     "",
		`input.object.images != null; input.object.resize != ""`:                                                 "",
		`input.object.networks == ["host"]; input.object.images[0] == "a"; count(input.object.image) > 1`:        "",
		`input.action in {"view_task", "view_framework"}; input.object.roles`:                                    "",
		`not input.action == "run_task"; input.object.roles`:                                                     "",
		`some key, v in input.object.labels; key == v; to_number(v) > 1`:                                         "",
		`data.teams.web.gpus > 2; data.admins.alice`:                                                             "",
		"f(input.object.images); f(input.object.user) }\nf(x) if x == \"a\"\nf(x) if { \"a\" in x":               "",
		"f(input.object.images) }\nf(x) if { is_string(x); startswith(x, \"a\")":                                 "",
		"x == \"a\" }\nx := input.object.images if input.object.id\nx := input.object.user if { input.object.os": "",
	} {
		expectWarning(t, rego, policyDir(t, "allow if { "+rego+" }"), want)
	}
}

func TestMistakesInData(t *testing.T) {
	t.Parallel()
	team := func(keys string) string { return "{\"teams\": {\n\t\"web\": {" + keys + "}}}" }
	for _, c := range []struct{ data, rego, want string }{
		{team(`"gpus": "false"`), "", "data.json:2:18: warning: data.teams.web.gpus must be a boolean, not a string; write false without quotes [wrong_type]"},
		{team(`"reserve": 0`), "", "data.teams.web.reserve must be a boolean, not a number"},
		{team(`"roles": "eng"`), "", "must be a list, not a string"},
		{team(`"users": ["a", null]`), "", "data.teams.web.users[1] must be a string, not null"},
		{team(`"image": ["a"]`), `deny contains "no" if not input.object.image`, `data.teams.web.image has no effect, because no rule reads it; did you mean "images"? [unknown_key]`},
		{team(`"hostPaths": []`), "", `did you mean "host_paths"?`},
		{team(`"capabilities": ["NET_RAW"]`), "", `did you mean "CAP_NET_RAW"?`},
		{`{"admin": ["a"]}`, "", `data.json:1:11: warning: data.admin has no effect`},
		{`{"teams": []}`, "", "must be an object, not a list"},
		{`{}`, `allow if data.teams[input.subject.principal].gpu`, `site.rego:2:46: warning: data.teams[_] has no key "gpu"; did you mean "gpus"?`},
		{`{}`, `allow if data.admins == input.subject.principal`, "data.admins is a list"},
		{`{"$schema": "a", "banned": 1, "teams": {"web": {"pager": "a", "cpus": 4}}}`, `allow if data.teams.web.quota`, ""},
		{team(`"image": "a"`), `allow if input.object.image == data.teams[input.subject.principal].image`, ""},
	} {
		dir := copyOfShipped(t)
		write(t, dir, "data.json", c.data)
		write(t, dir, "site.rego", "package mezzo.authz\n"+c.rego)
		expectWarning(t, c.data+c.rego, dir, c.want)
	}
	for data, want := range map[string]string{"gpus: 2, image: a": "", `gpus: "false"`: "teams.yaml:0:0: warning: data.teams.web.gpus must be a boolean"} {
		dir := policyDir(t, "allow if data.teams[input.subject.principal].gpus")
		write(t, dir, "teams.yaml", "teams: {web: {"+data+"}}")
		expectWarning(t, "other policies with "+data, dir, want)
	}
}

func TestOnlyTrueGrantsATeamSomething(t *testing.T) {
	t.Parallel()
	web := authorizer.Subject{Principal: "web", Authenticated: true}
	for _, value := range []string{`true`, `false`, `"false"`, `"no"`, `0`, `null`, `[]`} {
		dir := copyOfShipped(t)
		write(t, dir, "data.json", strings.ReplaceAll(`{"teams": {"web": {"roles": ["r"], "users": ["u"], "gpus": ?, "reserve": ?, "shrink": ?, "user_namespaces": ?}}}`, "?", value))
		a := start(t, dir)
		for object, action := range map[string]authorizer.Action{
			`{"user": "u", "resources": ["gpus"], "framework": {"principal": "web"}}`:        authorizer.RunTask,
			`{"user": "root", "user_scope": "container", "framework": {"principal": "web"}}`: authorizer.RunTask,
			`{"role": "r", "parent_role": "*"}`:                                              authorizer.ReserveResources,
			`{"role": "r", "resize": "shrink", "volume_principal": "web"}`:                   authorizer.ResizeVolume,
		} {
			if got := allowsObject(t, a, web, action, object); got != (value == "true") {
				t.Errorf("with %s, %s %s: allowed is %v", value, action, object, got)
			}
		}
	}
}
