//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func awaitPrinted(t *testing.T, f *cluster.Framework, a *cluster.Agent, task, text string) {
	t.Helper()
	cluster.Eventually(t, task+" prints "+text, func() error {
		if out := f.SandboxFile(a, task, "stdout"); !strings.Contains(out, text) {
			return fmt.Errorf("it has printed %q", out)
		}
		return nil
	})
}

func withStopSignal(image, signal string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		asDocker(image, false)(t)
		t.Container.Docker.Parameters = []*mesos.Parameter{{Key: new("stop-signal"), Value: &signal}}
	}
}

// A task gets its own stop signal, or its image's if it sets none. This still works after the agent restarts.
func TestStopSignal(t *testing.T) {
	t.Parallel()
	host, c := serveRegistry(t, nil), cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	image := func(tag, signal string) string {
		return push(t, host+"/app:"+tag, busybox(t, v1.Config{StopSignal: signal}))
	}
	const report = `for n in 3 10 12 15 37; do trap "echo got $n; exit" $n; done; echo ready; while :; do sleep 0.1; done`
	tasks := map[string]struct {
		change cluster.Change
		signal int
	}{
		"name":      {inImage(image("name", "usr1")), 10},
		"number":    {inImage(image("number", "12")), 12},
		"real-time": {inImage(image("real-time", "SIGRTMIN+3")), 37},
		"invalid":   {inImage(image("invalid", "SIGNONE")), 15},
		"parameter": {withStopSignal(host+"/app:name", "SIGUSR2"), 12},
	}
	for id, task := range tasks {
		f.Run(cluster.Shell(id, report, task.change))
		awaitPrinted(t, f, a, id, "ready")
	}
	f.Launch(cluster.Shell("refused", report, withStopSignal(host+"/app:name", "65")))
	if s := f.AwaitStatus("refused", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }); !strings.Contains(s.GetMessage(), "stop-signal=65 is invalid") {
		t.Errorf("a task with an invalid parameter ends with %v", s)
	}
	a.Kill()
	c.Restart(a)
	for id, task := range tasks {
		f.Kill(id, time.Hour)
		f.Await(id, mesos.TaskState_TASK_KILLED)
		if out := f.SandboxFile(a, id, "stdout"); out != fmt.Sprintf("ready\ngot %d\n", task.signal) {
			t.Errorf("%s prints %q", id, out)
		}
	}
	if log := f.SandboxFile(a, "invalid", "stderr"); !strings.Contains(log, `STOPSIGNAL "SIGNONE" is invalid`) {
		t.Errorf("stderr has %q", log)
	}
}

// In every runtime and in a user namespace, a task can reopen its stdout, and a program started by a shell gets its grace period.
func TestOutputAndGraceInImages(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app", busybox(t, v1.Config{Env: []string{"PATH=/bin"}},
		file{name: "etc/passwd", content: "root:x:0:0::/:/bin/sh\nweb:x:101:101::/:/bin/sh\n", mode: 0o644},
		file{name: "etc/group", content: "web:x:101:\n", mode: 0o644},
		file{name: "server", content: `trap 'sleep 0.3; echo flushed; exit' TERM; echo ready; while :; do sleep 0.1; done`, mode: 0o644}))
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for id, task := range map[string]struct {
		change cluster.Change
		path   string
	}{
		"own": {byRuntime(""), "/proc/1/fd/1"}, "mapped": {userNamespace("true"), "/proc/1/fd/1"},
		"runc": {byRuntime("runc"), "/proc/self/fd/1"}, "crun": {byRuntime("crun"), "/proc/self/fd/1"},
	} {
		line := fmt.Sprintf("echo 1; busybox su web -c 'echo 2 >/dev/stdout; echo 3 >%s'; sh /server; true", task.path)
		f.Run(cluster.Shell(id, line, inImage(image), task.change))
		awaitPrinted(t, f, a, id, "ready")
		f.Kill(id, time.Hour)
		f.Await(id, mesos.TaskState_TASK_KILLED)
		if out := f.SandboxFile(a, id, "stdout"); out != "1\n2\n3\nready\nflushed\n" {
			t.Errorf("%s prints %q, and %q", id, out, f.SandboxFile(a, id, "stderr"))
		}
	}
}

// A task without its own health check can ask for its image's HEALTHCHECK. This still works after the agent restarts.
func TestImageHealthCheck(t *testing.T) {
	t.Parallel()
	host, c := serveRegistry(t, nil), cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	image := func(tag string, h v1.HealthConfig) cluster.Change {
		return inImage(push(t, host+"/app:"+tag, busybox(t, v1.Config{Env: []string{"PATH=/bin"}, Healthcheck: &h})))
	}
	slow := image("slow", v1.HealthConfig{Test: []string{"CMD", "test", "-e", "/up"}, Interval: time.Hour})
	quick := image("quick", v1.HealthConfig{Test: []string{"CMD-SHELL", "echo noise; test ! -e /down"}, Interval: time.Second, StartPeriod: time.Hour, Retries: 2})
	asking := func(t *mesos.TaskInfo) {
		t.Labels = &mesos.Labels{Labels: append(t.GetLabels().GetLabels(), &mesos.Label{Key: new("image_health_check"), Value: new("true")})}
	}
	const line = "sleep 1.5; touch /up; exec sleep 1000"
	f.Run(cluster.Shell("slow", line, slow, asking), cluster.Shell("quick", line, quick, asking), cluster.Shell("not-asking", line, quick),
		cluster.Shell("none", line, image("none", v1.HealthConfig{Test: []string{"NONE"}}), asking),
		cluster.Shell("runc", line, quick, byRuntime("runc"), asking),
		cluster.Shell("own", line, quick, asking, cluster.Health(&mesos.HealthCheck{
			Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: new("true")},
		})))
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Shell("in-group", line, slow, asking))
	for _, id := range []string{"slow", "quick", "in-group", "runc"} {
		f.AwaitHealth(id, true)
	}
	a.Kill()
	c.Restart(a)
	cluster.Eventually(t, "exec works again", func() error {
		if r := c.Mezzo("exec", "quick", "--", "touch", "/down"); r.Status != 0 {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	if s := f.Await("quick", mesos.TaskState_TASK_KILLED); s.Healthy == nil || s.GetHealthy() || !strings.Contains(s.GetMessage(), "health check") {
		t.Errorf("the unhealthy task ends with %v", s)
	}
	for id, checked := range map[string]bool{"slow": true, "quick": true, "in-group": true, "not-asking": false, "none": false, "runc": true, "own": false} {
		for _, s := range f.History(id) {
			labeled := slices.ContainsFunc(s.GetLabels().GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == "image_health_check" })
			if s.GetState() != mesos.TaskState_TASK_STARTING && labeled != checked {
				t.Errorf("%s has the status %v", id, s)
			}
		}
	}
	for _, id := range []string{"quick", "runc"} {
		if log := f.SandboxFile(a, id, "stderr") + f.SandboxFile(a, id, "stdout"); strings.Contains(log, "noise") {
			t.Errorf("the check's output is in the log of %s: %q", id, log)
		}
	}
}
