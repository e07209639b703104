//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// withRuntimes configures isolator-oci with runc, crun, and others.
func withRuntimes(t *testing.T, others map[string]string) func(*cluster.Cluster) string {
	t.Helper()
	config := "config {\n"
	for _, name := range []string{"runc", "crun"} {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatalf("%v: run make deps", err)
		}
		config += fmt.Sprintf("    runtime %q {\n      path = %q\n    }\n", name, path)
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		config += fmt.Sprintf("    runtime %q {\n      %s\n    }\n", name, others[name])
	}
	return func(c *cluster.Cluster) string { return c.Plugin("isolator", "oci", config+"  }") }
}

// byRuntime makes a task choose a runtime. Without a name, it runs in an ordinary container.
func byRuntime(name string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		if name != "" {
			t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("runtime"), Value: &name}}}
		}
	}
}

// Whatever runtime a task chooses, it finds the same things and has the same rights as in an ordinary container.
func TestRuntimesAreAlike(t *testing.T) {
	t.Parallel()
	image := serveRegistry(t, nil) + "/app:1"
	push(t, image, busybox(t, v1.Config{Env: []string{"PATH=/bin", "FROM=image"}, Cmd: []string{"pwd"}, WorkingDir: "/srv/app"}, file{name: "etc/motd", content: "hello\n", mode: 0o644}))
	c := cluster.Start(t, cluster.Site{Resources: "cpus:100;mem:100000;disk:1000", Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	const rights = `grep -E "^(Cap|NoNewPrivs|Seccomp:|Uid|Gid|Groups)" /proc/self/status; `
	tasks := map[string]func(id string, changes ...cluster.Change) *mesos.TaskInfo{
		"image": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Shell(id, rights+`pwd; echo $FROM; ls /dev | grep -v core; cat /proc/kcore; test -c /proc/locks && echo hidden; echo x >/proc/sys/kernel/hostname; ls /sys/firmware; touch /sys/x; grep -E '[0-9]:(cpu|memory|pids):' /proc/self/cgroup; ls /sys/fs/cgroup/memory; echo kept >/mnt/mesos/sandbox/x; exit 3`, append(changes, inImage(image))...)
		},
		"image-nobody": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Shell(id, rights+`id -u; pwd; echo $$ >/dev/null; cat /proc/1/environ; exit 0`, append(changes, inImage(image), cluster.User("nobody"))...)
		},
		"image-command": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Shell(id, "", append(changes, inImage(image), without())...)
		},
		"plain": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Shell(id, rights+`[ "$PWD" = "$MESOS_SANDBOX" ] && echo sandbox; ls ../../../../..; ls /dev/shm /dev/pts; ulimit -n; cat /proc/sys/kernel/hostname; kill -SEGV $$`, changes...)
		},
		"nobody": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Shell(id, rights+`touch mine; stat -c %U mine stdout; unshare -r true; exit 0`, append(changes, cluster.User("nobody"))...)
		},
		"volumes": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			changes = append(changes, withImageAt("data", image, mesos.Volume_RO), withImageAt("/mnt", image, mesos.Volume_RW))
			return cluster.Shell(id, rights+`cat data/etc/motd; touch data/x; echo mine >/mnt/x; cat /mnt/x; ls; exit 0`, changes...)
		},
		"image-volumes": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			changes = append(changes, inImage(image), withImageAt("data", image, mesos.Volume_RO), withImageAt("/new/place", image, mesos.Volume_RW))
			return cluster.Shell(id, `cat /mnt/mesos/sandbox/data/etc/motd; touch /mnt/mesos/sandbox/data/x; echo mine >/new/place/x; cat /new/place/x; exit 0`, changes...)
		},
		"missing": func(id string, changes ...cluster.Change) *mesos.TaskInfo {
			return cluster.Program(id, []string{"/no/such/program"}, changes...)
		},
	}
	f.Run(cluster.Shell("pull", "true", inImage(image))) // it shows that in its output
	f.End("pull", "STARTING RUNNING FINISHED")
	runtimes := []string{"", "runc", "crun"}
	var all []*mesos.TaskInfo
	for name, task := range tasks {
		for _, runtime := range runtimes {
			all = append(all, task(name+"-"+runtime, byRuntime(runtime)))
		}
	}
	if err := f.Accept(f.WholeOffer(100), all...); err != nil {
		t.Fatal(err)
	}
	for name := range tasks {
		want := ""
		for _, runtime := range runtimes {
			id := name + "-" + runtime
			s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			got := fmt.Sprintf("%v: %s\n%s---\n%s", s.GetState(), s.GetMessage(), f.SandboxFile(a, id, "stdout"), strings.ReplaceAll(f.SandboxFile(a, id, "stderr"), "mezzo-init: ", ""))
			got = strings.ReplaceAll(got, id, "ID")
			got = strings.ReplaceAll(got, s.GetContainerStatus().GetContainerId().GetValue(), "ID")
			if runtime == "" {
				want = got
			} else if got != want {
				t.Errorf("%s with %s:\n%s\nin an ordinary container:\n%s", name, runtime, got, want)
			}
		}
	}
}

