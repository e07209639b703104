//go:build linux

package jobs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// local starts the cluster that the tutorials need.
const local = `
PATH=$PWD/bin:$PATH
mezzo local --data $TMPDIR/data 2>$TMPDIR/log &
cluster=$!
trap 'kill $cluster; wait $cluster; cat $TMPDIR/log' EXIT
until grep -qs 'cluster is ready' $TMPDIR/log; do kill -0 $cluster; sleep 0.1; done
`

// demo stands in for make, because everything is built already.
const demo = `
make() { [[ $* == 'demo KEEP=1' ]] && KEEP=1 scripts/demo >$TMPDIR/demo; }
end() {
	local pid=$(cat $TMPDIR/mezzo-demo.*/mezzo.pid)
	eval "$(sed -n 's/To stop the cluster, run: //p' $TMPDIR/demo)"
	while kill -0 $pid 2>/dev/null; do sleep 0.1; done
}
trap end EXIT
`

// TestTutorials runs their commands as written, and looks for each line of the output that they show.
func TestTutorials(t *testing.T) {
	t.Parallel()
	blocks := regexp.MustCompile("(?s)```(sh|text)\n(.*?)```")
	varying := regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:]+|\.[a-z0-9]{8}-\d+|\b3\d{4}\b| +`)
	for name, page := range map[string]string{"service": "tutorial-job-file.md", "batch": "batch-jobs.md"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", page))
			must(t, err)
			runnable, _, _ := strings.Cut(string(text), "\n## Arrays\n") // the later examples name programs that don't exist
			parts := map[string]string{}
			for _, block := range blocks.FindAllStringSubmatch(runnable, -1) {
				parts[block[1]] += block[2]
			}
			out := runScript(t, local+parts["sh"])
			for line := range strings.Lines(parts["text"]) {
				if line != "...\n" && !strings.Contains(varying.ReplaceAllString(out, ""), varying.ReplaceAllString(strings.TrimSpace(line), "")) {
					t.Errorf("the output lacks %q", line)
				}
			}
		})
	}
}

// TestDemoSurvivesKills kills the process with the master and the agent, and then the scheduler.
func TestDemoSurvivesKills(t *testing.T) {
	t.Parallel()
	out := runScript(t, demo+`
make demo KEEP=1
PATH=$PWD/bin:$PATH
instances() { mezzo job status web -o json | grep -o '"web\.[a-z0-9-]*"' | sort; }
before=$(mezzo job run configs/web.hcl >&2 && instances)
kill -9 $(cat $TMPDIR/mezzo-demo.*/mezzo.pid)
mezzo wait --timeout 2m
kill -9 $(grep -las "[s]cheduler.*$TMPDIR/mezzo-demo" /proc/[0-9]*/cmdline | cut -d/ -f3)
until mezzo job plan configs/web.hcl; do sleep 0.1; done
[[ $before && $(instances) == "$before" ]]
mezzo job run configs/web.hcl --set text=again`)
	if !strings.Contains(out, "version 2 is deployed, 3 of 3 ready") {
		t.Error("the job wasn't updated")
	}
}

// runScript runs a script in a network where the default ports are free, and returns its output.
func runScript(t *testing.T, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", "set -e; ip link set lo up"+script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = cluster.Suite.Root, append(cluster.Environment(), "TMPDIR="+t.TempDir(), "no_proxy=*"), time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Setpgid: true}
	out, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the demo's helpers take a second to end
	}
	t.Logf("%s", out)
	must(t, err)
	return string(out)
}
