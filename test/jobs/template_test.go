//go:build linux

package jobs

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// templateSite has two agents and a team named "web". It uses the shipped policy, plus a rule that denies exec sessions
// in the job named "denied".
type templateSite struct {
	*user

	cluster   *cluster.Cluster
	scheduler *cluster.Jobs
}

func newTemplateSite(t *testing.T, runtimes ...string) templateSite {
	dir := t.TempDir()
	credentials := cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "other"}, {"principal": "web", "secret": "secret"}]}`)
	c := newCluster(t, cluster.Site{
		Agents: 2, AgentAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "other"},
		Isolators: func(c *cluster.Cluster) string {
			return c.Plugin("volume", "local", "") + otherRuntimes(t, c, runtimes)
		},
		Master: fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, credentials),
	})
	cluster.Write(t, c.Site.Policies, "site.rego", `package mezzo.authz
		deny contains "no sessions here" if {
			input.action == "launch_nested_container_session"
			startswith(input.object.executor.id, "denied.")
		}`)
	c.Start()
	login := leader.Login{Principal: "web", SecretFile: cluster.Write(t, dir, "web", "secret")}
	s := c.NewJobs(fmt.Sprintf("team \"web\" {\nrole = \"eng/web\"\nprincipal = \"web\"\nsecret_file = %q\nmembers = [\"web\"]\n}", login.SecretFile))
	s.Start()
	s.AwaitLog("msg=subscribed")
	return templateSite{newUser(t, login, s), c, s}
}

// otherRuntimes returns a block for isolator-oci with some runtimes, or nothing if there are none.
func otherRuntimes(t *testing.T, c *cluster.Cluster, names []string) string {
	if len(names) == 0 {
		return ""
	}
	must(t, os.Chmod(filepath.Dir(t.TempDir()), 0o711)) // a task without an image must be able to reach its sandbox
	config := ""
	for _, name := range names {
		path, err := exec.LookPath(name)
		must(t, err)
		config += fmt.Sprintf("runtime %q { path = %q }\n", name, path)
	}
	return c.Plugin("isolator", "oci", "config {\n"+config+"}")
}

// backend deploys the "web" job on the first agent.
func (s templateSite) backend(count int, text string) {
	s.t.Helper()
	says(s.t, s.run("web", fmt.Sprintf(`count = %d;  constraint "rack" { is = "r0" };  `, count)+page("echo "+text, "")+quick), 0)
}

// frontend submits a job for the second agent. The job's template configures busybox's httpd, which reads the file at startup and
// on SIGHUP. Not every build of httpd can act as a proxy, so this one reports web's address in its page's Content-Type instead.
func (s templateSite) frontend(name, task, path, onChange string) {
	s.t.Helper()
	const template = `%{ for e in [endpoints("web")[0]] }.html:${e.address}:${e.ports.http}%{ endfor }` + "\n"
	content := strings.NewReplacer("${", "$${", "%{", "%%{").Replace(template)
	says(s.t, s.run(name, fmt.Sprintf(`constraint "rack" { is = "r1" };  update {;  healthy_for = "0s";  drain = "0s";  }
		task {;  %s;  files = { "index.html" = "page" };  file %q {;  content = %q;  template = true;  on_change = %q;  };  }`, task, path, content, onChange), "--detach"), 0)
}

// forwards waits until every instance of a frontend job points to a page with the wanted text. It returns the instances' IDs.
func (s templateSite) forwards(name string, count int, want string) (ids []string) {
	s.t.Helper()
	s.await(name, name+" answers "+want, func(status api.Status) bool {
		ids = nil
		for _, i := range status.Instances {
			if i.Serving() && follow(s.t, i) == want {
				ids = append(ids, i.ID)
			}
		}
		return len(ids) == count && len(status.Instances) == count
	})
	return ids
}

// follow asks a frontend instance for its backend's address, and returns the page that the backend serves.
func follow(t *testing.T, i *job.Instance) string {
	address, text := i.Address+":"+strconv.Itoa(i.Ports[0].Number), []byte(nil)
	for range 2 {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/index.html", nil)
		if err != nil {
			return err.Error()
		}
		response, err := (&http.Client{Timeout: cluster.Timeout}).Do(request)
		if err != nil {
			return err.Error()
		}
		text, _ = io.ReadAll(response.Body)
		response.Body.Close()
		address = response.Header.Get("Content-Type")
	}
	return strings.TrimSpace(string(text))
}

func (s templateSite) notes(name, want string) {
	s.t.Helper()
	s.await(name, name+" says "+want, func(status api.Status) bool {
		return strings.Contains(fmt.Sprint(status.Waiting, status.Templates), want)
	})
}

func (s templateSite) exec(id string, command ...string) cluster.Result {
	return s.cluster.MezzoAs(cluster.Login{Principal: "web", Secret: "secret"}, append([]string{"exec", id, "--"}, command...)...)
}

// unsignaled starts a job with a template file that lists the "web" job's ports, and that changes without any signal to
// the task. It returns a function that waits until the file has the wanted content in the job's original instance.
func (s templateSite) unsignaled() func(want any) {
	const ports = `content = "%%{ for e in endpoints(\"web\") }$${e.port}%%{ endfor }";  template = true;  on_change = "none"`
	says(s.t, s.run("none", `task {;  command = "exec sleep 10000";  file "ports" {;  `+ports+`;  };  };  `+quick), 0)
	none := s.serving("none", 1).Instances[0].ID
	return func(want any) {
		s.t.Helper()
		cluster.Eventually(s.t, "the file changes without a signal", func() error {
			if r := s.exec(none, "cat", "ports"); r.Status != 0 || r.Stdout != fmt.Sprint(want) {
				return fmt.Errorf("want %v, got %s", want, r)
			}
			return nil
		})
	}
}

func TestTemplates(t *testing.T) {
	t.Parallel()
	s := newTemplateSite(t)
	// The shell remains httpd's parent, and SIGHUP would kill the shell.
	const proxy = `command = "busybox httpd -f -p $PORT -h . -c proxy.conf; echo ended";  port "http" {}`
	s.frontend("shell", proxy, "proxy.conf", "signal")
	s.notes("shell", "it waits until its template works: proxy.conf:1,")
	s.notes("shell", `"web", but there is no such job`)
	lists := s.unsignaled()
	lists("")
	s.backend(1, "one")
	image := pushImage(t, v1.Config{Entrypoint: []string{"/bin/sh", "-c", "exec busybox httpd -f -p $PORT -h $MESOS_SANDBOX"}})
	s.frontend("image", fmt.Sprintf(`image = %q;  port "http" {}`, image), "/etc/httpd.conf", "signal")
	// Because of its EXIT trap, bash catches SIGHUP. But the signal would still end bash, once the trap has run.
	s.frontend("trap", `command = "exec bash -c 'trap true EXIT; busybox httpd -f -p $PORT -h . -c proxy.conf; echo ended'";  port "http" {}`, "proxy.conf", "signal")
	s.frontend("restart", proxy, "proxy.conf", "restart")
	s.frontend("denied", proxy, "proxy.conf", "signal")
	s.frontend("deaf", `command = "exec sleep 10000"`, "proxy.conf", "signal")
	first := map[string][]string{"deaf": {s.serving("deaf", 1).Instances[0].ID}}
	for _, name := range []string{"shell", "image", "trap", "restart", "denied"} {
		first[name] = s.forwards(name, 1, "one")
	}
	reloaded := func(want string) {
		t.Helper()
		for _, name := range []string{"shell", "image", "trap"} {
			if ids := s.forwards(name, 1, want); !slices.Equal(ids, first[name]) {
				t.Fatalf("%s was replaced by %s", first[name], ids)
			}
		}
	}

	s.backend(1, "two")
	reloaded("two")
	s.forwards("restart", 1, "two")
	s.forwards("denied", 1, "two")
	s.notes("denied", "so they are replaced: not allowed")
	s.notes("deaf", "so they are replaced: no process handles SIGHUP")
	s.await("deaf", "it's replaced", func(status api.Status) bool { return status.Serving == 1 && status.Instances[0].ID != first["deaf"][0] })
	lists(s.serving("web", 1).Instances[0].Ports[0].Number)
	if history := says(t, s.mezzo("job", "history", "restart"), 0); strings.Contains(history, "version 2") {
		t.Errorf("a change has made a version:\n%s", history)
	}
	says(t, s.mezzo("job", "stop", "restart", "--detach"), 0)

	// The agent is down while the backend changes, and the scheduler is killed before the agent comes back.
	s.cluster.Agents[1].Kill()
	s.backend(1, "three")
	s.notes("shell", "1 of the instances don't have the latest files yet")
	s.scheduler.Kill()
	s.cluster.Agents[1].Start()
	s.scheduler.Start()
	reloaded("three")
	keepsLastGoodFile(s, first["shell"][0])
	lists("")
}

// Tasks in runc and crun get new files and the reload signal without being replaced, even after the agent restarts.
func TestTemplatesInOtherRuntimes(t *testing.T) {
	t.Parallel()
	s := newTemplateSite(t, "runc", "crun")
	s.backend(1, "one")
	const proxy = `command = "busybox httpd -f -p $PORT -h . -c proxy.conf; echo ended";  port "http" {}`
	s.frontend("runc", proxy+`;  labels = { runtime = "runc" }`, "proxy.conf", "signal")
	image := pushImage(t, v1.Config{Entrypoint: []string{"/bin/sh", "-c", "exec busybox httpd -f -p $PORT -h $MESOS_SANDBOX"}})
	s.frontend("crun", fmt.Sprintf(`image = %q;  user = "nobody";  port "http" {};  labels = { runtime = "crun" }`, image), "/etc/httpd.conf", "signal")
	s.frontend("deaf", `command = "exec sleep 10000";  labels = { runtime = "runc" }`, "proxy.conf", "signal")
	s.serving("deaf", 1)
	first := map[string][]string{}
	for _, name := range []string{"runc", "crun"} {
		first[name] = s.forwards(name, 1, "one")
		says(t, s.exec(first[name][0], "busybox", "ls", "/.mezzo-first"), 0) // only isolator-oci mounts that
		says(t, s.exec(first[name][0], jobproto.ReplaceFiles, "", "/etc/passwd", "x"), 1, "isn't one of the task's files")
	}
	reloaded := func(text string) {
		s.backend(1, text)
		for name, want := range first {
			if ids := s.forwards(name, 1, text); !slices.Equal(ids, want) {
				t.Fatalf("%s was replaced by %s", want, ids)
			}
		}
	}
	reloaded("two")
	s.notes("deaf", "so they are replaced: no process handles SIGHUP")
	s.cluster.Agents[1].Kill()
	s.cluster.Agents[1].Start()
	reloaded("three")
}

// keepsLastGoodFile removes the endpoints, so that the template fails. A new instance must still get the last good
// file, even after the scheduler restarts.
func keepsLastGoodFile(s templateSite, id string) {
	t := s.t
	last := says(t, s.exec(id, "cat", "proxy.conf"), 0, ".html:")
	says(t, s.mezzo("job", "scale", "web", "0"), 0)
	s.notes("shell", "keeps its last good content")
	s.scheduler.Kill()
	s.scheduler.Start()
	s.notes("shell", "keeps its last good content")
	cluster.Eventually(t, "the scheduler leads", func() error {
		return s.client.Post(t.Context(), "/v1/jobs", job.Submission{Kill: []string{id}}, new(job.Receipt))
	})
	next := s.await("shell", "a new instance runs", func(status api.Status) bool { return status.Serving == 1 && len(status.Instances) == 1 })
	says(t, s.exec(next.Instances[0].ID, "cat", "proxy.conf"), 0, last)
	says(t, s.mezzo("job", "status", "shell"), 0, "Templates: proxy.conf keeps its last good content, because its template fails: proxy.conf:1,")

	broken := job.Spec{Name: "broken", Task: job.Task{Command: "true", FileBlocks: []job.File{{Path: "f", Content: "\n${", Template: true}}}}
	if err := s.client.Post(t.Context(), "/v1/plan", job.Submission{Jobs: []job.Spec{broken}}, new(any)); !strings.Contains(fmt.Sprint(err), "template f:2,") {
		t.Errorf("the API takes a broken template: %v", err)
	}
}

// A task that keeps reading a file while the file is being replaced never sees partial content.
func TestReplacedFilesAreWhole(t *testing.T) {
	t.Parallel()
	s := newTemplateSite(t)
	const (
		state  = `stat -c '%u %g %a' /etc/f; echo x 2>/dev/null >>/etc/f || echo read-only; busybox wc -l </proc/self/mountinfo`
		reader = `while read -r line </etc/f; do case $line in first|begin*end) ;; *) break; esac; done; echo torn >torn; sleep 10000`
	)
	says(t, s.run("reader", fmt.Sprintf(`update { healthy_for = "0s" }
		task {;  image = %q;  command = %q;  file "/etc/f" {;  content = "first\n";  mode = "0640";  };  }`, pushImage(t, v1.Config{User: "app"}), reader)), 0)
	id := s.serving("reader", 1).Instances[0].ID
	before := says(t, s.exec(id, "sh", "-c", state), 0, "4321 4321 640", "read-only")
	for n := range 20 {
		says(t, s.exec(id, jobproto.ReplaceFiles, "", "/etc/f", fmt.Sprintf("begin %s end\n", strings.Repeat(strconv.Itoa(n), 100))), 0, jobproto.Replaced)
	}
	says(t, s.exec(id, "cat", "/etc/f"), 0, "begin 1919")
	says(t, s.exec(id, "cat", "torn"), 1, "No such file")
	if after := says(t, s.exec(id, "sh", "-c", state), 0); after != before && mountsBeneath(t) {
		t.Errorf("the owner, the mode and the number of mounts were %q, and are %q", before, after)
	}
	for _, path := range []string{"/etc/passwd", "/etc", "/missing", "/dev/null", "stdout"} {
		says(t, s.exec(id, jobproto.ReplaceFiles, "", path, "x"), 1, "isn't one of the task's files")
	}
	says(t, s.exec(id, jobproto.ReplaceFiles, "", "/etc/f"), 1, "the arguments must be")
	says(t, s.exec(id, jobproto.ReplaceFiles, "SIGNAL", "/etc/f", "first\n"), 1, "there is no signal")
}

// mountsBeneath reports whether the kernel is Linux 6.5 or later. On older kernels, each replaced file leaves a mount behind.
func mountsBeneath(t *testing.T) bool {
	var system unix.Utsname
	var major, minor int
	must(t, unix.Uname(&system))
	_, err := fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	must(t, err)
	return major > 6 || major == 6 && minor >= 5
}
