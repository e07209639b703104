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

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// releases writes a job file and returns its path. Each argument, NAME=RELEASE, becomes a service that only sleeps, and
// that uses the secret named "password".
func releases(t *testing.T, services ...string) string {
	var text strings.Builder
	for _, s := range services {
		name, release, _ := strings.Cut(s, "=")
		fmt.Fprintf(&text, `job %q {
			task {
				command = "exec sleep 1000"
				env     = { RELEASE = %q }
				secret "password" { env = "PASSWORD" }
			}
			update {
				drain       = "0s"
				healthy_for = "0s"
			}
		}
		`, name, release)
	}
	return cluster.Write(t, t.TempDir(), "jobs.hcl", text.String())
}

func TestDeployerRemovesOnlyItsPreviews(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply("team \"shop\" {\n members = [\"alice\"]\n deployers = { ci = [\"pr-*\"] }\n}", "--yes"), 0)
	project := func(name string) string {
		return cluster.Write(t, t.TempDir(), "compose.yaml", "name: "+name+"\nservices:\n  web: {image: 127.0.0.1:1/web, scale: 0}\n")
	}
	file := project("app")
	says(t, s.as("ci", "job", "run", file, "-p", "pr-early"), 0)
	says(t, s.as("alice", "job", "run", file), 0)
	says(t, s.as("ci", "job", "run", file, "-p", "pr-early"), 0, "version 1 is deployed")
	says(t, s.as("ci", "job", "run", file, "-p", "pr-early", "--preview"), 1, "can't become a preview")
	says(t, s.as("ci", "job", "run", file, "-p", "pr-lasting", "--preview=false"), 0)
	says(t, s.as("ci", "job", "run", project("other"), "-p", "pr-other"), 0)
	for who, name := range map[string]string{"ci": "pr-1", "alice": "pr-2"} { // ci isn't allowed to view the original project
		if r := s.as(who, "job", "run", file, "-p", name); !strings.Contains(r.Stderr, name+" is a preview") {
			t.Errorf("got %s", r)
		}
	}
	says(t, s.as("ci", "job", "run", file, "-p", "pr-2"), 0)
	for _, group := range []string{"pr-early/", "pr-lasting/", "pr-other/", "pr-2/"} {
		says(t, s.as("ci", "job", "stop", "--purge", group), 1, "don't let ci")
	}
	says(t, s.as("alice", "job", "run", file, "-p", "pr-1"), 0)
	says(t, s.as("ci", "job", "stop", "--purge", "--volumes", "pr-1/"), 0, "removed")
}

func TestPreviewLeavesTheOriginalsData(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 1, Isolators: func(c *cluster.Cluster) string {
		networks := fmt.Sprintf("config {\n config_dir = %q\n plugin_dirs = [%[1]q]\n}", t.TempDir())
		return c.Plugin("volume", "local", "") + c.Plugin("isolator", "cni", networks)
	}})
	c.Start()
	s := templateSite{user: newUser(t, leader.Login{}, c.StartJobs()), cluster: c}
	image, dir := pushImage(t, v1.Config{}), t.TempDir()
	file := cluster.Write(t, dir, "compose.yaml", fmt.Sprintf(`name: shop
services:
  db:
    image: %s
    command: [sleep, "1000"]
    stop_signal: SIGKILL
    volumes: [data:/data]
    network_mode: none
    x-mezzo: {update: {healthy_for: 0s, drain: 0s}}
volumes:
  data: {name: live, driver_opts: {size: 16MiB}}
`, image))
	appendTo := func(project, row, want string) {
		t.Helper()
		r := s.exec(s.serving(project+"/db", 1).Instances[0].ID, "sh", "-c", "echo "+row+" >>/data/rows; echo $(cat /data/rows)")
		if says(t, r, 0); strings.TrimSpace(r.Stdout) != want {
			t.Errorf("%s has %q, want %q", project, r.Stdout, want)
		}
	}
	says(t, s.mezzo("job", "run", file), 0)
	appendTo("shop", "a", "a")
	says(t, s.mezzo("job", "run", file, "-p", "pr"), 1, "in place of live", "--preview=false")
	says(t, s.mezzo("job", "run", file, "-p", "pr", "--preview"), 0)
	appendTo("pr", "x", "x")
	says(t, s.mezzo("job", "stop", "--purge", "pr/"), 0, "mezzo job stop --purge --volumes pr/db")
	says(t, s.mezzo("job", "run", file, "-p", "pr"), 0)
	appendTo("pr", "y", "x y")

	says(t, s.mezzo("job", "stop", "--purge", "--volumes", "shop/"), 1, "isn't a preview")
	says(t, s.mezzo("job", "stop", "--purge", "--volumes", "pr/"), 0, "deleting the volumes pr_data-", "removed")
	cluster.Eventually(t, "the agent has only the original's volume", func() error {
		if r := s.cluster.Mezzo("volumes", "local"); strings.Contains(r.Stdout, "pr_data") || !strings.Contains(r.Stdout, "live") {
			return fmt.Errorf("got %s", r)
		}
		return nil
	})
	appendTo("shop", "b", "a b")
}

func TestExecOnce(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	dir := t.TempDir()
	s.Script(t, dir, "echo alice-secret >login; echo hunter2 | mezzo --principal alice --secret-file login job secret set password")
	says(t, s.as("alice", "job", "run", releases(t, "app/web=7")), 0)

	r := s.as("alice", "job", "exec-once", "app/web", "--", "sh", "-c", "echo $RELEASE $PASSWORD; echo trouble >&2; exit 3")
	if says(t, r, 3); r.Stdout != "7 hunter2\n" || r.Stderr != "trouble\n" {
		t.Errorf("got %s", r)
	}
	says(t, s.as("alice", "job", "exec-once", "app/web", "--", "true"), 0)
	piped := s.Script(t, dir, "echo input | mezzo --principal alice --secret-file login job exec-once app/web -- cat 2>&1")
	if !strings.Contains(piped, "gets no input") {
		t.Errorf("got %q, want a warning", piped)
	}
	says(t, s.as("alice", "job", "exec-once", "app/gone", "--", "true"), 125, "not found")
	says(t, s.as("ci", "job", "exec-once", "app/web", "--", "true"), 125, "needs the right to stop jobs")

	child := exec.CommandContext(t.Context(), filepath.Join(cluster.Suite.Bin, "mezzo"), "job", "exec-once", "--master", s.Address,
		"--scheduler", s.jobs.Address, "--principal", "alice", "--secret-file", filepath.Join(dir, "login"),
		"app/web", "--", "sh", "-c", "echo hello; exec sleep 1000")
	child.Env, child.SysProcAttr = cluster.Environment(), &syscall.SysProcAttr{Setpgid: true}
	pipe, err := child.StdoutPipe()
	must(t, err)
	must(t, child.Start())
	out := bufio.NewReader(pipe)
	first, _ := out.ReadString('\n')
	must(t, syscall.Kill(-child.Process.Pid, syscall.SIGINT)) // as a terminal does
	rest, _ := io.ReadAll(out)
	if _ = child.Wait(); first+string(rest) != "hello\n" || child.ProcessState.ExitCode() != 130 {
		t.Errorf("got %q and %s", first+string(rest), child.ProcessState)
	}
	cluster.Eventually(t, "no job is left", func() error {
		if r := s.as("alice", "job", "status"); r.Status != 0 || strings.Contains(r.Stdout, "once") {
			return fmt.Errorf("got %s", r)
		}
		return nil
	})
}
