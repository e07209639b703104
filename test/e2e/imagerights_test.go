//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestRootInAnImagePings(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	c := cluster.Start(t, cluster.Site{})
	if r := c.Mezzo("run", "--image", image, "--", "busybox", "ping", "-c", "1", "127.0.0.1"); r.Status != 0 {
		t.Error(r)
	}
	dropped := cluster.Shell("dropped", "busybox ping -c 1 127.0.0.1", asDocker(image, false), parameters("cap-drop=NET_RAW"))
	f := cluster.Subscribe(t, c)
	if s := ending(f, dropped); !strings.Contains(f.SandboxFile(c.Agents[0], "dropped", "stderr"), "permission denied") {
		t.Errorf("without NET_RAW: %v", s)
	}
}

// An unconfined task can create user, PID and network namespaces, which Chromium and Bazel need for their sandboxes.
func TestUnconfinedTaskMakesItsOwnSandbox(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	c := startTeams(t, map[string]string{
		"web":   `{"roles": ["web"], "users": ["nobody"]}`,
		"build": `{"roles": ["build"], "users": ["nobody"], "seccomp_profiles": ["unconfined"]}`,
	})
	for _, task := range []string{"-- unshare -Urpfn --mount-proc id -u", "--image " + image + " -- busybox unshare -Urpfn id -u"} {
		if r := c.MezzoAs(teamLogin("build"), strings.Fields("run --seccomp unconfined "+task)...); r.Stdout != "0\n" {
			t.Errorf("unconfined: %s", r)
		}
		if r := c.MezzoAs(teamLogin("build"), strings.Fields("run "+task)...); !strings.Contains(r.Stderr, "not permitted") {
			t.Errorf("by default: %s", r)
		}
		if r := c.MezzoAs(teamLogin("web"), strings.Fields("run --seccomp unconfined "+task)...); !strings.Contains(r.Stderr, "may not use the seccomp profile") {
			t.Errorf("another team: %s", r)
		}
	}
}

// runc and crun also run a task as the image's user. They don't set up user namespaces, so they can't run a task that needs one.
func TestRuntimesUseTheImagesUser(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}, User: "app"},
		file{name: "etc/passwd", content: "root:x:0:0::/root:\napp:x:1:2::/home/app:\n", mode: 0o644},
		file{name: "etc/group", content: "extra:x:50:app,root\n", mode: 0o644}))
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	const show = "touch own && echo $(id -u) $(id -G) $HOME"
	for _, runtime := range []string{"runc", "crun"} {
		got := f.Output(c.Agents[0], runtime, show, asDocker(image, false), byRuntime(runtime)) +
			f.Output(c.Agents[0], runtime+"-root", show, asDocker(image, false), byRuntime(runtime), cluster.User("root"))
		if want := "1 2 50 /home/app\n0 0 50 /root\n"; got != want {
			t.Errorf("%s: got %q, want %q", runtime, got, want)
		}
	}
	c = cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil), Master: "root_submissions = false", NoAuthorizer: true})
	f = cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("nobody") }))
	s := ending(f, cluster.Shell("confined", "true", asDocker(image, false), byRuntime("runc")))
	if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "only in a user namespace") {
		t.Errorf("without the right to be root: %v", s)
	}
}

// An executor in a user namespace reaches the agent's socket.
func TestExecutorInUserNamespace(t *testing.T) {
	t.Parallel()
	program, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, "executor"))
	if err != nil {
		t.Fatal(err)
	}
	image := push(t, serveRegistry(t, nil)+"/executor:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}, file{name: "executor", content: string(program), mode: 0o755}))
	c := cluster.Start(t, cluster.Site{Master: "root_submissions = false", NoAuthorizer: true})
	f := cluster.Subscribe(t, c, cluster.With(func(f *mesos.FrameworkInfo) { f.User = new("nobody") }))
	e := cluster.CustomExecutor("own", `test -S "$MESOS_DOMAIN_SOCKET" && MESOS_AGENT_ENDPOINT=127.0.0.1:1 exec /executor`)
	e.Container = cluster.Shell("", "", asDocker(image, false)).GetContainer()
	f.LaunchIn(e, cluster.Shell("task", "id -u; "+printMapping))
	f.End("task", "RUNNING FINISHED")
	cluster.Eventually(t, "the output of the executor's task", func() error { // the executor still runs, so its output may be on its way
		if out := f.SandboxFile(c.Agents[0], "own", "stdout"); !strings.Contains(out, "0\n0 1879048192 65536\n") {
			return errNotYet(out)
		}
		return nil
	})
}
