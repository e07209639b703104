//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// background is a command that runs while the test continues.
type background struct {
	*exec.Cmd
	stdout, stderr output
}

// output is what a command has printed so far.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// awaitMore waits until the command has printed something new.
func (o *output) awaitMore(t *testing.T) {
	t.Helper()
	before := len(o.String())
	cluster.Eventually(t, "there is more output", func() error {
		if len(o.String()) == before {
			return errNotYet("nothing new")
		}
		return nil
	})
}

func inBackground(t *testing.T, c *cluster.Cluster, args ...string) *background {
	t.Helper()
	b := &background{Cmd: exec.Command(filepath.Join(cluster.Suite.Bin, "mezzo"), append([]string{"--master", c.Address}, args...)...)}
	b.Env, b.Stdout, b.Stderr = cluster.Environment(), &b.stdout, &b.stderr
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return b
}

// The agent and the master are killed and restarted while a task writes. Whoever follows the output gets every byte
// once.
func TestOutputSurvivesRestarts(t *testing.T) {
	t.Parallel()
	const lines = 1500
	c := cluster.Start(t, cluster.Site{})
	run := inBackground(t, c, "run", "--name", "talker", "--", fmt.Sprintf("i=0; while [ $i -lt %d ]; do i=$((i+1)); echo line $i; sleep 0.01; done; exit 7", lines))
	cluster.Eventually(t, "the task runs", func() error {
		if r := c.Mezzo("logs", "talker"); r.Status != 0 || r.Stdout == "" {
			return errNotYet(r.String())
		}
		return nil
	})
	logs := inBackground(t, c, "logs", "-f", "talker")
	run.stdout.awaitMore(t)
	if err := run.Process.Signal(syscall.SIGPIPE); err != nil { // as after a write to a broken connection
		t.Fatal(err)
	}
	logs.stdout.awaitMore(t)
	c.Agents[0].Kill()
	c.Restart(c.Agents[0])
	logs.stdout.awaitMore(t)
	c.Master.Kill()
	c.Master.Start()
	var want strings.Builder
	for i := range lines {
		fmt.Fprintf(&want, "line %d\n", i+1)
	}
	for _, b := range []*background{run, logs} {
		_ = b.Wait()
		if b.stdout.String() != want.String() {
			t.Errorf("%v printed %d bytes, want %d: %s", b.Args, len(b.stdout.String()), want.Len(), &b.stderr)
		}
	}
	if status := run.ProcessState.ExitCode(); status != 7 || logs.ProcessState.ExitCode() != 0 {
		t.Errorf("exit status %d and %s: %s", status, logs.ProcessState, &run.stderr)
	}
}

// `mezzo run` fails at once if no agent can run the task. With --wait, it waits for one.
func TestRunWithoutSuitableAgent(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `attributes = { rack = "r7" }`})
	mustSay(t, c.Mezzo("run", "--cpus", "400", "--", "true"), 125, "no agent has 400 CPUs for role *; the largest,", "has 4", "--wait")
	mustSay(t, c.Mezzo("run", "--constraint", "rack=r8", "--", "true"), 125, "no agent has rack=r8")
	if r := c.Mezzo("run", "--constraint", "rack=r7", "--label", "team=web", "--", "echo there"); r.Stdout != "there\n" {
		t.Errorf("run in a rack: %s", r)
	}
	mustPrint(t, c.Mezzo("inspect", "echo"), `Label: +team=web\n`)
	empty := cluster.New(t, cluster.Site{})
	t.Cleanup(empty.Stop)
	empty.Master.Start()
	cluster.Eventually(t, "the master is up", func() error { return empty.Get("/state", nil) })
	mustSay(t, empty.Mezzo("run", "--", "true"), 125, "no agent is registered", "--wait")
	waiting := inBackground(t, empty, "run", "--wait", "--", "echo at last")
	cluster.Eventually(t, "the command waits", func() error {
		if !strings.Contains(waiting.stderr.String(), "no agent is registered; waiting") {
			return errNotYet(waiting.stderr.String())
		}
		return nil
	})
	empty.Agents[0].Start()
	if _ = waiting.Wait(); waiting.stdout.String() != "at last\n" {
		t.Errorf("%s%s", &waiting.stdout, &waiting.stderr)
	}
}