// Containers of other runtimes outlive the plugin and the agent, next to ordinary ones. Their exit statuses are reported, and their limits hold.
func TestRuntimesKilled(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return withRuntimes(t, nil)(c) + withVolumes(c) }})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	first, second := newGate(t), newGate(t)
	shared := volume("tmpfs", "shared", "data", mesos.Volume_RW)
	var stay []leak.Process
	for _, runtime := range []string{"", "runc", "crun"} {
		f.Run(cluster.Program("stays-"+runtime, []string{"/bin/sleep", "100000"}, byRuntime(runtime), shared), stubborn("stubborn-"+runtime, byRuntime(runtime), grace(500*time.Millisecond)),
			cluster.Shell("first-"+runtime, first.wait()+"exit 5", byRuntime(runtime)), cluster.Shell("second-"+runtime, second.wait()+"echo $$ >>data/seen; exit 6", byRuntime(runtime), shared))
		for _, id := range []string{"first-", "second-", "stubborn-"} {
			f.Await(id+runtime, mesos.TaskState_TASK_RUNNING)
		}
		running := f.Await("stays-"+runtime, mesos.TaskState_TASK_RUNNING)
		stay = append(stay, sleeping(t, running)...)
		if len(cgroupsOf(a, running)) == 0 {
			t.Errorf("the container of %q has no cgroup", runtime)
		}
		readied(t, c, f, "stubborn-"+runtime, "ready")
	}
	p, err := isolatorNamed(a, "oci")
	if err != nil {
		t.Fatal(err)
	}
	p.send(t, syscall.SIGKILL)
	first.open(t)
	for _, runtime := range []string{"", "runc", "crun"} {
		if s := f.End("first-"+runtime, "STARTING RUNNING FAILED"); s.GetMessage() != "Command exited with status 5" {
			t.Errorf("%q: it ended while the plugin was down: %q", runtime, s.GetMessage())
		}
	}
	a.Kill()
	second.open(t)
	c.Restart(a)
	allSame(t, stay)
	for _, runtime := range []string{"", "runc", "crun"} {
		if s := f.End("second-"+runtime, "STARTING RUNNING FAILED"); s.GetMessage() != "Command exited with status 6" {
			t.Errorf("%q: it ended while the agent was down: %q", runtime, s.GetMessage())
		}
		f.Run(cluster.Shell("greedy-"+runtime, `x=$(head -c 200000000 /dev/zero | tr '\0' x); echo ${#x}`, byRuntime(runtime)))
		if s := f.End("greedy-"+runtime, "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY {
			t.Errorf("%q: out of memory: %s, %s", runtime, s.GetReason(), s.GetMessage())
		}
		for id, message := range map[string]string{"stays-": "Command terminated with signal Terminated", "stubborn-": "Command terminated with signal Killed"} {
			f.Kill(id+runtime, -1)
			if s := f.End(id+runtime, "STARTING RUNNING KILLED"); s.GetMessage() != message {
				t.Errorf("%s%s: %q", id, runtime, s.GetMessage())
			}
		}
	}
	gone(t, pidsOf(stay))
	awaitVolumes(t, a)
	awaitNoRuntimeState(t, a)
}

// awaitNoRuntimeState waits until the plugin and the runtimes have forgotten all containers.
func awaitNoRuntimeState(t *testing.T, a *cluster.Agent) {
	t.Helper()
	cluster.Eventually(t, "nothing is left of the containers", func() error {
		data := filepath.Join(a.WorkDir(), "plugins", "isolator-oci")
		containers, _ := filepath.Glob(filepath.Join(data, "containers", "*", "*"))
		states, _ := filepath.Glob(filepath.Join(data, "state", "*", "*", "*"))
		cgroups, _ := filepath.Glob("/sys/fs/cgroup/*/mezzo-" + a.Instance() + "-*")
		if left := slices.Concat(containers, states, cgroups); len(left) > 0 {
			return errNotYet(fmt.Sprint(left))
		}
		return nil
	})
}

// Whatever the plugin and the agent are doing when they're killed, every task ends, and nothing is left of it.
func TestRuntimesKilledWhileLaunching(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Resources: "cpus:100;mem:100000;disk:1000", Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for round := range 4 {
		var tasks []*mesos.TaskInfo
		for i := range 6 {
			tasks = append(tasks, cluster.Shell(fmt.Sprintf("round%d-%d", round, i), "sleep 0.1; exit 0", byRuntime([]string{"runc", "crun"}[i%2])))
		}
		if err := f.Accept(f.WholeOffer(100), tasks...); err != nil {
			t.Fatal(err)
		}
		first := tasks[round].GetTaskId().GetValue()
		cluster.Eventually(t, first+" is on its way", func() error {
			if len(f.History(first)) == 0 {
				return errNotYet("no update")
			}
			return nil
		})
		time.Sleep(time.Duration(round) * 60 * time.Millisecond) // another step of the launch each time
		if round%2 == 0 {
			p, err := isolatorNamed(a, "oci")
			if err != nil {
				t.Fatal(err)
			}
			p.send(t, syscall.SIGKILL)
		} else {
			a.Kill()
			c.Restart(a)
		}
		for _, task := range tasks {
			s := f.AwaitStatus(task.GetTaskId().GetValue(), "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			if state := s.GetState(); state != mesos.TaskState_TASK_FINISHED && (round%2 == 0 || state != mesos.TaskState_TASK_DROPPED) {
				t.Errorf("%s: %v", task.GetTaskId().GetValue(), s)
			}
		}
	}
	awaitNoRuntimeState(t, a)
}

