//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// shop starts a cluster with the names that the examples in the help use.
func shop(t *testing.T) (*cluster.Cluster, *cluster.Framework) {
	t.Helper()
	c := cluster.Start(t, cluster.Site{Agent: `hostname = "node1"`})
	f := cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.Name = new("shop") }))
	f.Run(cluster.Shell("web", "mkdir data; echo fine >data/report.txt; echo up; exec sleep 1000"),
		cluster.Shell("web-1", "seq 30000; exec sleep 1000"), cluster.Shell("web-2", `printf 'a\033[2Jb\nlast'; exec sleep 1000`))
	for task, text := range map[string]string{"web": "up", "web-1": "30000", "web-2": "last"} {
		cluster.Eventually(t, "the task has written", func() error {
			if !strings.Contains(f.SandboxFile(c.Agents[0], task, "stdout"), text) {
				return errNotYet(text)
			}
			return nil
		})
	}
	return c, f
}

// following starts a command that runs until the test ends.
func following(t *testing.T, c *cluster.Cluster, args ...string) *background {
	t.Helper()
	b := inBackground(t, c, args...)
	t.Cleanup(func() { _, _ = b.Process.Kill(), b.Wait() })
	return b
}

func mustPrint(t *testing.T, r cluster.Result, pattern string) {
	t.Helper()
	if r.Status != 0 || !regexp.MustCompile("(?s)"+pattern).MatchString(r.Stdout) {
		t.Errorf("want %q: %.2000s", pattern, r)
	}
}

func TestLookAround(t *testing.T) {
	t.Parallel()
	c, f := shop(t)
	mustPrint(t, c.Mezzo("status"), `^Healthy: +yes.*1 active.*3 running.*cpus +0.3 +4 `)
	mustPrint(t, c.Mezzo("status", "--leader"), "^"+c.Address+"\n$")
	mustPrint(t, c.Mezzo("inspect", "web"), `\(shop\).*\(node1\).*cpus:0.1; mem:32.*STARTING.*RUNNING`)
	mustPrint(t, c.Mezzo("inspect", "shop"), `^Framework:.*active.*web-2`)
	mustPrint(t, c.Mezzo("inspect", "node1"), `^Agent:.*ports:\[31000-32000\].*web-2`)
	mustSay(t, c.Mezzo("inspect", "web-"), 1, "matches 2 tasks")
	mustPrint(t, c.Mezzo("tail", "-n", "1", "web-*", "web-1"), `^name of web-1 \| 30000\nname of web-2 \| last\n$`)
	mustPrint(t, c.Mezzo("tail", "-n", "20000", "web-1"), `^name of web-1 \| 10001\n`)
	pasteExamples(t, c)
	f.Run(cluster.Shell("zealous", "while :; do :; done", func(task *mesos.TaskInfo) { task.Name = new("web-$(id)") }))
	mustPrint(t, c.Mezzo("__complete", "kill", "web", "web-"), `^web-1\nweb-2\n:4`)
	mustPrint(t, c.Mezzo("__complete", "agents", "gone", "n"), `^node1\n:4`)
	mustPrint(t, c.Mezzo("__complete", "logs", "--framework", "s"), `^shop\n:4`)
	cluster.Eventually(t, "the busy task comes first", func() error {
		r := c.Mezzo("top", "-o", "json")
		if list := decode[[]struct{ ID string }](t, r.Stdout); len(list) != 4 || list[0].ID != "zealous" {
			return errors.New(r.String())
		}
		return nil
	})
	f.Kill("zealous", 0)
	onTerminal(t, c)
}

