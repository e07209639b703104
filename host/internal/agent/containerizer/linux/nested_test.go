//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/posix"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// byName gives a root filesystem or a network to the containers whose ids say so.
type byName struct{ *rooted }

func (i byName) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan, err := i.rooted.Prepare(ctx, s)
	if !strings.Contains(s.Container.ID, "image") {
		plan.RootFS = nil
	}
	if strings.Contains(s.Container.ID, "network") {
		plan.Namespaces, plan.Hostname = []isolator.Namespace{{Type: isolator.NetworkNamespace}}, s.Container.ID
		plan.Mounts = []isolator.Mount{{Type: "bind", Source: i.image + "/hosts", Destination: "/etc/hosts"}}
	}
	return plan, err
}

func withNames(t testing.TB, change ...func(*launcher.Config)) *rig {
	t.Helper()
	i := byName{&rooted{newRecorder("names", &journal{}), image(t, map[string]string{"hosts": "its hosts\n"}), t.TempDir()}}
	return newRig(t, append(change, func(c *launcher.Config) {
		c.Isolators = []containerizer.IsolatorInstance{{Name: "names", Isolator: i}}
	})...)
}

func (r *rig) awaitOutput(id, text string) {
	r.t.Helper()
	until(r.t, id+" to write "+text, func() bool { return strings.Contains(r.read(id, "stdout"), text) })
}

// programs returns the names of the processes in the pid namespace of a process.
func programs(pid int) (names []string) {
	files, _ := filepath.Glob("/proc/" + itoa(pid) + "/root/proc/[0-9]*/comm")
	for _, f := range files {
		name, _ := os.ReadFile(f)
		names = append(names, strings.TrimSpace(string(name)))
	}
	slices.Sort(names)
	return names
}

func awaitPrograms(t *testing.T, pid int, names string) {
	t.Helper()
	until(t, "only "+names, func() bool { return strings.Join(programs(pid), " ") == names })
}

// A group has one process of ours. A task's end takes all its processes along, and no others.
func TestGroup(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	root := r.launch(r.group("group"))
	const command = "trap 'exit 7' USR1; setsid sleep 1000 & echo ready; wait"
	r.launch(r.nested("group", "plain", command), r.nested("group", "image", command), r.nested("group", "stays", "exec tail -f /dev/null"))
	awaitPrograms(t, root, "mezzo-init sh sh sleep sleep tail")
	r.restart()
	for _, id := range []string{"plain", "image"} {
		if err := r.c.Kill(t.Context(), id, syscall.SIGUSR1); err != nil {
			t.Fatal(err)
		}
		if status := r.end(id); status != 7<<8 {
			t.Errorf("%s: status %d", id, status)
		}
	}
	awaitPrograms(t, root, "mezzo-init tail")
	missing := r.nested("group", "missing", "")
	missing.Command = containerizer.Command{Value: "/no/such/program"}
	if status, _, stderr := r.runToEnd(missing); status != 1<<8 || !strings.Contains(stderr, "Failed to execute") {
		t.Errorf("%d, %s", status, stderr)
	}
	if err := r.c.Kill(t.Context(), "group", syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if group, task := r.end("group"), r.end("stays"); group != 15 || task != 9 {
		t.Errorf("statuses %d and %d", group, task)
	}
}

// failsLate makes a parent's setup fail, but only once its child is being prepared. That never ends by itself.
type failsLate struct {
	*recorder
	childBegun string // a file
}

func (i failsLate) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	if s.Container.Parent == "" {
		script := "until [ -e " + i.childBegun + " ]; do /bin/sleep 0.01; done; exit 1"
		plan, err := i.recorder.Prepare(ctx, s)
		plan.Hooks = []isolator.Hook{{Type: isolator.CreateContainer, Path: "/bin/sh", Args: []string{"sh", "-c", script}}}
		return plan, err
	}
	err := os.WriteFile(i.childBegun, nil, 0o600)
	<-ctx.Done()
	return isolator.Plan{}, errors.Join(err, ctx.Err())
}

func TestChildIsPreparedWhileParentStarts(t *testing.T) {
	t.Parallel()
	i := failsLate{newRecorder("late", &journal{}), filepath.Join(t.TempDir(), "begun")}
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators, c.LaunchTimeout = []containerizer.IsolatorInstance{{Name: "late", Isolator: i}}, time.Hour
	})
	if err := errors.Join(r.c.Launch(t.Context(), r.group("group")), r.c.Launch(t.Context(), r.nested("group", "task", "true"))); err != nil {
		t.Fatal(err)
	}
	why := want[containerizer.Failed](r, "group").Message
	if got := want[containerizer.Failed](r, "task").Message; got != "start the parent container: "+why || !strings.Contains(why, "/bin/sh") {
		t.Errorf("the group failed with %q, and its task with %q", why, got)
	}
}

