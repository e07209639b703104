package policy

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/cli"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestQuestion(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "object.json")
	if err := os.WriteFile(file, []byte(`{"name": "db"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		q      question
		kind   contract.Kind
		object string
	}{
		"nothing":   {question{action: "view_flags"}, contract.ClusterKind, `{}`},
		"capitals":  {question{action: "RUN_TASK"}, contract.TaskKind, `{}`},
		"JSON":      {question{action: "run_task", object: `{"user": "root", "labels": {"a.b": "c"}, "framework": {"roles": ["x"]}}`}, contract.TaskKind, `{"user": "root", "labels": {"a.b": "c"}, "framework": {"roles": ["x"]}}`},
		"file":      {question{action: "run_task", objectFile: file, user: "web"}, contract.TaskKind, `{"name": "db", "user": "web"}`},
		"input":     {question{action: "run_task", objectFile: "-", role: "eng"}, contract.TaskKind, `{"name": "stdin", "role": "eng"}`},
		"role":      {question{action: "register_framework", role: "eng/web", user: "web"}, contract.RoleKind, `{"name": "eng/web", "user": "web"}`},
		"framework": {question{action: "view_framework", role: "a,b"}, contract.FrameworkKind, `{"roles": ["a", "b"]}`},
		"paths":     {question{action: "view_task", object: `{"framework": {"id": "1"}}`, set: []string{"framework.principal=web", "framework.labels.a.b=c=d", "labels.tier=gold"}}, contract.TaskKind, `{"framework": {"id": "1", "principal": "web", "labels": {"a.b": "c=d"}}, "labels": {"tier": "gold"}}`},
		"deep":      {question{action: "view_container", set: []string{"executor.framework.principal=web"}}, contract.ContainerKind, `{"executor": {"framework": {"principal": "web"}}}`},
	} {
		r, err := c.q.request(strings.NewReader(`{"name": "stdin"}`))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var want map[string]any
		if err := json.Unmarshal([]byte(c.object), &want); err != nil {
			t.Fatal(err)
		}
		if r.Objects[0].Kind != c.kind || !reflect.DeepEqual(r.Objects[0].Fields, want) || r.Subject.Authenticated {
			t.Errorf("%s: %+v", name, r)
		}
	}
	for _, q := range []question{{action: "run_task", principal: "web"}, {action: "run_task", claims: map[string]string{"cid": "1"}}} {
		if r, err := q.request(nil); err != nil || !r.Subject.Authenticated || r.Subject.Principal != q.principal || len(r.Subject.Claims) != len(q.claims) {
			t.Errorf("%+v: %+v, %v", q, r, err)
		}
	}
}

func TestInvalidQuestions(t *testing.T) {
	t.Parallel()
	for want, q := range map[string]question{
		"--action is missing":                                           {},
		`unknown --action "RUN_TAKS"; did you mean "run`:                {action: "RUN_TAKS"},
		`unknown --action "list"; docs/reference/policy-input.md lists`: {action: "list"},
		"not both": {action: "run_task", object: "{}", objectFile: "-"},
		"--object: not a JSON object: unexpected":              {action: "run_task", object: "{"},
		"--object: not a JSON object: null":                    {action: "run_task", object: "null"},
		`a task has no field "usr"; did you mean`:              {action: "run_task", object: `{"usr": "x"}`},
		`framework: a framework has no field "pr"`:             {action: "run_task", object: `{"framework": {"pr": "x"}}`},
		"user: want a value of type string, not 5":             {action: "run_task", object: `{"user": 5}`},
		"framework: want a value of type object, not web":      {action: "run_task", object: `{"framework": "web"}`},
		"labels: want a value of type map of string":           {action: "run_task", object: `{"labels": {"a": 1}}`},
		"framework.roles: want a value of type list of string": {action: "run_task", object: `{"framework": {"roles": [1]}}`},
		`--set must be FIELD=VALUE, not "user"`:                {action: "run_task", set: []string{"user"}},
		"user has type string and no fields":                   {action: "run_task", set: []string{"user.name=x"}},
		"with labels.NAME=VALUE":                               {action: "run_task", set: []string{"labels=x"}},
		`no field "role"`:                                      {action: "mark_agent_gone", role: "x"},
		"have no fields":                                       {action: "view_flags", user: "x"},
	} {
		_, err := q.request(nil)
		var usage cli.UsageError
		if !errors.As(err, &usage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
	if _, err := (question{action: "run_task", objectFile: "/no/such/file"}).request(nil); err == nil || errors.As(err, new(cli.UsageError)) {
		t.Errorf("no file: %v", err)
	}
}
