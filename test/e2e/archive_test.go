//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// packed runs a script in a folder that is served over HTTP, and returns the folder's URL.
func packed(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	scriptIn(t, dir, script)
	return share(t, dir)
}

func scriptIn(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; "+script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func TestVirtualenvRuns(t *testing.T) {
	t.Parallel()
	web := packed(t, "/usr/bin/python3 -m venv --without-pip venv; mkfifo venv/pipe; tar -czf venv.tar.gz venv")
	c := cluster.Start(t, cluster.Site{})
	scriptIn(t, c.Dir, "chmod 755 . ..") // Python looks for its environment by the absolute path
	r := c.Mezzo("run", "--user", "nobody", "--uri", web+"/venv.tar.gz", "--",
		`test -p venv/pipe && venv/bin/python3 -c 'import os, sys; print(os.path.relpath(sys.prefix))'`)
	if r.Status != 0 || r.Stdout != "venv\n" {
		t.Error(r)
	}
}

// The archive holds the same data twice, 20 MiB apart, so xz needs a large dictionary. Unpacking needs more memory than the task has.
func TestLargeDictionaryInSmallTask(t *testing.T) {
	t.Parallel()
	web := packed(t, "seq 50000 >a; truncate -s 20M b; cp a c; tar -c a b c | xz --lzma2=preset=0,dict=64MiB >app.tar.xz")
	args := []string{"run", "--mem", "32", "--uri", web + "/app.tar.xz", "--", "cmp", "a", "c"}
	mustSay(t, cluster.Start(t, cluster.Site{}).Mezzo(args...), 0)
	mustSay(t, cluster.Start(t, cluster.Site{Agent: "fetcher_spare_memory = 0"}).Mezzo(args...), 125, "raise the mem of the task or its executor to 84")
}

// The agent works in the sandbox as root after the archives are unpacked, so it must not follow their links.
func TestAgentFollowsNoLinksOfArchives(t *testing.T) {
	t.Parallel()
	outside, source := t.TempDir(), t.TempDir()
	victim := cluster.Write(t, outside, "victim", "kept")
	web := packed(t, fmt.Sprintf("ln -s %s stdout; ln -s %s out; mkfifo stderr; for f in stdout out stderr; do tar -cf $f.tar $f; done", victim, outside))
	c := cluster.Start(t, cluster.Site{})
	for more, status := range map[string]int{
		"stdout.tar": 125, "stderr.tar": 125,
		"out.tar --volume " + source + ":out/new": 0, // the link is resolved as if the sandbox were the root
	} {
		mustSay(t, c.Mezzo(strings.Fields("run --user nobody --uri "+web+"/"+more+" -- echo evil")...), status)
	}
	if got := scriptIn(t, outside, "find . -mindepth 1 -printf '%f %u %s;'"); got != "victim root 4;" {
		t.Errorf("outside of the sandbox: %s", got)
	}
}

func TestLatestRunOnDisk(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `gc_delay = "1ms"`})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Shell("web", "ln -sfn /etc ../latest; rm -f ../latest; echo hello; exec sleep 1000", cluster.User("nobody")))
	executor := filepath.Join(c.Agents[0].WorkDir(), "slaves", f.Latest("web").GetAgentId().GetValue(), "frameworks", f.ID.GetValue(), "executors", "web")
	cluster.Eventually(t, "the output is in runs/latest", func() error {
		if out, err := os.ReadFile(filepath.Join(executor, "runs/latest/stdout")); string(out) != "hello\n" {
			return fmt.Errorf("got %q and the error %w", out, err)
		}
		return nil
	})
	f.Kill("web", 0)
	f.Await("web", mesos.TaskState_TASK_KILLED)
	cluster.Eventually(t, "the executor's folder is removed", func() error {
		if cluster.Exists(executor) {
			return os.ErrExist
		}
		return nil
	})
}
