//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestInitStepsAndSidecars(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{})
	c.Start()
	s := c.NewJobs(`team "default" {}`)
	s.Start()
	s.AwaitLog("msg=subscribed")
	u := newUser(t, leader.Login{}, s)
	logs := func(name string) string { return strings.Join(strings.Fields(says(t, c.Mezzo("logs", name), 0)), " ") }

	// Each task has its own image and user. A batch job succeeds with its main task, although its sidecar has to be killed.
	says(t, u.run("order", fmt.Sprintf(`type = "batch"
		task "side" {;  lifecycle = "sidecar";  command = "echo side >shared/new; mv shared/new shared/side; exec sleep 1000";  }
		task "one" {;  lifecycle = "init";  image = %q;  command = "sleep 0.5; id -u >/shared/one";  }
		task "two" {;  lifecycle = "init";  image = %q;  shared_dir = "/in";  working_dir = "/in";  args = ["sh", "-c", "cat one >two; id -u >>two"];  }
		task {;  image = %[2]q;  user = "7:8";  entrypoint = ["sh", "-c"];  args = ["until cat /shared/side; do sleep 0.1; done 2>/dev/null; cat /shared/two; id -u"];  }`,
		pushImage(t, v1.Config{User: "app"}), pushImage(t, v1.Config{Cmd: []string{"cat"}}))), 0)
	if got := logs("order"); got != "side 4321 0 7" {
		t.Errorf("the main task printed %q", got)
	}

	says(t, u.run("broken", `type = "batch"
		task "prepare" {;  lifecycle = "init";  command = "echo no database; exit 3";  }
		task "later" {;  lifecycle = "init";  command = "true";  }
		task {;  command = "true";  }`), 1, "init step prepare: ", "status 3")
	for _, never := range u.serving("broken", 0).Ended[0].Containers[1:] {
		if never.TaskState != "TASK_KILLED" {
			t.Errorf("after a failed init step: %+v", never)
		}
	}
	if got := logs("broken/prepare"); got != "no database" {
		t.Errorf("the init step printed %q", got)
	}
	says(t, u.run("crash", `type = "batch"
		task {;  command = "exec sleep 1000";  }
		task "proxy" {;  lifecycle = "sidecar";  command = "sleep 0.3; exit 4";  }`), 1, "sidecar proxy: ", "status 4")

	// The scheduler is killed during an init step, and keeps the same instance after it restarts.
	// The instance isn't ready until its sidecar is healthy.
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	must(t, os.Chmod(filepath.Dir(dir), 0o755))
	says(t, u.run("web", fmt.Sprintf(`update {;  healthy_for = "0s";  drain = "0s";  }
		task "wait" {;  lifecycle = "init";  command = "until [ -e %s/go ]; do sleep 0.1; done; echo page >shared/index.html";  }
		task "server" {;  command = "touch %[1]s/started; exec busybox httpd -f -p $PORT -h shared";  port "http" {};  }
		task "agent" {
			lifecycle = "sidecar";  command = "exec sleep 1000";  env = { WHO = "agent" }
			health {;  command = "[ -e %[1]s/well ]";  interval = "100ms";  }
		}`, dir), "--detach"), 0)
	first := u.await("web", "the init step runs", func(s api.Status) bool {
		return len(s.Instances) == 1 && s.Instances[0].Message == "init step wait is running"
	}).Instances[0]
	s.Kill()
	if _, err := os.Stat(dir + "/started"); err == nil {
		t.Fatal("the main task has started before the init step has ended")
	}
	cluster.Write(t, dir, "go", "")
	cluster.Eventually(t, "the main task starts", func() error { _, err := os.Stat(dir + "/started"); return err })
	s.Start()
	u.await("web", "only the sidecar is missing", func(s api.Status) bool {
		return len(s.Instances) == 1 && s.Instances[0].Phase == job.Running && s.Instances[0].Unmet == job.Sidecars
	})
	cluster.Write(t, dir, "well", "")
	if now := u.serving("web", 1).Instances[0]; now.ID != first.ID {
		t.Errorf("%s has replaced %s", now.ID, first.ID)
	}
	u.shows("web", "page")
	says(t, u.mezzo("job", "status", "web"), 0, first.TaskID("wait"), first.TaskID("agent"), "sidecar")
	says(t, c.Mezzo("exec", "web/agent", "--", "sh", "-c", "echo $WHO ${PORT:-none} $PORT_HTTP"), 0, fmt.Sprint("agent none ", first.Ports[0].Number))
	says(t, u.mezzo("job", "stop", "web"), 0)
}

func TestCustomAndRevocableResources(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{Resources: "cpus:4;mem:1024;disk:1000;licenses:3", Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("oversubscription", "slack", "config {\ninterval = \"200ms\"\nwindow = \"400ms\"\n}")
	}})
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	waits := func(name, why string) {
		u.await(name, why, func(s api.Status) bool { return strings.Contains(s.Waiting, why) })
	}

	says(t, u.run("borrower", `type = "batch";  task {;  command = "true";  cpus = 2;  revocable = ["cpus"];  }`, "--detach"), 0)
	waits("borrower", "2 revocable cpus")
	says(t, u.run("licensed", `count = 2;  task {;  command = "exec sleep 1000";  cpus = 1;  resources = { licenses = 2 };  }`, "--detach"), 0)
	u.serving("licensed", 1)
	waits("licensed", "without 2 licenses free")

	// This job leaves too few ordinary CPUs, so the batch job can only run on borrowed ones.
	says(t, u.run("idle", `task {;  command = "exec sleep 1000";  cpus = 2.5;  }`, "--detach"), 0)
	u.await("borrower", "it succeeds", func(s api.Status) bool { return s.LastRun().Phase == job.Succeeded })
}
