//go:build linux

package e2e

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task can set a hard rlimit that's higher than the agent's own. This works in every kind of container, and for exec too.
// If the agent lacks CAP_SYS_RESOURCE, the error says which limit it can't set.
func TestHardLimitAboveTheAgents(t *testing.T) {
	t.Parallel()
	docker, c := asDocker(serveApp(t), false), cluster.New(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	c.Agents[0].Through = []string{"prlimit", "--nofile=4096", "--memlock=1048576"}
	c.Start()
	f := cluster.Subscribe(t, c)
	canRaise := proc.CheckRlimit(unix.RLIMIT_MEMLOCK, unix.RLIM_INFINITY) == nil && hasCapability(t, unix.CAP_SYS_RESOURCE)
	for id, kind := range map[string]cluster.Change{"plain": parameters(), "mapped": userNamespace("true"), "crun": byRuntime("crun")} {
		mustFailWith(t, f, id+"-sysctl", "set RLIMIT_NOFILE to unlimited: the machine's sysctl fs.nr_open", docker, kind, parameters("ulimit=nofile=-1"))
		limits := parameters("ulimit=memlock=-1", "ulimit=nofile=5000")
		if !canRaise {
			mustFailWith(t, f, id, "set RLIMIT_MEMLOCK to unlimited: the agent's own hard limit is 1048576", docker, kind, limits)
			continue
		}
		f.Run(cluster.Shell(id, "sleep 100000", docker, kind, limits))
		f.ContainerOf(id)
		if r := c.Mezzo("exec", id, "--", "sh", "-c", "ulimit -l; ulimit -n"); strings.TrimSpace(r.Stdout) != "unlimited\n5000" {
			t.Errorf("%s: %v", id, r)
		}
	}
}

func hasCapability(t *testing.T, n int) bool {
	t.Helper()
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		t.Fatal(err)
	}
	return sets[n/32].Effective&(1<<(n%32)) != 0
}

func TestPolicySeesRlimits(t *testing.T) {
	t.Parallel()
	policies := t.TempDir()
	cluster.Write(t, policies, "authz.rego", `package mezzo.authz
default allow := true
deny contains "no locked memory" if "RLIMIT_MEMLOCK" in input.object.rlimits`)
	docker, c := asDocker(serveApp(t), false), cluster.Start(t, cluster.Site{Policies: policies})
	f := cluster.Subscribe(t, c)
	mustBeRefused(t, f, "memlock", "no locked memory", docker, parameters("ulimit=memlock=-1"))
	if out := f.Output(c.Agents[0], "files", "ulimit -n", docker, userNamespace("true"), parameters("ulimit=nofile=2000")); out != "2000\n" {
		t.Errorf("the task prints %q", out)
	}
}
