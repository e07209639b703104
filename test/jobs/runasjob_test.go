//go:build linux

package jobs

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startRun starts `mezzo run` as alice in a new process group, and waits for the first line of output.
func (s governedSite) startRun(command string) (*exec.Cmd, io.ReadCloser, *bufio.Reader) {
	child := exec.CommandContext(s.T.Context(), filepath.Join(cluster.Suite.Bin, "mezzo"), "run", "--master", s.Address,
		"--principal", "alice", "--secret-file", cluster.Write(s.T, s.T.TempDir(), "login", "alice-secret"), "--", command)
	child.Env, child.SysProcAttr = cluster.Environment(), &syscall.SysProcAttr{Setpgid: true}
	pipe, err := child.StdoutPipe()
	must(s.T, err)
	must(s.T, child.Start())
	out := bufio.NewReader(pipe)
	_, err = out.ReadString('\n')
	must(s.T, err)
	return child, pipe, out
}

func (s governedSite) awaitNoJobs() {
	cluster.Eventually(s.T, "no job is left", func() error {
		if r := s.as("alice", "job", "status", "-o", "json"); strings.TrimSpace(r.Stdout) != "[]" {
			return fmt.Errorf("got %s", r)
		}
		return nil
	})
}

func TestMembersRunCommandsAsJobs(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	r := s.as("alice", "run", "-q", "--env", "WORD=two words", "--", `echo "$WORD"; echo trouble >&2; exit 3`)
	if says(t, r, 3); r.Stdout != "two words\n" || r.Stderr != "trouble\n" {
		t.Errorf("got %s", r)
	}
	says(t, s.as("alice", "run", "--name", "My_Test", "--", "printf", "%s-%s", "a b", "$c"), 0, "a b-$c", "task my-test-", "runs on")
	says(t, s.as("alice", "run", "--", "kill -9 $$"), 137)
	says(t, s.as("alice", "run", "--timeout", "1s", "--grace", "1s", "--", "sleep 1000"), 125, "longer than the timeout")
	says(t, s.as("alice", "run", "--health-cmd=false", "--health-interval=100ms", "--health-grace=0s", "--", "sleep 1000"), 125, "ealth check")
	says(t, s.as("alice", "run", "--port", "0", "--", `[ "$PORT" -gt 0 ] && sleep 1`), 0, "/tcp is at")
	says(t, s.as("alice", "run", "--cpus", "1000", "--", "true"), 125, "no agent has", "--wait")
	says(t, s.as("alice", "run", "--user", "root", "--", "true"), 125, "root")
	for _, flag := range []string{"--secret=A=/dev/null", "--image-volume=a=b", "--tty", "--interactive"} {
		name, _, _ := strings.Cut(flag, "=")
		says(t, s.as("alice", "run", flag, "--", "true"), 2, "can't have "+name)
	}
	says(t, s.as("alice", "run", "--role", "shop", "--", "true"), 125, "without --role")
	says(t, s.as("vera", "run", "--", "true"), 125, "don't let vera")
	says(t, s.as("old", "run", "--", "true"), 125, "can't run the task as a job", "register_framework")

	// For an administrator, `mezzo run` creates a job only if the flags require one.
	dir := filepath.Dir(cluster.Write(t, t.TempDir(), "word", "uploaded"))
	says(t, s.as("operator", "run", "--user", "nobody", "--", `echo "job=$MEZZO_JOB."`), 0, "job=.")
	says(t, s.as("operator", "run", "--team", "shop", "--upload", dir, "--", `echo "$(cat word) in $MEZZO_JOB"`), 0, "uploaded in echo-")
	s.awaitNoJobs()
}

func TestRunAsAJobEndsWithItsCommand(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	const command = `trap "echo goodbye; exit 0" TERM; echo hello; while :; do sleep 0.1; done`
	first, _, out := s.startRun(command)
	second, _, _ := s.startRun(command)
	third, pipe, _ := s.startRun("while echo more; do sleep 0.1; done")
	s.jobs.Kill()
	s.jobs.Start()

	must(t, syscall.Kill(-first.Process.Pid, syscall.SIGINT)) // as a terminal does
	if rest, _ := io.ReadAll(out); string(rest) != "goodbye\n" {
		t.Errorf("after Ctrl-C, the command printed %q", rest)
	}
	must(t, second.Process.Signal(syscall.SIGHUP))
	must(t, pipe.Close())
	for n, child := range []*exec.Cmd{first, second, third} {
		if _ = child.Wait(); child.ProcessState.ExitCode() != 130 {
			t.Errorf("command %d ended with %s", n, child.ProcessState)
		}
	}
	s.awaitNoJobs()
}
