//go:build linux

package jobs

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// command returns a command of alice.
func (s governedSite) command(args ...string) *exec.Cmd {
	program, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, "mezzo"))
	must(s.T, err)
	alone := filepath.Join(s.T.TempDir(), "mezzo") // a member has no other program of Mezzo
	syscall.ForkLock.RLock()                       // a child that inherits the open file would make it busy
	err = os.WriteFile(alone, program, 0o700)
	syscall.ForkLock.RUnlock()
	must(s.T, err)
	child := exec.CommandContext(s.T.Context(), alone, args...)
	child.Env = append(cluster.Environment(), "PATH=/nowhere", "MEZZO_MASTER="+s.Address, "TERM=vt100",
		"MEZZO_PRINCIPAL=alice", "MEZZO_SECRET_FILE="+cluster.Write(s.T, s.T.TempDir(), "login", "alice-secret"))
	return child
}

// startRun starts `mezzo run` as alice in a new process group, and waits for the first line of output.
func (s governedSite) startRun(command string) (*exec.Cmd, io.ReadCloser, *bufio.Reader) {
	child := s.command("run", "--", command)
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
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
	says(t, s.as("alice", "run", "--team", "shop", "--role", "shop", "--", "true"), 2, "can't have --role")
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
		if _ = child.Wait(); child.ProcessState.ExitCode() != []int{130, 130, 141}[n] {
			t.Errorf("command %d ended with %s", n, child.ProcessState)
		}
	}
	s.awaitNoJobs()
}

func TestMembersGetInputAndTerminals(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	for _, size := range []int{0, 3 << 20} {
		var out bytes.Buffer
		in := make([]byte, size)
		_, _ = rand.Read(in)
		cat := s.command("run", "-i", "--", "printf early; cat; exit 3")
		cat.Stdin, cat.Stdout = bytes.NewReader(in), &out
		if err := cat.Run(); cat.ProcessState.ExitCode() != 3 || out.String() != "early"+string(in) {
			t.Errorf("%d bytes came back as %d: %v", size, out.Len(), err)
		}
	}
	says(t, s.as("alice", "run", "-t", "--", "tty"), 0, "/dev/pts/")

	term := cluster.InTerminal(t, s.command("run", "-it", "--", "stty size; echo $TERM; PS1='ready> ' exec sh"))
	term.Expect("30 100\r\nvt100\r\nready> ")
	term.Resize(40, 120)
	term.Type(`until [ "$(stty size)" = "40 120" ]; do sleep 0.1; done; sh -c 'echo re""sized; exec sleep 1000'` + "\n")
	term.Expect("resized")
	term.Type("\x03")
	term.Expect("ready> ")
	term.Type("exit 7\n")
	term.Exits(7)
	s.awaitNoJobs()

	term = cluster.InTerminal(t, s.command("run", "-it", "--name", "shell", "--", "echo started; read code; exit $code"))
	term.Expect("started")
	term.Type("\x10\x11")
	term.Expect("detached; to return, run `mezzo attach shell-")
	term.Exits(0)
	var left []api.Status
	must(t, s.userOf("alice").client.Get(t.Context(), "/v1/jobs", &left))
	if len(left) != 1 || time.Until(left[0].LeaseEnd) < 6*24*time.Hour {
		t.Fatalf("after the detach keys, the jobs are %+v", left)
	}
	says(t, s.as("bob", "attach", left[0].Name), 1, "not found")
	term = cluster.InTerminal(t, s.command("attach", left[0].Name))
	term.Expect("attaching")
	term.Type("5\n")
	term.Exits(5)
}