func TestNestedShares(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	const look = "readlink /proc/self/ns/net; hostname; cat /etc/hosts; "
	for n, parent := range []string{"network", "network-image"} {
		top := r.shell(parent, "echo memory >/dev/shm/x; ln -s /etc out; "+look+"exec sleep 1000")
		top.User = "nobody"
		r.launch(top)
		r.awaitOutput(parent, "its hosts")
		network, written := r.read(parent, "stdout"), ""
		for _, id := range []string{"plain" + itoa(n), "image" + itoa(n)} {
			s := r.nested(parent, id, look+"id -u; cat /dev/shm/x; echo "+id+" >>data/f; cat data/f; ls "+r.sandbox(parent)+" 2>/dev/null")
			s.User, s.Linux.ShareIPC = "nobody", true
			s.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "a/b", InParent: true, Path: "data"}}
			written += id + "\n"
			if got, want := r.exec(s), network+"65534\nmemory\n"+written; got != want {
				t.Errorf("%s: got %q, want %q", id, got, want)
			}
		}
		apart := r.nested(parent, "own-network"+itoa(n), look+"ls /dev/shm out/passwd 2>/dev/null")
		apart.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "out", InParent: true, Path: "out"}}
		if got := r.exec(apart); strings.Fields(got)[0] == strings.Fields(network)[0] || !strings.HasSuffix(got, apart.ID+"\nits hosts\n/dev/shm:\n") || strings.Contains(got, "passwd") {
			t.Errorf("%s: %q", apart.ID, got)
		}
	}
}

// A debug container and a nested container's check have exactly the surroundings and rights of the container's own command.
func TestDebugIsLikeItsParent(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	const look = "for n in net mnt pid ipc uts cgroup; do readlink /proc/self/ns/$n; done; pwd; ulimit -n; ls /proc/self/fd; " +
		"grep -E '^(Uid|Gid|Groups|Cap|NoNew|Seccomp|SigIgn|SigBlk)' /proc/self/status; echo $MESOS_SANDBOX $WORD"
	r.launch(r.group("network"))
	for _, id := range []string{"plain", "image", "plain-nobody", "image-nobody", "nested", "nested-image", "nested-nobody", "nested-image-nobody"} {
		s := r.shell(id, look+"; exec sleep 1000")
		s.Command.Environment = []containerizer.Variable{{Name: "WORD", Value: "sesame", Secret: true}}
		if strings.Contains(id, "nobody") {
			s.User, s.Rlimits = "nobody", []containerizer.Rlimit{{Type: "RLIMIT_NOFILE", Soft: 99, Hard: 99}}
		}
		if strings.HasPrefix(id, "image") { // by default, root's is larger
			s.Linux.Bounding = docker.DefaultCapabilities
		}
		if strings.Contains(id, "nested") {
			s.Parent = "network"
			s.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{Shell: true, Value: look + "; exit 3"}}}
		}
		r.launch(s)
		r.awaitOutput(id, "sesame")
		r.restart()
		own := r.read(id, "stdout")
		if got := r.exec(debug(id, "in-"+id, look)); got != own {
			t.Errorf("%s: got\n%s\nwant\n%s", id, got, own)
		}
		for range s.Probes {
			r.c.Probe(t.Context(), id, containerizer.Probe{Kind: containerizer.ProbeCommand})
			if e := want[containerizer.Probed](r, id); e.Status != 3<<8 || r.read(id, "stderr") != own {
				t.Errorf("%+v: %s", e, r.read(id, "stderr"))
			}
		}
	}
	for parent, c := range map[string][2]string{"image": {"nobody", "image-nobody"}, "image-nobody": {"root", "image"}} {
		s := debug(parent, "as-"+c[0], "grep -E '^(Uid|Cap)' /proc/self/status")
		s.User = c[0]
		for line := range strings.Lines(r.exec(s)) {
			if !strings.Contains(r.read(c[1], "stdout"), line) {
				t.Errorf("as %s: %s", s.User, line)
			}
		}
	}
	for _, p := range r.store.checkpoints() {
		if strings.Contains(string(p.Record), "sesame") {
			t.Errorf("the secret is in %s", p.Record)
		}
	}
}

func TestNestedCheckTimesOut(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.nested("group", "task", "exec tail -f /dev/null")
	s.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{Shell: true, Value: "sleep 1000; true"}, Timeout: 200 * time.Millisecond}}
	pid := r.launch(r.group("group"), s)
	r.c.Probe(t.Context(), "task", s.Probes[0])
	if e := want[containerizer.Probed](r, "task"); e.Outcome != containerizer.ProbeTimedOut {
		t.Errorf("%+v", e)
	}
	awaitPrograms(t, pid, "mezzo-init tail")
}

