//go:build linux

package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func shellImage(t *testing.T) string {
	t.Helper()
	return push(t, serveRegistry(t, nil)+"/shell:1", busybox(t, v1.Config{Env: []string{"PATH=/bin", "FROM=image"}},
		file{name: "bin/tar", content: "busybox", mode: -1}, file{name: "bin/stty", content: "busybox", mode: -1}))
}

// useShell checks that a remote shell with the prompt "ready>" behaves like a local one.
func useShell(term *cluster.Console) {
	term.Expect("ready>")
	term.Type("echo $TERM $FROM $(stty size)\r")
	term.Expect("vt100 image 30 100\r\n")
	term.Resize(300, 300)
	term.Type("sh -c 'while :; do stty size; sleep 0.1; done'\r")
	term.Expect("300 300")
	term.Resize(40, 120)
	term.Expect("40 120")
	term.Type("\x03")
	term.Expect("ready>")
}

// mustEcho pipes random bytes through a remote cat.
func mustEcho(t *testing.T, c *cluster.Cluster, size int, args ...string) {
	t.Helper()
	data := make([]byte, size)
	_, _ = rand.Read(data)
	var complaint strings.Builder
	cmd := c.Cmd(t, args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(data), &complaint
	if out, err := cmd.Output(); err != nil || !bytes.Equal(out, data) {
		t.Errorf("%s: got %d of %d bytes back: %v %s", args, len(out), size, err, &complaint)
	}
}

func TestExec(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Shell("web", "sleep 100000", inImage(shellImage(t))), cluster.Shell("plain", "sleep 100000", cluster.User("nobody")))
	t.Run("streams and exit codes", func(t *testing.T) {
		r := c.Mezzo("exec", "-e", "A=b", "plain", "--", "sh", "-c", `cat; echo $A $(id -un) *out; echo wrong >&2; exit 3`)
		if r != (cluster.Result{Stdout: "b nobody stdout\n", Stderr: "wrong\n", Status: 3}) {
			t.Error(r)
		}
		mustSay(t, c.Mezzo("exec", "--user", "daemon", "plain", "--", "sh", "-c", "id -un >&2; kill -9 $$"), 137, "daemon")
		mustSay(t, c.Mezzo("exec", "web", "--", "sh", "-c", "exec >&- 2>&-; sleep 0.2; exit 4"), 4)
		mustSay(t, c.Mezzo("exec", "web", "--", "sh", "-c", "cat /proc/[0-9]*/cmdline >&2 || true"), 0, "100000") // the task's processes
		mustSay(t, c.Mezzo("exec", "web", "--", "missing"), 1, "missing")
		mustSay(t, c.Mezzo("exec", "nothing", "--", "true"), 125, "not found")
		mustSay(t, c.Mezzo("exec", "--detach-keys", "nonsense", "web", "--", "true"), 2, "--detach-keys")
		mustEcho(t, c, 20<<20, "exec", "-i", "web", "--", "cat") // more than any other request can have
	})
	t.Run("endless input", func(t *testing.T) {
		for range 5 {
			cmd := c.Cmd(t, "exec", "-i", "plain", "--", "head", "-c", "100000")
			cmd.Stdin = rand.Reader
			if out, err := cmd.CombinedOutput(); err != nil || len(out) != 100000 {
				t.Errorf("%v after %d bytes: %q", err, len(out), out[max(0, len(out)-200):])
			}
		}
	})
	t.Run("terminal", func(t *testing.T) {
		term := cluster.InTerminal(t, c.Cmd(t, "exec", "-it", "-e", "PS1=ready>", "web", "--", "sh"))
		useShell(term)
		term.Type("exit 7\r")
		term.Exits(7)
		if mode, err := unix.IoctlGetTermios(int(term.File.Fd()), unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
			t.Errorf("the terminal is still raw: %v", err)
		}
	})
	t.Run("signals", func(t *testing.T) {
		term := cluster.InTerminal(t, c.Cmd(t, "exec", "web", "--", "sh", "-c", "trap 'echo caught' INT; echo ready; while :; do sleep 0.1; done"))
		term.Expect("ready")
		term.Type("\x03")
		term.Expect("caught")
		term.Type("\x03")
		term.Exits(130)
	})
	t.Run("detach", func(t *testing.T) { detachesFromExec(t, c) })
	t.Run("cp", func(t *testing.T) { copiesFiles(t, c) })
	t.Run("the task ends", func(t *testing.T) {
		term := cluster.InTerminal(t, c.Cmd(t, "exec", "-it", "web", "--", "sh", "-c", "echo ready; sleep 1000"))
		term.Expect("ready")
		f.Kill("web", 0)
		term.Exits(137)
		f.Await("web", mesos.TaskState_TASK_KILLED)
		mustSay(t, c.Mezzo("exec", "web", "--", "true"), 125, "isn't running")
	})
}

func detachesFromExec(t *testing.T, c *cluster.Cluster) {
	term := cluster.InTerminal(t, c.Cmd(t, "exec", "-it", "web", "--", "sh", "-c", "echo ready; sleep 1000"))
	term.Expect("ready")
	term.Type("\x10\x11")
	term.Expect("kills the command")
	term.Exits(130)
}

