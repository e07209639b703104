//go:build linux

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestCommandsTakeTheSchedulersFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := cluster.Write(t, dir, "jobs.hcl", fmt.Sprintf(`data_dir = "/nowhere"
masters  = ["zk://me:hunter2@127.0.0.1:1/mesos"]
insecure = true
team "web" {
  principal   = var.who
  secret_file = "%s/secret"
}
variable "who" { sensitive = true }
`, dir))
	expect := func(line string, status int, patterns ...string) {
		t.Helper()
		r := cluster.Command(t, "mezzo", append(strings.Fields(line), "--var", "who=hunter2", file)...)
		for _, pattern := range patterns {
			if said := r.Stdout + r.Stderr; r.Status != status || !regexp.MustCompile(pattern).MatchString(said) || strings.Contains(said, "hunter2") {
				t.Errorf("%s: want status %d and %s: %s", line, status, pattern, r)
			}
		}
	}
	expect("config validate", 1, `team "web": read secret_file`)
	expect("doctor", 1, `error +configuration +team "web": read secret_file`)
	expect("config validate --offline -o json", 0, `"valid": true`)
	if err := os.WriteFile(dir+"/secret", []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("config validate", 0, "valid", "warning: insecure = true")
	expect("doctor", 0, "warning +configuration +insecure = true", "clock")
	expect("config show", 0, `data_dir = "/nowhere" +# \S+jobs.hcl:1\n`, `\nlisten = "127.0.0.1:5055" +# default`, `ca_file = \(not set\)`,
		`team.web.principal = \(hidden\) +# \S+jobs.hcl:5, var.who from`)

	cluster.Write(t, dir, "jobs.hcl", "data_dir = \"/nowhere\"\nlisen = \"\"\nvariable \"who\" {}\n")
	for _, line := range []string{"config validate", "config show", "doctor"} {
		expect(line, 1, `jobs.hcl:2.*Did you mean "listen"`)
	}
	json := cluster.Write(t, dir, "jobs.json", `{"data_dir": "/nowhere", "team": {"web": {"dns": true}}}`)
	if r := cluster.Command(t, "mezzo", "config", "show", "--changed", json); strings.Count(r.Stdout, "\n") != 2 || !strings.Contains(r.Stdout, "team.web.dns = true") {
		t.Errorf("a file in JSON: %s", r)
	}
	misplaced := cluster.Write(t, dir, "master.hcl", "data_dir = \"/nowhere\"\nmaster {}\n")
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", misplaced), 1, `"data_dir" is not expected here`)
}