func TestTreeEndsFromBelow(t *testing.T) {
	t.Parallel()
	for _, root := range []string{"plain", "image", "posix"} {
		r := withNames(t)
		if root == "posix" {
			_ = r.c.Close()
			l, err := posix.New(r.config)
			if err == nil {
				_, err = l.Recover(t.Context(), nil)
			}
			if r.c = l; err != nil {
				t.Fatal(err)
			}
		}
		const command = "sleep 1000"
		pids := []int{r.launch(r.group(root), r.nested(root, "a", command)), r.launch(r.nested("a", "b", command)), r.launch(debug("b", "c", command))}
		r.c.Destroy(t.Context(), root)
		var order []string
		for len(order) < 4 {
			if e, ok := (<-r.c.Events()).(containerizer.Exited); ok {
				order = append(order, e.ID+itoa(e.WaitStatus))
			}
		}
		if !slices.Equal(order, []string{"c9", "b9", "a9", root + "9"}) || slices.ContainsFunc(pids, alive) {
			t.Errorf("%s: %v", root, order)
		}
	}
}

// Nested containers outlive a killed agent, and their ends are recorded. Debug containers and unfinished launches end with it.
func TestNestedWithoutAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	in := func(id, command string) containerizer.Spec {
		s := r.shell(id, command)
		s.Parent = "root"
		return s
	}
	a := startAgent(t, r, "held", r.shell("root", "exec tail -f /dev/null"), in("stays", "exec tail -f /dev/null"), in("held", "echo ran"),
		in("ends", "until test -e end; do sleep 0.01; done; exit 4"), debug("stays", "session", "sleep 1000; true"))
	a.kill(t)
	if err := os.WriteFile(r.sandbox("ends")+"/end", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	awaitPrograms(t, a.pids["root"], "mezzo-init tail tail")
	r.takeOver(a)
	if r.found("stays").State != containerizer.Running || r.end("ends") != 4<<8 || r.found("held").State != containerizer.Unstarted {
		t.Errorf("%+v", r.recovered)
	}
	if out := r.exec(in("later", "echo later")) + r.read("held", "stdout"); out != "later\n" || r.end("session") != 9 {
		t.Error(out)
	}
	r.c.Destroy(t.Context(), "root")
	r.end("root")
}

func TestNestingRefused(t *testing.T) {
	t.Parallel()
	r := withNames(t, func(c *launcher.Config) { c.Privileges.Bounding = []string{"CAP_SYS_PTRACE"} })
	moved := r.nested("group", "moved", "exec unshare -Um sh -c 'echo ready; sleep 1000'")
	moved.User, moved.Linux.Unconfined = "nobody", true
	r.launch(r.group("group"), r.nested("group", "tracer", "cat /proc/1/comm; sleep 1000"), moved)
	r.awaitOutput("moved", "ready")
	r.awaitOutput("tracer", "sh\n") // it doesn't see the group's mezzo-init
	sharing := r.nested("group", "image", "true")
	sharing.User, sharing.Linux.SharePID = "nobody", true
	for says, s := range map[string]containerizer.Spec{
		"CAP_SYS_PTRACE": debug("tracer", "a", "true"), "of its own making": debug("moved", "b", "true"), "disallow_sharing": sharing,
		"task group itself": debug("group", "d", "true"),
	} {
		r.c.Launch(t.Context(), s)
		if e := want[containerizer.Failed](r, s.ID); !strings.Contains(e.Message, says) {
			t.Errorf("%+v", e)
		}
	}
	inside := r.nested("moved", "inside", "true")
	inside.Sandbox = r.sandbox("group") + "/containers/inside"
	if err := r.c.Launch(t.Context(), inside); err == nil {
		t.Error("a sandbox inside another was accepted")
	}
	if err := r.c.Launch(t.Context(), debug("unknown", "c", "true")); !errors.Is(err, containerizer.ErrUnknownContainer) {
		t.Error(err)
	}
}

func TestNestingIsBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	url, _, _ := slowServer(t)
	root := r.group("0")
	root.URIs = []containerizer.URI{{Value: url}} // so that no process is needed
	r.c.Launch(t.Context(), root)
	n := 1
	for ; n < 1000 && r.c.Launch(t.Context(), r.nested(itoa(n-1), itoa(n), "true")) == nil; n++ {
	}
	depth := n
	for ; n < 1000 && !errors.Is(r.c.Launch(t.Context(), debug("0", itoa(n), "true")), containerizer.ErrTooMany); n++ {
	}
	if depth != containerizer.MaxDepth || n != containerizer.MaxNested+1 {
		t.Errorf("%d containers on %d levels", n, depth)
	}
	r.c.Destroy(t.Context(), "0")
	if e := want[containerizer.Failed](r, "31"); e.Reason != containerizer.Destroyed {
		t.Errorf("%+v", e)
	}
	want[containerizer.Failed](r, "0")
}

