//go:build linux

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// earlierCommit returns the oldest version that clusters can be upgraded from: the commit in which agents began to send frames.
func earlierCommit(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("git", "-C", cluster.Suite.Root, "log", "--reverse", "--diff-filter=A", "--format=%H %P", "--", "host/link/frame.go").Output()
	first, _, _ := strings.Cut(string(out), "\n")
	commit, parents, _ := strings.Cut(first, " ")
	if err != nil || parents == "" {
		t.Fatalf("this test builds an earlier commit, which is missing from this checkout's history: use a full clone, or run `git fetch --unshallow` (%v)", err)
	}
	return commit
}

// buildEarlier builds the daemons of earlierCommit, and returns their folder.
func buildEarlier(t *testing.T) string {
	t.Helper()
	dir, commit := t.TempDir(), earlierCommit(t)
	if out, err := exec.Command("git", "-C", cluster.Suite.Root, "archive", "-o", filepath.Join(dir, "source.tar"), commit).CombinedOutput(); err != nil {
		t.Fatalf("check out commit %s: %v\n%s", commit, err, out)
	}
	build := exec.Command("sh", "-ec", `tar xf source.tar
		CGO_ENABLED=0 nice go build -trimpath -buildvcs=false -ldflags '-s -w' -o bin/ ./host/cmd/mezzo ./host/cmd/mezzod \
			./host/cmd/mezzo-fetch ./plugins/allocator-drf ./plugins/isolator-cgroups $(find ./host/cmd ./plugins -name mezzo-init -o -name isolator-linux)`)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build commit %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "bin")
}

// A cluster of an earlier version is upgraded, first the master and then the agent. Tasks of each stage survive the later ones.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	earlier := buildEarlier(t)
	c := cluster.New(t, cluster.Site{NoAuthorizer: true, Plugins: earlier})
	a := c.Agents[0]
	c.Master.Bin, a.Bin = earlier, earlier
	c.Start()
	f, g, before := cluster.Subscribe(t, c), newGate(t), agentIDs(c)
	f.Run(cluster.Shell("old", g.wait()+"exit 3"))

	c.Master.End(syscall.SIGTERM)
	c.Master.Bin, c.Site.Plugins = "", cluster.Suite.Bin
	c.Site.Master = fmt.Sprintf("raft_listen = %q\nraft_key_file = %q", cluster.FreeAddress(t), cluster.RaftKey(t, c.Dir))
	cluster.Write(t, c.Dir, "master.hcl", c.MasterConfig())
	c.Master.Start()
	c.Wait()
	f.Resubscribe()
	f.Run(cluster.Sleeper("mixed"))
	stay := cluster.ProcessesOf(t, f.Await("mixed", mesos.TaskState_TASK_RUNNING))
	if r := c.Mezzo("master", "list"); !strings.Contains(r.Stdout, "1 of 1 healthy") {
		t.Errorf("the old registry: %s", r)
	}
	f.LaunchGroup(cluster.DefaultExecutor("mixed-pod"), cluster.Shell("grouped", "true"))
	f.End("grouped", "STARTING RUNNING FINISHED")

	f.StepAside()
	a.End(syscall.SIGTERM)
	a.Bin = ""
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	c.Restart(a)
	f.StepBack()
	allSame(t, stay)
	g.open(t)
	if s := f.Await("old", mesos.TaskState_TASK_FAILED); s.GetMessage() != "Command exited with status 3" {
		t.Errorf("the task of the old cluster: %v", s)
	}
	f.Kill("mixed", -1)
	f.Await("mixed", mesos.TaskState_TASK_KILLED)
	f.Launch(cluster.Shell("new", "true"))
	f.End("new", "STARTING RUNNING FINISHED")
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("new-group", "true"))
	f.End("new-group", "STARTING RUNNING FINISHED")
	if after := agentIDs(c); !slices.Equal(before, after) {
		t.Errorf("the agents were %v, now %v", before, after)
	}
}
