//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const denyNamed = `package mezzo.authz

default allow := true

deny contains "tasks named forbidden are not run here" if {
	input.action == "run_task"
	startswith(input.object.id, "forbidden")
}
`

// A changed policy applies at once. If it doesn't compile, the previous one stays in force.
func TestPolicyChanges(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("forbidden-not-yet", "exit 0"))
	f.End("forbidden-not-yet", "STARTING RUNNING FINISHED")
	cluster.Write(t, c.Site.Policies, "names.rego", strings.Replace(denyNamed, "default allow := true", "", 1))
	cluster.Eventually(t, "the new policy is in force", func() error {
		id := fmt.Sprintf("forbidden-soon-%d", time.Now().UnixNano())
		f.Launch(cluster.Shell(id, "exit 0"))
		if s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }); s.GetState() != mesos.TaskState_TASK_ERROR {
			return errNotYet(s.GetState().String())
		}
		return nil
	})
	f.Launch(cluster.Shell("forbidden-now", "exit 0"), cluster.Shell("permitted", "exit 0"))
	s := f.End("forbidden-now", "ERROR")
	if s.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED || !strings.Contains(s.GetMessage(), "tasks named forbidden are not run here") {
		t.Errorf("%s: %s", s.GetReason(), s.GetMessage())
	}
	f.End("permitted", "STARTING RUNNING FINISHED")
	cluster.Write(t, c.Site.Policies, "names.rego", "package mezzo.authz\n\nallow if {\n\tno_such_function(input)\n}\n")
	cluster.Eventually(t, "the mistake is logged", func() error {
		if !strings.Contains(c.Master.Output(), "no_such_function") {
			return errNotYet("nothing is")
		}
		return nil
	})
	f.Launch(cluster.Shell("forbidden-still", "exit 0"), cluster.Shell("permitted-still", "exit 0"))
	f.End("forbidden-still", "ERROR")
	f.End("permitted-still", "STARTING RUNNING FINISHED")
	if r := c.Mezzo("plugin", "reload", "authorizer", "opa"); r.Status != 1 || !strings.Contains(r.Stderr, "no_such_function") {
		t.Errorf("a reload with a policy that does not compile: %s", r)
	}
	f.Launch(cluster.Shell("forbidden-after", "exit 0"))
	f.End("forbidden-after", "ERROR")
}

// If new policies are rejected, /health and the list of plugins say so on masters and agents, and the previous policies
// apply.
func TestRejectedPolicyIsReported(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{AgentAuthorizer: true})
	addresses := []string{c.Address, c.Agents[0].Address}
	path := filepath.Join(c.Site.Policies, "more.rego")
	const bad, good = "package mezzo.authz\n\nallow if {\n\tno_such_function(input)\n}\n", "package mezzo.authz\n\nallow if input.action == \"run_task\"\n"
	told := func(what string) {
		t.Helper()
		for _, address := range addresses {
			cluster.Eventually(t, what+": "+address+" tells", func() error {
				r := cluster.Ask(t, http.MethodGet, address, "/health", "", nil)
				if want := `authorizer "opa": new policies rejected`; r.Status != http.StatusServiceUnavailable || !strings.HasPrefix(r.Body, want) ||
					!strings.Contains(r.Body, path+":4: ") || strings.Count(strings.TrimSpace(r.Body), "\n") > 0 || strings.Contains(r.Body, "(input)") {
					return fmt.Errorf("/health: %d %s", r.Status, r.Body)
				}
				p, err := plugin(address, "authorizer")
				if err == nil && (p.State != "ready" || !strings.Contains(p.Problem, path+":4: ")) {
					err = fmt.Errorf("%+v", p)
				}
				return err
			})
		}
		if r := c.Mezzo("plugin", "list"); r.Status != 0 || !strings.Contains(r.Stdout, "new policies rejected") {
			t.Errorf("%s: %s", what, r)
		}
		if r := c.Mezzo("status"); r.Status != 1 || strings.Count(r.Stdout, "new policies rejected") != 1 {
			t.Errorf("%s: want the problem once: %s", what, r)
		}
	}
	untold := func(what string) {
		t.Helper()
		for _, address := range addresses {
			cluster.Eventually(t, what+": "+address+" is well", func() error {
				if err := healthy(address); err != nil {
					return err
				}
				if p, err := plugin(address, "authorizer"); err != nil || p.Problem != "" {
					return fmt.Errorf("%+v, %v", p, err)
				}
				return nil
			})
		}
	}
	untold("at the start")
	f := cluster.Subscribe(t, c)
	cluster.Write(t, c.Site.Policies, "more.rego", bad)
	told("a policy that does not compile")
	f.Launch(cluster.Shell("by-the-old", "exit 0"))
	f.End("by-the-old", "STARTING RUNNING FINISHED")
	cluster.Write(t, c.Site.Policies, "more.rego", good)
	untold("another policy")
	cluster.Write(t, c.Site.Policies, "more.rego", bad)
	told("again one that does not compile")
	cluster.Write(t, c.Site.Policies, "more.rego", good)
	untold("back to what is in force")
	cluster.Write(t, c.Site.Policies, "more.rego", bad)
	told("once more")
	p := ready(t, c.Address, "authorizer", 0)
	p.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "a policy that does not compile starts nothing", func() error {
		if err := healthy(c.Address); err == nil || !strings.Contains(err.Error(), `authorizer "opa" is `) || !strings.Contains(err.Error(), path+":4: ") || strings.Contains(err.Error(), "(input)") {
			return fmt.Errorf("/health: %v", err)
		}
		return nil
	})
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	ready(t, c.Address, "authorizer", p.PID)
	untold("the policy is mended")
}
