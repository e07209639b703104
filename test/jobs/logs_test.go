//go:build linux

package jobs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// logSite starts a cluster with a job scheduler. It also returns a user whose commands can reach both the master and the scheduler.
func logSite(t *testing.T, site cluster.Site) (*cluster.Cluster, *user) {
	site.NoAuthorizer = true
	c := newCluster(t, site)
	c.Start()
	u := newUser(t, leader.Login{}, c.StartJobs())
	u.flags = append(u.flags, "--master="+c.Address)
	return c, u
}

func (u *user) prints(want string, args ...string) {
	u.t.Helper()
	if got := says(u.t, u.mezzo(args...), 0); got != want {
		u.t.Errorf("mezzo %s printed %q, want %q", strings.Join(args, " "), got, want)
	}
}

func TestLogsOutliveTheMastersAndTheAgentsMemory(t *testing.T) {
	t.Parallel()
	c, u := logSite(t, cluster.Site{})
	says(t, u.run("lab/sum", `type = "batch";  count = 12;  task {
		command = <<-END
			echo out $MEZZO_INDEX; echo err >&2
			mkdir -p res/deep; echo $MEZZO_INDEX >res/deep/n; chmod 750 res/deep/n
			ln -s deep/n res/near; ln -s /etc/passwd res/far
			echo 1 >res/$(printf 'caf\351')
		END
	}`), 0)
	says(t, u.run("lab/steps", `type = "batch";  task "first" {
		lifecycle = "init"
		command = "echo prepared"
	};  task "work" { command = "echo worked" }`), 0)
	says(t, u.run("lab/sum2", `task { command = "echo other; exec sleep 1000" };  update { healthy_for = "0s" }`), 0)
	u.prints("worked\n", "logs", "lab/steps")
	c.Master.Kill()
	c.Agents[0].Kill()
	c.Master.Start()
	c.Agents[0].Start()
	cluster.Eventually(t, "the agent is back", func() error {
		if r := u.mezzo("logs", "lab/sum2"); r.Stdout != "other\n" {
			return fmt.Errorf("%s", r)
		}
		return nil
	})

	says(t, u.mezzo("logs", "lab/sum"), 0, "out ")
	u.prints("out 0\nerr\n", "logs", "lab/sum", "--index=0", "--both")
	u.prints("worked\n", "logs", "-f", "lab/steps")
	u.prints("prepared\n", "logs", "lab/steps", "--task=first")
	u.prints("prepared\n", "logs", u.serving("lab/steps", 0).Ended[0].TaskID("first"))
	says(t, u.mezzo("logs", "lab/"), 0, "steps.0/first | prepared\n", "sum.0         | out 0\n", "| out 11\n", "| other\n")
	says(t, u.mezzo("logs", "lab/steps", "--task=last"), 1, "with --task", "first")
	says(t, u.mezzo("logs", "lab/sum", "--index=12"), 1, "no instance with the index 12")
	says(t, u.mezzo("logs", "lab/sum2", "--previous"), 1, "no previous instance")
	says(t, u.mezzo("logs", "lab/nothing"), 1, `task "lab/nothing": not found`)
	says(t, u.mezzo("logs", "nothing/"), 1, "has no jobs")

	to := t.TempDir()
	says(t, u.mezzo("cp", "--index=7", "lab/sum:res", to), 0, `link "res/far" not copied`)
	says(t, u.mezzo("cp", "--task=first", "lab/steps:/mnt/mesos/sandbox/stdout", to), 0)
	for name, want := range map[string]string{"res/deep/n": "7\n", "res/near": "7\n", "res/far": "", "stdout": "prepared\n"} {
		if got, _ := os.ReadFile(filepath.Join(to, name)); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	if got, err := os.ReadFile(to + "/res/caf\xe9"); string(got) != "1\n" {
		t.Errorf("the file whose name isn't UTF-8 has %q: %v", got, err)
	}
	if info, err := os.Stat(to + "/res/deep/n"); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the copy is %v, %v", info, err)
	}
	says(t, u.mezzo("cp", "lab/sum:missing", to), 1, "has no file missing")
	says(t, u.mezzo("cp", "lab/sum:/etc", to), 1, "outside the sandbox")
	says(t, u.mezzo("cp", to, "lab/sum:"), 1, "has ended")
}

func TestCopyFromATaskWithoutTar(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	says(t, u.run("bare", `task {
		command = "/bin/mkdir res; echo 42 >res/n; echo written; exec /bin/sleep 1000"
		env = { PATH = "/nowhere" }
	};  update { healthy_for = "0s" }`), 0)
	u.inBackground("logs", "-f", "bare").await("written")
	to := t.TempDir()
	says(t, u.mezzo("cp", "bare:res", to), 0, "has no tar")
	if got := sortedLines(t, to+"/res/n"); !slices.Equal(got, []string{"42\n"}) {
		t.Errorf("the copy has %q", got)
	}
}

