//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// This test runs the commands in docs/policies.md#change-a-policy-safely, on a cluster that uses the settings from there.
func TestChangePolicyGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/policies.md"))
	if err != nil {
		t.Fatal(err)
	}
	dir, admin, web := t.TempDir(), cluster.Login{Principal: "operator", Secret: "one"}, cluster.Login{Principal: "web", Secret: "two"}
	c := cluster.New(t, cluster.Site{Operator: admin, Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, cluster.Write(t, dir, "credentials",
		`{"credentials": [{"principal": "operator", "secret": "one"}, {"principal": "web", "secret": "two", "groups": ["devs"]},
		{"principal": "logs", "secret": "three"}]}`))})
	blocks := map[string][]string{}
	_, text, _ := strings.Cut(string(page), "\n## Change a policy safely\n")
	text, _, _ = strings.Cut(text, "\n## ")
	text = strings.NewReplacer("/etc/mezzo", c.Dir, "/var/log/mezzo", dir).Replace(text)
	for _, m := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks[m[1]] = append(blocks[m[1]], m[2])
	}
	cluster.Write(t, c.Dir, "master.hcl", strings.Replace(c.MasterConfig(), "    policies =", strings.Join(blocks["hcl"], "")+"shared = true\npolicies =", 1))
	cluster.Write(t, c.Site.Policies, "logs.rego", "package mezzo.authz\n"+`allow if { input.action == "access_mesos_log"; input.subject.principal == "logs" }`)
	c.Start() // the master must start even though the shadow_policies folder doesn't exist yet
	env := []string{"MEZZO_PRINCIPAL=operator", "MEZZO_SECRET_FILE=" + cluster.Write(t, dir, "secret", admin.Secret)}
	saysAll(t, c.Mezzo("policy", "push", "--yes", c.Site.Policies), 0, "in force on 1 master")
	awaitLog := func(read func() string, want string) {
		t.Helper()
		cluster.Eventually(t, want, func() error {
			if got := read(); !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("the log has\n%s", got)
			}
			return nil
		})
	}
	f := cluster.Subscribe(t, c, func(f *cluster.Framework) {
		f.Login, f.Info.Principal, f.Info.User, f.Info.Role, f.Info.FailoverTimeout = web, &web.Principal, new("nobody"), new("eng/web"), new(600.0)
	})
	task := func(id string, cpus float64) *mesos.TaskInfo {
		return cluster.Shell(id, "sleep 1000", cluster.Resources(cluster.Scalar("cpus", cpus), cluster.Scalar("mem", 32)))
	}
	f.Run(task("small", 0.1), task("render", 3))
	awaitLog(func() string { log, _ := os.ReadFile(dir + "/decisions.log"); return string(log) }, `"id":"render"`)

	c.Script(t, dir, blocks["sh"][0], env...)
	cluster.Write(t, dir, "new/cpus.rego", blocks["rego"][0])
	varying := regexp.MustCompile(`\d+ decisions|\d+ unchanged\. |log:\d+|framework [\w-]+|revision \w+|\d+ tests|\d agents?`)
	if got, want := c.Script(t, dir, blocks["sh"][1], env...), blocks["text"][0]; varying.ReplaceAllString(got, "") != varying.ReplaceAllString(want, "") {
		t.Errorf("the guide says\n%s\nbut the output is\n%s", want, got)
	}
	saysAll(t, c.Mezzo("policy", "diff", c.Site.Policies, dir+"/decisions.log"), 0, "2 running tasks: 0 newly denied, 0 uncertain, 2 unchanged.")
	mustSay(t, c.MezzoAs(web, "policy", "diff", dir+"/new"), 1, "access_mesos_log")
	blind := c.MezzoAs(cluster.Login{Principal: "logs", Secret: "three"}, "policy", "diff", "-o", "json", dir+"/new")
	if saysAll(t, blind, 4, "you may not see the task"); strings.Contains(blind.Stdout, "render") || strings.Contains(blind.Stdout, "web") {
		t.Errorf("without view_task: %s", blind)
	}

	c.Script(t, dir, blocks["sh"][2])
	awaitLog(c.Master.Output, `shadow policies loaded`)
	f.Kill("render", 0)
	f.Await("render", mesos.TaskState_TASK_KILLED)
	f.Run(task("render-2", 3))
	awaitLog(c.Master.Output, `shadow policies differ.*task render-2.*at most 2 CPUs`)
	if got, want := c.Script(t, dir, blocks["sh"][3], env...), blocks["text"][1]; varying.ReplaceAllString(got, "") != varying.ReplaceAllString(want, "") {
		t.Errorf("the guide says\n%s\nbut the output is\n%s", want, got)
	}
	if got := c.Script(t, dir, blocks["sh"][4], env...); !strings.Contains(got, "removed  cpus.rego") {
		t.Errorf("the rollback says\n%s", got)
	}
	if got := c.Script(t, dir, blocks["sh"][5]); !strings.Contains(got, "added    cpus.rego") {
		t.Errorf("the rollback with --recover says\n%s", got)
	}
	saysAll(t, c.Mezzo("policy", "rollback", "--yes"), 0, "removed  cpus.rego", "in force")

	// The master knows a principal's groups only while its framework is subscribed.
	cluster.Write(t, dir, "new/cpus.rego", "package mezzo.authz\n"+`deny contains "no devs" if "devs" in input.subject.groups`)
	saysAll(t, c.Mezzo("policy", "diff", dir+"/new"), 3, "2  run_task by web: no devs")
	f.Disconnect()
	cluster.Eventually(t, "uncertain tasks", func() error {
		if r := c.Mezzo("policy", "diff", dir+"/new"); r.Status != 4 || !strings.Contains(r.Stdout, "input.subject.groups, which isn't known") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
}

// `mezzo policy diff` reads logs in several forms, such as gzipped or with CRLF. A broken line doesn't stop it from comparing the rest.
func TestPolicyDiffOfBrokenLogs(t *testing.T) {
	t.Parallel()
	dir, policies := t.TempDir(), t.TempDir()
	cluster.Write(t, policies, "p.rego", "package mezzo.authz\nallow if input.object.user != \"root\"")
	entry := func(user string, allowed bool) string {
		return fmt.Sprintf(`{"input":{"subject":{"principal":"web"},"action":"run_task","kind":"task","object":{"id":"a","user":%q}},"result":{"allowed":%v}}`, user, allowed)
	}
	same := entry("app", true)
	cluster.Write(t, dir, "log", strings.Repeat(same+"\r\n", 2500)+"garbage\n{}\n"+entry("root", true)+"\n"+same[:40])
	cluster.Write(t, dir, "log.1", "["+entry("root", true)+","+entry("app", false)+"]")
	cluster.Write(t, dir, "same", same)
	out := new(cluster.Cluster).Script(t, dir, "gzip log.1; mezzo policy diff --no-tasks -o json "+policies+" log* - <same || [ $? = 3 ]")
	var report struct {
		Decisions struct {
			Total, Unchanged int
			Groups           []struct {
				Change  string
				Count   int
				Example struct{ From string }
			}
		}
		Broken []struct{ Line int }
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(report); got != "{{2504 2501 [{denied 2 {log:2503}} {allowed 1 {log.1.gz:1}}]} [{2501} {2502} {2504}]}" {
		t.Errorf("got %s from %s", got, out)
	}
	diff := func(args ...string) cluster.Result {
		return cluster.Command(t, "mezzo", append([]string{"policy", "diff", "--no-tasks", policies}, args...)...)
	}
	saysAll(t, diff(dir+"/same"), 0, "1 decision: 0 newly denied")
	saysAll(t, diff(cluster.Write(t, dir, "cut", same+"\n{\"in")), 4, "cut:2: the entry is cut off", "1 unchanged. 1 broken line.")
	saysAll(t, diff(cluster.Write(t, dir, "empty", "")), 4, "0 decisions")
	mustSay(t, diff(dir+"/missing"), 1, "no such file")
	mustSay(t, diff(), 2, "nothing to compare")
	cluster.Write(t, policies, "p.rego", "package mezzo.authz\nallow if {")
	mustSay(t, diff(dir+"/same"), 1, "p.rego:2")
}