// Containers that are destroyed at any step leave nothing in their host, which may run for years.
func TestHostKeepsNothing(t *testing.T) {
	t.Parallel()
	r := withNames(t, func(c *launcher.Config) { c.Rotation.Size, c.Rotation.Files = 4096, 1 })
	root := r.launch(r.group("group"))
	r.launch(r.nested("group", "stays", "exec tail -f /dev/null"))
	open := func() int {
		files, _ := filepath.Glob("/proc/" + itoa(root) + "/fd/*")
		return len(slices.DeleteFunc(files, func(fd string) bool { // Go makes its poller when it first needs it
			file, _ := os.Readlink(fd)
			return strings.HasPrefix(file, "anon_inode:[event")
		}))
	}
	before := open()
	const many = 90
	for n := range many {
		s := r.nested("stays", []string{"plain", "image", "debug"}[n%3]+itoa(n), "sleep 1000; true")
		s.Debug = n%3 == 2
		r.c.Launch(t.Context(), s)
		time.Sleep(time.Duration(n*n) * 4 * time.Microsecond)
		r.c.Destroy(t.Context(), s.ID)
	}
	until(t, "their ends", func() bool {
		for len(r.c.Events()) > 0 {
			if e, ok := (<-r.c.Events()).(containerizer.Cleaned); ok {
				r.c.Destroy(t.Context(), e.ID)
			}
		}
		return len(r.store.checkpoints()) == 2
	})
	awaitPrograms(t, root, "mezzo-init tail")
	until(t, "descriptors to be closed", func() bool { return open() <= before })
}

func TestParentOfOlderRelease(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("old", "sleep 1000"))
	r.store.Put("old", regexp.MustCompile(`,"heritage":{[^}]*}`).ReplaceAll(r.store.checkpoints()[0].Record, nil))
	r.restart()
	r.c.Launch(t.Context(), debug("old", "new", "true"))
	if e := want[containerizer.Failed](r, "new"); !strings.Contains(e.Message, "older release") || r.found("old").State != containerizer.Running {
		t.Errorf("%+v, %+v", e, r.recovered)
	}
}

// A parent's volumes are passed down as they are, whatever has happened to their paths.
func TestVolumesOfParents(t *testing.T) {
	t.Parallel()
	r, machine := withNames(t), machineFolder(t)
	with := func(parent, id, path, command string) containerizer.Spec {
		s := r.nested(parent, id, command)
		s.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: path, InParent: true, Path: "v"}}
		return s
	}
	group := r.group("group")
	group.LocalVolumes = []containerizer.LocalVolume{{HostPath: machine, Path: "ro", ReadOnly: true}}
	r.launch(group, with("group", "child", "x/etc", "sleep 1000"))
	if out := r.exec(with("group", "image-whole", "ro", "touch v/new")); !strings.Contains(out, "Read-only") {
		t.Error(out)
	}
	r.exec(with("group", "image-part", "ro/new", "touch v/new"))
	r.exec(with("child", "image-before", "v", "touch v/new"))
	x := r.sandbox("group") + "/x"
	if exists(machine+"/new") || !exists(x+"/etc/new") {
		t.Error("the files are in the wrong places")
	}
	if err := errors.Join(os.Rename(x, x+".old"), os.Symlink("/", x)); err != nil {
		t.Fatal(err)
	}
	r.c.Launch(t.Context(), with("child", "image-after", "v", "cat v/shadow"))
	if e := want[containerizer.Failed](r, "image-after"); !strings.Contains(e.Message, "symbolic links") {
		t.Errorf("%+v", e)
	}
}

// A host that doesn't run delays only its own guests, and no recovery.
func TestStalledHost(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, task := r.launch(r.group("group")), r.launch(r.nested("group", "task", "exec sleep 1000"))
	syscall.Kill(root, syscall.SIGSTOP)
	until(t, "the stop", func() bool {
		threads, _ := filepath.Glob("/proc/" + itoa(root) + "/task/*/stat")
		return !slices.ContainsFunc(threads, func(name string) bool { b, _ := os.ReadFile(name); return !strings.Contains(string(b), ") T ") })
	})
	syscall.Kill(task, syscall.SIGTERM)
	until(t, "the end", func() bool { return !alive(task) })
	r.config.LaunchTimeout = 200 * time.Millisecond
	r.restart()
	for _, s := range []containerizer.Spec{r.nested("group", "guest", "true"), debug("task", "visitor", "true")} {
		r.c.Launch(t.Context(), s)
		want[containerizer.Failed](r, s.ID)
	}
	syscall.Kill(root, syscall.SIGCONT)
	if status := r.end("task"); status != 15 {
		t.Errorf("status %d", status)
	}
	awaitPrograms(t, root, "mezzo-init")
}
