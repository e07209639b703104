//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A host forks the guests of the agent that started it, and starts a mezzo-init for those of later agents. Commands can't tell which.
func TestForkedGuestsAreLikeOthers(t *testing.T) {
	t.Parallel()
	const describe = `grep -E '^(Umask|Uid|Gid|Groups|Sig[BI]|Cap|NoNewPrivs|Seccomp)' /proc/self/status
		cat /proc/self/limits /proc/self/timerslack_ns /proc/self/oom_score_adj /proc/self/cgroup
		ls /proc/self/fd /dev/shm ..
		cut -d ' ' -f 2-3 /proc/self/mounts | grep -E '^/(proc|dev)|/ID '
		pwd; hostname; cut -d ' ' -f 5,6 /proc/$$/stat | sed s/$$/me/g`
	variants := map[string]func(*containerizer.Spec){
		"root":       func(*containerizer.Spec) {},
		"user":       func(s *containerizer.Spec) { s.User = "nobody" },
		"ipc":        func(s *containerizer.Spec) { s.User, s.Linux.ShareIPC = "nobody", true },
		"own-cgroup": func(s *containerizer.Spec) { s.ShareCgroups = false },
		"rlimit": func(s *containerizer.Spec) {
			s.Rlimits = []containerizer.Rlimit{{Type: "RLIMIT_NOFILE", Soft: 50, Hard: 60}}
		},
	}
	r := withCgroups(t, cgroups.Config{})
	root := r.launch(r.group("group"))
	if err := os.WriteFile("/proc/"+itoa(root)+"/root/dev/shm/of-the-group", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.launch(r.nested("group", "neighbor", "exec sleep 1000"))
	run := func(id string, change func(*containerizer.Spec)) string {
		s := r.nested("group", id, strings.Replace(describe, "ID", id, 1))
		change(&s)
		status, stdout, stderr := r.runToEnd(s)
		if status != 0 || stderr != "" {
			t.Errorf("%s: status %d, %s", id, status, stderr)
		}
		r.c.Destroy(t.Context(), id)
		return strings.ReplaceAll(stdout, id, "ID")
	}
	forked := map[string]string{}
	for name, change := range variants {
		forked[name] = run("forked-"+name, change)
	}
	threads, _ := filepath.Glob("/proc/" + itoa(root) + "/task/*")
	for _, kind := range []string{"mnt", "ipc", "uts", "net"} {
		own, _ := os.Readlink("/proc/" + itoa(root) + "/ns/" + kind)
		for _, thread := range threads {
			if has, err := os.Readlink(thread + "/ns/" + kind); err == nil && has != own {
				t.Errorf("%s keeps the namespace %s of a guest", thread, has)
			}
		}
	}
	nameless := r.nested("group", "nameless", "")
	nameless.Command = containerizer.Command{}
	if status, _, stderr := r.runToEnd(nameless); status != 1<<8 || !strings.Contains(stderr, "Failed to execute") {
		t.Errorf("without a program: status %d, %s", status, stderr)
	}
	r.c.Destroy(t.Context(), "nameless")
	r.restart()
	for name, change := range variants {
		if other := run("started-"+name, change); forked[name] != other {
			t.Errorf("%s: a forked guest prints\n%s\nand another one\n%s", name, forked[name], other)
		}
	}
}

// holding tells how a guest was started, and then keeps it from being released.
type holding struct {
	*recorder
	held chan int
}

func (i holding) Isolate(ctx context.Context, r isolator.IsolateRequest) error {
	if r.Container.Parent == "" {
		return nil
	}
	i.held <- r.PID
	<-ctx.Done()
	return ctx.Err()
}

func TestHeldGuestsEndWithTheAgent(t *testing.T) {
	t.Parallel()
	i := holding{newRecorder("holding", &journal{}), make(chan int, 1)}
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators = []containerizer.IsolatorInstance{{Name: "holding", Isolator: i}}
	})
	root := r.launch(r.group("group"))
	for _, c := range []struct{ id, argument string }{{"forked", "/group"}, {"started", "guest"}} {
		r.c.Launch(t.Context(), r.nested("group", c.id, "echo ran"))
		pid := itoa(<-i.held)
		if line, err := os.ReadFile("/proc/" + pid + "/cmdline"); !strings.HasSuffix(string(line), c.argument+"\x00") {
			t.Errorf("%s: its arguments are %q, %v", c.id, line, err)
		}
		if err := r.c.Close(); err != nil {
			t.Fatal(err)
		}
		awaitPrograms(t, root, "mezzo-init")
		if out := r.read(c.id, "stdout") + r.read(c.id, "stderr"); out != "" {
			t.Errorf("%s has written %q", c.id, out)
		}
		r.start()
	}
}

// inFullCgroup puts nested containers into a cgroup that no process can join.
type inFullCgroup struct {
	*recorder
	folder string
}

func (i inFullCgroup) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan, err := i.recorder.Prepare(ctx, s)
	if s.Container.Parent != "" {
		plan.CgroupPaths = []string{i.folder}
	}
	return plan, err
}

func TestForkedGuestSaysWhyItFailed(t *testing.T) {
	t.Parallel()
	folder, err := os.MkdirTemp("/sys/fs/cgroup/cpuset", "mezzo-test-") // it has no CPUs
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("this needs the cpuset controller of cgroups v1:", err)
		}
		t.Skip("this needs the cpuset controller of cgroups v1:", err)
	}
	t.Cleanup(func() { _ = os.Remove(folder) })
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators = []containerizer.IsolatorInstance{{Name: "full", Isolator: inFullCgroup{newRecorder("full", &journal{}), folder}}}
	})
	r.launch(r.group("group"))
	r.c.Launch(t.Context(), r.nested("group", "task", "true"))
	if got := want[containerizer.Failed](r, "task").Message; !strings.Contains(got, "join a cgroup: write "+folder+"/tasks: no space left") {
		t.Error(got)
	}
}