// A runtime that is missing, fails, hangs or lies costs only the tasks that use it. Their status says what went wrong.
func TestBadRuntimes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := func(name, lines string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("#!/bin/sh\n[ \"$1\" = --version ] && exit\n"+lines), 0o755); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("path = %q", path)
	}
	registry := serveRegistry(t, nil)
	image := registry + "/app:1"
	push(t, image, busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	const create = `case "$*" in *" create "*) ;; *) exit;; esac; while [ "$1" != --pid-file ]; do shift; done; `
	agent := fmt.Sprintf("launch_timeout = \"10s\"\n  images { registry = %q }", registry)
	c := cluster.Start(t, cluster.Site{Agent: agent, Isolators: withRuntimes(t, map[string]string{
		"missing": `path = "/no/such/runtime"`, "fails": script("fails", "echo the moon is too close >&2; exit 4\n"),
		"hangs": script("hangs", create+"sleep 1000\n"), "lies": script("lies", create+"echo 1 >$2\n"), "silent": script("silent", create),
		"strict": script("strict", "echo this is strict >&2; exit 5\n") + "\n      images = [\"127.0.0.1:*/app:*\"]",
	})})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	if log := a.Output(); !strings.Contains(log, "plugin warns about its configuration") || !strings.Contains(log, "/no/such/runtime") {
		t.Errorf("the agent doesn't log that a runtime is missing: %s", log)
	}
	tasks := map[string]struct {
		change cluster.Change
		want   string
	}{
		"unknown": {byRuntime("runsc"), `asks for the runtime "runsc", but this agent only has crun, fails,`},
		"missing": {byRuntime("missing"), "no such file or directory"}, "fails": {byRuntime("fails"), "the moon is too close"},
		"hangs": {byRuntime("hangs"), "not within the launch timeout"}, "lies": {byRuntime("lies"), "says that it started process 1, which isn't true"},
		"silent": {byRuntime("silent"), "doesn't say which process it started"}, "by-image": {inImage(image), "this is strict"},
		"no-host": {inImage("app:1"), "this is strict"},
		"around":  {func(t *mesos.TaskInfo) { inImage(image)(t); byRuntime("runc")(t) }, `always runs with "strict"`},
	}
	for id, one := range tasks {
		f.Launch(cluster.Shell(id, "true", one.change))
	}
	for id, one := range tasks {
		s := f.Await(id, mesos.TaskState_TASK_FAILED)
		if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED || !strings.Contains(s.GetMessage(), one.want) {
			t.Errorf("%s: %s: %s", id, s.GetReason(), s.GetMessage())
		}
	}
	f.Run(cluster.Shell("fine", "true", byRuntime("crun")))
	f.End("fine", "STARTING RUNNING FINISHED")
	awaitNoRuntimeState(t, a)
}

// No runtime lets a task get around its disk quota, create subvolumes on Btrfs, or take another process's open files.
func TestRuntimesForbidCalls(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	// Perl is essential in Debian. The descriptor is invalid, so the calls that get past the filter fail with EBADF.
	line := fmt.Sprintf(`perl -e 'for ((map { [%[1]d, -1, 0x50009400 + $_] } 1, 14, 23, 24), `+
		`[%[1]d, -1, 0x40086602], [%[1]d, -1, 0x40046602], `+
		`[%[1]d, -1, 0x401c5820], [%[1]d, -1, 0x1401c5820], [%[1]d, -1, 0x801c581f], [%d, -1, 0], [%d, -1, 0]) `+
		`{ syscall($$_[0], $$_[1], $$_[2], 0, 0, 0); print $!+0, " " }'`, unix.SYS_IOCTL, unix.SYS_FILE_SETATTR, unix.SYS_PIDFD_GETFD)
	want := fmt.Sprintf("%[1]d %[1]d %[1]d %[1]d %[1]d %[1]d %[1]d %[1]d %d %d %[1]d ", unix.EPERM, unix.EBADF, unix.ENOSYS)
	for _, runtime := range []string{"", "runc", "crun"} {
		id := "task-" + runtime
		f.Run(cluster.Shell(id, line, byRuntime(runtime), cluster.User("nobody")))
		f.End(id, "STARTING RUNNING FINISHED")
		if got := f.SandboxFile(c.Agents[0], id, "stdout"); got != want {
			t.Errorf("%s gets the errors %q, want %q", id, got, want)
		}
	}
}