func TestMembersSecretsStayInTheirRun(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	file := cluster.Write(t, t.TempDir(), "secret", "hunter2\n")
	says(t, s.as("alice", "run", "--secret", "A="+file, "--secret", "B=/dev/null", "--", `echo "$A,${B-unset}."`), 0, "hunter2,.")
	for _, text := range []string{"\ufeffpw\r\n", "\xff\xfep\x00w\x00\r\x00\n\x00"} { // as Windows saves it
		says(t, s.as("alice", "run", "--secret", "A="+cluster.Write(t, t.TempDir(), "secret", text), "--", `echo "<$A>"`), 0, "<pw>")
	}
	s.awaitNoJobs()

	term := cluster.InTerminal(t, s.command("run", "--secret", "A="+file, "--", "echo started; sleep 1000"))
	term.Expect("started")
	var jobs []api.Status
	must(t, s.userOf("alice").client.Get(t.Context(), "/v1/jobs", &jobs))
	name := jobs[0].Name
	for _, request := range []string{"GET /v1/history/" + name, "GET /v1/jobs/" + name, "GET /v1/secrets"} {
		if body := s.expect("alice", request, "", http.StatusOK, ""); strings.Contains(body, "hunter2") || strings.Contains(body, "aHVudGVyMg") {
			t.Errorf("%s shows the secret: %s", request, body)
		}
	}
	other := `{"jobs": [{"name": "other", "task": {"command": "env", "secret": [{"name": "` + name + `:A", "env": "A"}]}}]}`
	s.expect("alice", "POST /v1/jobs", other, http.StatusBadRequest, "it needs the secret")
	term.Type("\x03")
	term.Exits(130)
	s.awaitNoJobs()
}

func TestChangedSecretSaysThatNothingRan(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	file := cluster.Write(t, t.TempDir(), "job.hcl", `job "report" {
		type = "batch"
		task {
			command = "true"
			secret "db" { env = "DB" }
		}
	}`)
	set := func(value string) string {
		child := s.command("job", "secret", "set", "db")
		child.Stdin = strings.NewReader(value)
		out, err := child.Output()
		must(t, err)
		return string(out)
	}
	set("old")
	says(t, s.as("alice", "job", "run", file), 0, "report: run 1 succeeded")
	const want = "report: not run again for the changed secret (run 1 succeeded); to run it: mezzo job restart report"
	if out := set("new"); !strings.Contains(out, want) {
		t.Errorf("setting the secret printed %q", out)
	}
	says(t, s.as("alice", "job", "run", file), 0, want)
	says(t, s.as("alice", "job", "restart", "report"), 0, "report: run 2 succeeded")
}

func TestPoliciesSeeImageVolumes(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	says(t, s.apply(`team "shop" {
		members = ["alice"]
		images  = ["registry.invalid/allowed"]
	}`, "--yes"), 0, "Applied")
	const volume = `{"jobs": [{"name": "a", "type": "batch", "one_off": %t,
		"task": {"command": "true", "volume": [{"path": "in", "image": %q, "read_only": true}]}}]}`
	s.addRules(`deny contains "not this image" if "registry.invalid/banned" in input.object.task.images`)
	s.await("alice", "POST /v1/jobs", fmt.Sprintf(volume, true, "registry.invalid/banned"), http.StatusForbidden)
	says(t, s.as("alice", "run", "--image-volume", "in=registry.invalid/other", "--", "true"), 125, "may not use the image")
	s.expect("alice", "POST /v1/jobs", fmt.Sprintf(volume, false, "registry.invalid/allowed"), http.StatusBadRequest, "needs one_off")
	s.expect("alice", "POST /v1/jobs", fmt.Sprintf(volume, true, "images.mezzo/ml/model"), http.StatusBadRequest, "from a registry")
}

func TestExecChoosesAnInstance(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	file := cluster.Write(t, t.TempDir(), "job.hcl", `job "web" {
		count = 2
		task { command = "sleep 1000" }
		update { healthy_for = "0s" }
	}`)
	says(t, s.as("alice", "job", "run", file), 0)
	for _, index := range []string{"0", "1"} {
		says(t, s.as("alice", "exec", "--index", index, "web", "--", "sh", "-c", "echo index $MEZZO_INDEX"), 0, "index "+index)
	}
	says(t, s.as("alice", "exec", "--index", "2", "web", "--", "true"), 125, "index 2")
	says(t, s.as("bob", "exec", "--team", "shop", "--index", "0", "web", "--", "true"), 125)
}
