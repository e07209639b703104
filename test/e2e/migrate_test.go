//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func migrationStep(t *testing.T, args ...string) {
	t.Helper()
	if r := cluster.Command(t, "mezzo", args...); r.Status != 0 {
		t.Fatalf("mezzo %s: %s", args[:2], r)
	}
}

// The agent's plugins need GPUs and XFS, so its configuration is checked against their schemas.
func TestMigrateEveryFlag(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/raft.key", []byte(signingKey+signingKey), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, daemon := range []string{"master", "agent"} {
		flags, _ := os.ReadFile(filepath.Join(cluster.Suite.Root, "cli/migrate/testdata", daemon+".flags"))
		migrationStep(t, slices.Concat([]string{"migrate", daemon, dir, "--root", dir, "--"}, strings.Fields(string(flags)))...)
		migrationStep(t, "plugin", "lock", dir+"/"+daemon+".hcl")
		migrationStep(t, "config", "validate", fmt.Sprint("--offline=", daemon == "agent"), dir+"/"+daemon+".hcl")
	}
}

// migratedCluster converts the files of a Mesos cluster, and adds a decision log in the cluster's folder.
func migratedCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := cluster.New(t, cluster.Site{Operator: cluster.Login{Principal: "operator", Secret: "s"}})
	root, out, a := t.TempDir(), t.TempDir(), c.Agents[0]
	if err := os.MkdirAll(root+"/etc/default", 0o700); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, root, "etc/credentials", "operator s\nweb w\n")
	cluster.Write(t, root, "etc/acls", `{
"register_frameworks": [{"principals": {"values": ["web"]}, "roles": {"values": ["eng/%"]}}, {"principals": {"values": ["web"]}, "roles": {"type": "NONE"}}],
"run_tasks": [{"principals": {"type": "NONE"}, "users": {"values": ["root"]}}],
"update_quotas": [{"principals": {"values": ["web"]}, "roles": {"values": ["eng/%"]}}, {"principals": {"values": ["web"]}, "roles": {"type": "NONE"}}],
"update_weights": [{"principals": {"values": ["web"]}, "roles": {"type": "NONE"}}],
"prune_images": [{"principals": {"values": ["web"]}, "images": {"type": "NONE"}}],
"view_tasks": [{"principals": {"values": ["operator"]}, "users": {"type": "NONE"}}]}`)
	cluster.Write(t, root, "etc/default/mesos", "IP=127.0.0.1\nMESOS_ACLS=/etc/acls\nMESOS_AUTHENTICATE_HTTP_READWRITE=true\nMESOS_WORK_DIR="+a.WorkDir())
	cluster.Write(t, root, "etc/default/mesos-master", "MESOS_CREDENTIALS=file:///etc/credentials")
	cluster.Write(t, root, "etc/default/mesos-slave", "MASTER=zk://zk1/mesos\nISOLATION=cgroups/cpu,cgroups/mem,disk/du\nMESOS_HTTP_CREDENTIALS=/etc/credentials")
	for daemon, d := range map[string]struct{ address, dir string }{"master": {c.Address, c.Dir}, "agent": {a.Address, a.Dir}} {
		_, port, _ := strings.Cut(d.address, ":")
		migrationStep(t, "migrate", daemon, out, "--root", root, "--masters", c.Address, "--", "--port="+port)
		text, _ := os.ReadFile(out + "/" + daemon + ".hcl")
		log := fmt.Sprintf("decision_log {\nfile = %q\nmask = [\"/input/object/name\"]\n}\npolicies =", d.dir+"/decisions")
		config := cluster.Write(t, d.dir, daemon+".hcl", strings.Replace(string(text), "policies =", log, 1))
		migrationStep(t, "plugin", "lock", config)
		migrationStep(t, "config", "validate", config)
	}
	return c
}

func TestMigratedCluster(t *testing.T) {
	t.Parallel()
	c, web := migratedCluster(t), cluster.Login{Principal: "web", Secret: "w"}
	c.Start()
	for _, x := range [][3]string{{"eng/web", "nobody", "moved-42"}, {"eng/web", "root", "run_task"}, {"eng", "nobody", "register_framework"}} {
		if r := c.MezzoAs(web, "run", "--role", x[0], "--user", x[1], "--name", "payroll", "--", "echo moved-$((6*7))"); !strings.Contains(r.Stdout+r.Stderr, x[2]) {
			t.Errorf("%s: %s", x, r)
		}
	}
	own, other := c.MezzoAs(web, "ps", "--all"), c.Mezzo("ps", "--all")
	if !strings.Contains(own.Stdout, "payroll") || other.Status != 0 || strings.Contains(other.Stdout, "payroll") {
		t.Errorf("web sees %s\nthe operator sees %s", own, other)
	}
	for _, x := range []quotaExchange{
		{updatingQuota(`{"role":"eng/web"}`), 200, ""}, {updatingQuota(`{"role":"eng"}`), 403, ""}, {`PUT /weights [{"role":"eng/web","weight":2}]`, 403, ""},
	} {
		x.check(c, web)
	}
	for who, status := range map[cluster.Login]int{web: 403, c.Site.Operator: 200} {
		if r := cluster.Ask(t, "POST", c.Agents[0].Address, "/api/v1", typeJSON, []byte(`{"type": "PRUNE_IMAGES"}`), who.Header()...); r.Status != status {
			t.Errorf("PRUNE_IMAGES by %s: %v", who.Principal, r)
		}
	}
	cluster.Eventually(t, "the denials are in the decision log", func() error {
		if text, _ := os.ReadFile(c.Dir + "/decisions"); strings.Count(string(text), `"allowed":false`) < 2 || strings.Contains(string(text), `"name":"eng"`) {
			return fmt.Errorf("it has %s", text)
		}
		return nil
	})
}
