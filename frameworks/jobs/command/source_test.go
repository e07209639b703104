package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFilesAreRecognized(t *testing.T) {
	t.Parallel()
	const spec = `{"name": "web", "task": {"command": "true"}}`
	for _, c := range []struct{ name, content, want string }{
		{"web.yaml", "job \"web\" {\n task { command = \"true\" }\n}", "[web]"},
		{"web.hcl", "job \"web\" {\n task {\n command = <<E\n#SBATCH -n 1\nservices:\nE\n}\n}", "[web]"},
		{"web.hcl", "job \"web\" {\n task {\n comand = <<E\napiVersion: v1\nE\n}\n}", `Did you mean "command"`},
		{"stack", "\uFEFFservices:\r\n  web:\r\n    image: nginx\r\nname: shop\r\n", "[shop/web]"},
		{"stack.json", `{"name": "shop", "services": {"web": {"image": "nginx"}}}`, "[shop/web]"},
		{"web.json", "\uFEFF" + spec, "[web]"},
		{"web.json", "[" + spec + "]", "[web]"},
		{"web.json", `{"jobs": [` + spec + "]}", "[web]"},
		{"web.json", `[{"number": 1, "spec": {"name": "old"}}, {"number": 2, "spec": ` + spec + "}]", "[web]"},
		{"web.json", `{"name": "web", "tsk": {}}`, `unknown field "tsk"`},
		{"web.json", `{"name": "web",`, "as jobs in JSON"},
		{"web.json", `[]`, "has no job"},
		{"app.json", `{"id": "/web", "cmd": "true"}`, "docs/marathon.md"},
		{"web.nomad.hcl", "job \"web\" {\r\n  group \"web\" {\r\n    count = 1 + 1\r\n  }\r\n}", "other-schedulers.md#nomad"},
		{"web.nomad", "job \"web\" {\n  task \"web\" {\n    driver = \"docker\"\n  }\n}", "other-schedulers.md#nomad"},
		{"web.json", `{"Job": {"ID": "web"}}`, "other-schedulers.md#nomad"},
		{"train.sh", "#!/bin/bash\n#SBATCH --gpus=2\nsrun python train.py\n", "other-schedulers.md#slurm"},
		{"web.yaml", "\uFEFFapiVersion: apps/v1\r\nkind: Deployment\r\n", "other-schedulers.md#kubernetes"},
		{"web.json", `{"apiVersion": "v1", "kind": "Pod"}`, "other-schedulers.md#kubernetes"},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		l, err := new(source).load(t.Context(), []string{path})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint([]string{l.Jobs[0].Name})
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %q: got %s, want %s", c.name, c.content, got, c.want)
		}
	}
}
