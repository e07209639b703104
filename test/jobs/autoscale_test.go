//go:build linux

package jobs

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startMeasured starts a cluster with TLS and the shipped policies everywhere, and a scheduler for the web team. An
// extra rule keeps the scheduler from measuring the job named "blind".
func startMeasured(t *testing.T) (*cluster.Jobs, *user) {
	dir := t.TempDir()
	logins := fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, cluster.Write(t, dir, "credentials",
		`{"credentials": [{"principal": "operator", "secret": "operator-secret"}, {"principal": "web", "secret": "web-secret"}]}`))
	c := cluster.New(t, cluster.Site{
		TLS: true, AgentAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "operator-secret"},
		Master: fmt.Sprintf("%s\nagent_listen = %q", logins, cluster.FreeAddress(t)), Agent: logins,
	})
	cluster.Write(t, c.Site.Policies, "blind.rego", `package mezzo.authz
		deny contains "it's hidden" if {
			input.action == "view_container"
			startswith(input.object.executor.id, "blind.")
		}`)
	c.Start()
	secret := cluster.Write(t, dir, "web", "web-secret")
	s := c.NewJobs(fmt.Sprintf("ca_file = %q\nteam \"web\" {\nrole = \"eng/web\"\nprincipal = \"web\"\nsecret_file = %q\n}",
		filepath.Join(c.Dir, "tls", "here", "ca.pem"), secret))
	s.Start()
	s.AwaitLog("msg=subscribed")
	return s, newUser(t, leader.Login{Principal: "web", SecretFile: secret}, s)
}

func TestAutoscale(t *testing.T) {
	t.Parallel()
	s, u := startMeasured(t)
	run := func(name, task, autoscale string) {
		t.Helper()
		says(t, u.run(name, fmt.Sprintf("task {\n%s\n}\nautoscale {\nwarm_up = \"1s\"\n%s\n}\n%s", task, autoscale, quick)), 0)
	}
	const idle = `command = "exec sleep 1000"`
	// The usage of the jobs "mem" and "cpu" is far above their autoscaling targets, no matter how busy the machine is.
	run("mem", `command = "dd if=/dev/zero bs=64M count=1 | sleep 1000"`, "max = 2;  mem = 20")
	run("cpu", `command = "while sleep 0.05; do :; done";  cpus = 0.02`, "max = 2;  cpu = 1")
	run("blind", idle, `max = 2;  mem = 1`)
	u.serving("mem", 2)
	u.serving("cpu", 2)
	says(t, u.mezzo("job", "status", "mem"), 0, "Autoscale: 1 to 2 instances, mem ", "from 1 to 2: mem was at")
	says(t, u.mezzo("job", "status", "cpu"), 0, "from 1 to 2: cpu was at")
	says(t, u.mezzo("job", "stop", "cpu"), 0)
	u.await("blind", "a note", func(s api.Status) bool { return strings.Contains(s.Scaling.Note, "view_container") })
	says(t, u.mezzo("job", "status", "blind"), 0, "1 of 1 ready", "data is missing")

	t.Log("a restart and an update keep the count")
	s.Kill()
	s.Start()
	run("mem", idle, `max = 3;  mem = 100;  down_after = "1h"`)
	u.serving("mem", 2)
	says(t, u.mezzo("job", "scale", "mem", "4"), 1, "between 1 and 3")
	says(t, u.mezzo("job", "scale", "mem", "3"), 0, "version 2 is deployed, 3 of 3 ready")
	run("mem", idle, `max = 3;  mem = 100;  down_after = "0s"`)
	if got := u.serving("mem", 1); got.Number != 3 {
		t.Errorf("3 files have made %d versions", got.Number)
	}
}