func TestFailedIndexesNameTheirInstances(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	says(t, u.run("a", `type = "batch";  count = 20;  max_parallel = 16;  restart { retries = 0 }
		task { command = "echo $MEZZO_INDEX; test $MEZZO_INDEX != 3 -a $MEZZO_INDEX != 5" }`), 1, "indexes failed: 3, 5")
	s := u.serving("a", 0)
	failed, others := job.Split(s.Ended, func(i *job.Instance) bool { return i.Phase == job.Failed })
	if len(failed) != 2 || len(others) != 18 {
		t.Fatalf("the job keeps %d failed instances and %d others", len(failed), len(others))
	}
	says(t, u.mezzo("job", "status", "-o", "wide", "a"), 0, failed[0].ID+" ", failed[1].ID+" ")
	u.prints("3\n", "logs", "--index=3", "a")
	u.prints("4\n", "logs", "--index=4", "a")
}

// background is a command that is running.
type background struct {
	t    *testing.T
	file string
	done chan error
}

func (u *user) inBackground(args ...string) *background {
	b := &background{u.t, filepath.Join(u.t.TempDir(), "output"), make(chan error, 1)}
	out, err := os.Create(b.file)
	must(u.t, err)
	defer out.Close()
	cmd := exec.CommandContext(u.t.Context(), filepath.Join(cluster.Suite.Bin, "mezzo"), append(args, u.flags...)...)
	cmd.Stdout, cmd.Env = out, cluster.Environment()
	must(u.t, cmd.Start())
	go func() {
		b.done <- cmd.Wait()
		close(b.done)
	}()
	u.t.Cleanup(func() { <-b.done })
	return b
}

func (b *background) await(text string) {
	b.t.Helper()
	cluster.Eventually(b.t, "the command prints "+text, func() error {
		if data, _ := os.ReadFile(b.file); !bytes.Contains(data, []byte(text)) {
			return fmt.Errorf("it has printed %q", data)
		}
		return nil
	})
}

// end waits for the command's success, and returns its output.
func (b *background) end() string {
	b.t.Helper()
	select {
	case err := <-b.done:
		must(b.t, err)
	case <-time.After(cluster.Timeout):
		b.t.Fatal("the command goes on")
	}
	data, err := os.ReadFile(b.file)
	must(b.t, err)
	return string(data)
}

func TestLogsFollowThroughCrashesAndUpdates(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	dir := t.TempDir()
	service := func(version string) string {
		return fmt.Sprintf(`task { command = "cd %s; echo up %s; until rm crash 2>/dev/null; do sleep 0.1; done; echo bye; exit 1" }
			update { healthy_for = "0s" }`, dir, version)
	}
	says(t, u.run("shop/web", service("one")), 0)
	first := u.serving("shop/web", 1).Instances[0].ID
	followers := []*background{
		u.inBackground("logs", "-f", "shop/web"), u.inBackground("logs", "-f", "shop/"), u.inBackground("tail", "-f", "shop_web*"),
		u.inBackground("logs", "-f", first), u.inBackground("tail", "-f", first),
	}
	for _, f := range followers {
		f.await("up one")
	}
	cluster.Write(t, dir, "crash", "")
	u.await("shop/web", "a successor", func(s api.Status) bool { return s.Serving == 1 && s.Instances[0].ID != first })
	u.prints("up one\nbye\n", "logs", "--previous", "shop/web")
	if got := followers[3].end() + followers[4].end(); got != "up one\nbye\nweb.shop | up one\nweb.shop | bye\n" {
		t.Errorf("the commands that follow one instance have printed %q", got)
	}
	says(t, u.run("shop/web", service("two")), 0)
	for _, f := range followers[:3] {
		f.await("up two")
	}
	says(t, u.mezzo("job", "stop", "shop/web"), 0)
	if got := followers[0].end(); got != "up one\nbye\nup one\nup two\n" {
		t.Errorf("logs -f has printed %q", got)
	}
	for _, f := range followers[1:3] {
		if got := f.end(); strings.Count(got, "| up one\n") != 2 {
			t.Errorf("a command that follows all instances has printed %q", got)
		}
	}
}

func TestOldSandboxesStayPrivate(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply(`team "shop" { members = ["alice"] }
		team "lab" { members = ["bob"] }`, "--yes"), 0)
	file := cluster.Write(t, t.TempDir(), "job.hcl", "job \"sum\" {\ntype = \"batch\"\ntask { command = \"echo private\" }\n}")
	says(t, s.as("alice", "job", "run", file), 0)
	var status api.Status
	must(t, json.Unmarshal([]byte(says(t, s.as("alice", "job", "status", "sum", "-o", "json"), 0)), &status))
	s.Master.Kill()
	s.Agents[0].Kill()
	s.Master.Start()
	s.Agents[0].Start()
	cluster.Eventually(t, "alice reads the log", func() error {
		if r := s.as("alice", "logs", "sum"); r.Stdout != "private\n" {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	says(t, s.as("bob", "logs", "sum"), 1, "not found")
	says(t, s.as("bob", "logs", "--team=shop", "sum"), 1)

	// The agent does its own authorization, so knowing the sandbox's path doesn't give access to it.
	i := status.Ended[0]
	path := fmt.Sprintf("/agents/%s/files/download?path=/frameworks/%s/executors/%s/runs/latest/stdout", i.Agent, status.Framework, i.ID)
	for who, want := range map[string]int{"alice": http.StatusOK, "bob": http.StatusNotFound} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Address+path, nil)
		must(t, err)
		req.SetBasicAuth(who, who+"-secret")
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s gets the status %d, want %d", who, resp.StatusCode, want)
		}
	}
}
