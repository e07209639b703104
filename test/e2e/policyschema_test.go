//go:build linux

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// shippedPoliciesWith returns a copy of the shipped policies, with one file added or replaced.
func shippedPoliciesWith(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../configs/policies")); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, dir, name, content)
	return dir
}

// Each of these mistakes compiles, and would let through what its author meant to deny.
func TestMistakesThatFailOpenAreReported(t *testing.T) {
	t.Parallel()
	dir := shippedPoliciesWith(t, "site.rego", `package mezzo.authz

deny contains "a" if { input.action == "run_task"; input.object.networks == "host" }

deny contains "b" if { input.action == "run_task"; startswith(input.object.images, "docker.io/") }

deny contains "c" if { input.action == "run_task"; "priviledged" in input.object.privileges }
`)
	cluster.Write(t, dir, "data.json", `{"teams": {"web": {
	"image": ["registry.example.com/web/"],
	"gpus": "false"
}}}`)
	want := []string{
		"data.json:2:", `did you mean "images"? [unknown_key]`,
		"data.json:3:", "write false without quotes [wrong_type]",
		"site.rego:3:", "input.object.networks is a list, so comparing it with a string",
		"site.rego:5:", "input.object.images is a list, but startswith needs string",
		"site.rego:7:", `did you mean "privileged"? [unknown_value]`,
	}
	saysAll(t, cluster.Command(t, "mezzo", "policy", "check", "--strict", dir), 1, append(want, "0 errors, 5 warnings")...)

	c := cluster.Start(t, cluster.Site{Policies: dir})
	for i := 0; i < len(want); i += 2 {
		if !strings.Contains(c.Master.Output(), want[i]) {
			t.Errorf("the master doesn't warn about %s\n%s", want[i], c.Master.Output())
		}
	}
}

// The tasks differ only in their CPUs. If the decision cache ignored CPUs, they would all get the first task's decision.
func TestOneFileLimitsTheCPUsOfATask(t *testing.T) {
	t.Parallel()
	const reason = "a task may use at most 4 CPUs"
	dir := shippedPoliciesWith(t, "size.rego", `package mezzo.authz

deny contains "`+reason+`" if {
	input.action == "run_task"
	input.object.limit_amounts.cpus > 4
}
`)
	c := cluster.Start(t, cluster.Site{Policies: dir, Resources: "cpus:32;mem:1024", AgentAuthorizer: true})
	f := cluster.Subscribe(t, c)
	for i, size := range []struct{ request, limit float64 }{{4, 4}, {4, 4}, {4.5, 4.5}, {4, 4}, {4, 5}, {1, 4}} {
		id := fmt.Sprint("task-", i)
		task := cluster.Shell(id, "exit 0", cluster.Resources(cluster.Scalar("cpus", size.request), cluster.Scalar("mem", 32)))
		if size.limit > size.request {
			task.Limits = map[string]*mesos.Value_Scalar{"cpus": {Value: &size.limit}}
		}
		f.Launch(task)
		if size.limit <= 4 {
			f.End(id, "STARTING RUNNING FINISHED")
		} else if s := f.End(id, "ERROR"); s.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED || !strings.Contains(s.GetMessage(), reason) {
			t.Errorf("%+v: %s: %s", size, s.GetReason(), s.GetMessage())
		}
	}
}