func copiesFiles(t *testing.T, c *cluster.Cluster) {
	from, content := filepath.Join(t.TempDir(), "site"), strings.Repeat(rand.Text(), 10000)
	if err := errors.Join(os.MkdirAll(from+"/a b", 0o755), os.WriteFile(from+"/a b/run", []byte(content), 0o700), os.Symlink("a b/run", from+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, task := range []string{"web", "plain"} {
		to := t.TempDir()
		mustSay(t, c.Mezzo("cp", from, task+":"), 0)
		mustSay(t, c.Mezzo("cp", from+"/link", task+":site/-renamed"), 0)
		mustSay(t, c.Mezzo("cp", task+":site", to), 0)
		mustSay(t, c.Mezzo("cp", task+":site/-renamed", to+"/one"), 0)
		mustSay(t, c.Mezzo("cp", from+"/a b/.", task+":site"), 0)
		mustSay(t, c.Mezzo("cp", task+":site/.", to), 0)
		mustSay(t, c.Mezzo("cp", task+":stdout", to+"/no/"), 1, "there is no folder")
		for _, name := range []string{"site/a b/run", "run", "site/link", "site/-renamed", "one"} {
			got, _ := os.ReadFile(filepath.Join(to, name))
			if info, err := os.Stat(filepath.Join(to, name)); err != nil || string(got) != content || info.Mode() != 0o700 {
				t.Errorf("%s came back from %s with %d bytes: %v %v", name, task, len(got), info, err)
			}
		}
		mustSay(t, c.Mezzo("cp", task+":missing", to), 1, "No such file")
		mustSay(t, c.Mezzo("cp", from, task+":missing/folder/"), 1, "No such file")
	}
	mustSay(t, c.Mezzo("exec", "plain", "--", "sh", "-c", "mkdir trap && ln -s /etc/passwd trap/site.conf"), 0)
	mustSay(t, c.Mezzo("cp", "plain:trap", t.TempDir()), 0, `link "trap/site.conf" not copied`)
	mustSay(t, c.Mezzo("cp", "plain:/etc/shadow", t.TempDir()), 1, "Permission denied")
	mustSay(t, c.Mezzo("cp", "web:\x1b[2J", t.TempDir()), 1, `\x1b[2J`) // the task's tar repeats the name
	mustSay(t, c.Mezzo("cp", "a", "b"), 2, "TASK:PATH")
}

func TestRunAndAttach(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	mustEcho(t, c, 1<<20, "run", "-i", "--", "cat")
	if r := c.Mezzo("run", "-t", "--", "test -t 1 && echo quick; exit 3"); r.Status != 3 || r.Stdout != "quick\r\n" {
		t.Error(r)
	}
	term := cluster.InTerminal(t, c.Cmd(t, "run", "-it", "--name", "shell", "-e", "PS1=ready>", "--image", shellImage(t), "--", "sh"))
	useShell(term)
	mustSay(t, c.Mezzo("attach", "shell"), 125, "Another client is attached", "--no-stdin")

	c.Agents[0].Kill()
	term.Expect("connection lost")
	cluster.Eventually(t, "the status is a failure", func() error {
		if r := c.Mezzo("status"); r.Status != 1 || !strings.Contains(r.Stdout, "Problem:") {
			return errNotYet(r.String())
		}
		return nil
	})
	c.Restart(c.Agents[0])
	term.Expect("connected again")
	term.Type("n=6; echo $((n*n))\n")
	term.Expect("36")
	term.Type("n=7\r\x10\x11")
	term.Expect("mezzo attach")
	term.Exits(0)

	term = cluster.InTerminal(t, c.Cmd(t, "attach", "--detach-keys", "ctrl-a,d", "shell"))
	term.Type("while :; do echo $((n*n)) $(stty size); sleep 0.1; done &\n")
	term.Expect("49 30 100")
	watcher := cluster.InTerminal(t, c.Cmd(t, "attach", "--no-stdin", "shell"))
	watcher.Expect("49")
	term.Type("\x01d")
	term.Exits(0)
	term = cluster.InTerminal(t, c.Cmd(t, "attach", "shell"))
	term.Expect("ctrl-p,ctrl-q detaches")
	term.Type("exit 5\n")
	term.Exits(5)
	watcher.Exits(5)
}

func TestPodRun(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	r := c.Mezzo("pod", "run", filepath.Join(cluster.Suite.Root, "examples", "pod.hcl"))
	if r.Status != 0 || !strings.Contains(r.Stdout, "reader | hello from the writer\n") || !strings.Contains(r.Stdout, "writer | written\n") {
		t.Error(r)
	}
	pod := func(text string) string { return cluster.Write(t, t.TempDir(), "pod.hcl", text) }
	const server = `task "server" { args = ["sh", "-c", "echo up; sleep 1000"] }` + "\n"
	mustSay(t, c.Mezzo("pod", "run", pod(server+`task "bad" { command = "printf oops >&2; exit 3" }`)), 3, "bad    | oops\n",
		"task bad ended as TASK_FAILED", "was killed: server")
	mustSay(t, c.Mezzo("pod", "run", pod(server+server)), 2, "a name of its own")
	mustSay(t, c.Mezzo("pod", "run", pod(`task "a" { comand = "true" }`)), 2, "pod.hcl:1", `Did you mean "command"`)
	mustSay(t, c.Mezzo("pod", "run", pod("")), 2, "there is no task")

	term := cluster.InTerminal(t, c.Cmd(t, "pod", "run", pod(server)))
	term.Expect("server | up")
	mustSay(t, c.Mezzo("exec", "server", "--", "sh", "-c", "cat stdout >&2"), 0, "up")
	// The pod's own container has the machine's files, whatever images its tasks have.
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}
	_, rest, _ := strings.Cut(api.Must(allContainers, 200, ""), `"parent":{"value":"`)
	root, _, _ := strings.Cut(rest, `"`)
	t.Log(api.Must(sessionCall(root+".x", "true"), 400, "Failed to launch"))
	term.Type("\x03")
	term.Exits(130)
}