// pasteExamples runs the examples of the commands that only read. Those that don't end get Ctrl-C after their first line.
func pasteExamples(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, name := range []string{"status", "top", "events", "inspect", "tail", "ps", "logs", "agents", "frameworks"} {
		_, examples, _ := strings.Cut(c.Mezzo(name, "--help").Stdout, "Examples:\n")
		examples, _, _ = strings.Cut(examples, "\n\n")
		for line := range strings.Lines(examples) {
			if strings.Contains(line, " shop/ ") {
				continue // a group of jobs needs the job scheduler
			}
			b := &background{Cmd: exec.CommandContext(t.Context(), "sh", "-c", "exec "+line)}
			b.Env = append(cluster.Environment(), "MEZZO_MASTER="+c.Address, "PATH="+cluster.Suite.Bin+":"+os.Getenv("PATH"))
			b.Stdout, b.Stderr = &b.stdout, &b.stderr
			if b.Start() == nil && regexp.MustCompile(` (-f|--watch|events)\s`).MatchString(line) {
				b.stdout.await(t, "\n")
				_ = b.Process.Signal(os.Interrupt)
			}
			if err := b.Wait(); err != nil || b.stderr.String() != "" {
				t.Errorf("%s: %v: %s", line, err, &b.stderr)
			}
		}
	}
}

func onTerminal(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, tt := range []struct{ args, env, want string }{
		{"ps", "", "\x1b[32mRUNNING\x1b[0m"},
		{"ps", "1", " RUNNING "},
		{"top", "", "\x1b[H"},
		{"tail web-2", "1", "web-2 | a\\x1b[2Jb"},
		{"wait --agents 2", "", "mezzo wait: working for"},
	} {
		cmd := c.Cmd(t, strings.Fields(tt.args)...)
		cmd.Env = append(cmd.Env, "TERM=xterm", "NO_COLOR="+tt.env)
		cluster.InTerminal(t, cmd).Expect(tt.want)
	}
}

// Commands that follow the cluster continue when the master has restarted.
func TestFollowAlong(t *testing.T) {
	t.Parallel()
	c, f := shop(t)
	events, ps, tail := following(t, c, "events"), following(t, c, "ps", "--watch"), following(t, c, "tail", "-f", "-n", "2", "web-*")
	events.stdout.await(t, "SUBSCRIBED", "tasks: 3")
	ps.stdout.await(t, "web-2")
	tail.stdout.await(t, "web-1 | 30000")
	c.Master.Kill()
	events.stderr.await(t, "reconnecting")
	c.Master.Start()
	c.Wait()
	events.stdout.await(t, "SUBSCRIBED", "SUBSCRIBED")
	mustPrint(t, c.Mezzo("status"), `^Healthy: +yes.*Frameworks: 1 disconnected`)
	f.Resubscribe()
	early := following(t, c, "tail", "-f", "--file", "log", "rot*")
	early.stderr.await(t, "waiting for one")
	f.Run(cluster.Shell("rotates", "echo first >log; until [ -e go ]; do sleep 0.1; done; echo second >>log; mv log log.1; echo 3 >log; exec sleep 1000"))
	log := following(t, c, "logs", "-f", "--file", "log", "rotates")
	log.stdout.await(t, "first")
	early.stdout.await(t, "first")
	mustPrint(t, c.Mezzo("exec", "rotates", "--", "sh", "-c", "touch go"), "")
	log.stdout.await(t, "first\nsecond\n3\n")
	const lines = 1_000_000
	f.Run(cluster.Shell("web-3", fmt.Sprint("seq ", lines, "; exec sleep 1000"), func(task *mesos.TaskInfo) { task.Name = new("<b>\x1b") }))
	events.stdout.await(t, `RUNNING      task web-3 (<b>\x1b) on node1`)
	ps.stdout.await(t, "web-3")
	tail.stdout.await(t, fmt.Sprint("| ", lines))
	mustPrint(t, c.Mezzo("teardown", "shop"), `\(shop\) was removed`)
	if err := tail.Wait(); err != nil || strings.Count(tail.stdout.String(), "\n") != lines+4 {
		t.Errorf("tail printed %d lines: %v: %s", strings.Count(tail.stdout.String(), "\n"), err, &tail.stderr)
	}
}
