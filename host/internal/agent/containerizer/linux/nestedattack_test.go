//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

func TestEnvironmentOfDebugContainers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	odd, large := r.nested("group", "odd", "sleep 1000"), r.nested("group", "large", "sleep 1000")
	odd.Command.Environment = []containerizer.Variable{{Name: "A", Value: "\xff\x01"}, {Name: "B", Value: "task"}}
	odd.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{
		Shell: true, Value: "echo $A $B", Environment: []containerizer.Variable{{Name: "B", Value: "check"}},
	}}}
	for _, name := range []string{"A", "B", "C"} {
		large.Command.Environment = append(large.Command.Environment, containerizer.Variable{Name: name, Value: strings.Repeat("<", 100000)})
	}
	r.launch(r.group("group"), odd, large)
	r.c.Probe(t.Context(), "odd", odd.Probes[0])
	want[containerizer.Probed](r, "odd")
	if out := r.exec(debug("odd", "echo", "echo $A $B")) + r.read("odd", "stderr"); out != "\xff\x01 task\n\xff\x01 check\n" {
		t.Errorf("%q", out)
	}
	large.ID, large.Probes = "checked", odd.Probes
	mustRefuse(t, r, large, "more than 256 KiB")
	mustRefuse(t, r, debug("large", "refused", "true"), "more than 256 KiB")
}

// A task without an image becomes root neither through a nested container nor through somebody's debug container.
func TestParentStaysUnprivileged(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	parent, child := r.shell("parent", "mkdir v; cp /usr/bin/id v; echo ready; sleep 1000"), r.nested("parent", "image", "chown 0 v/id; chmod 4755 v/id")
	parent.User, child.LocalVolumes = "nobody", []containerizer.LocalVolume{{SandboxPath: "v", InParent: true, Path: "v"}}
	r.launch(parent)
	r.awaitOutput("parent", "ready")
	if out := r.exec(child) + r.exec(debug("parent", "id", "test -u v/id && v/id -u")); out != "65534\n" {
		t.Errorf("the setuid program prints %q", out)
	}
	root := debug("parent", "root", "true")
	root.User = "root"
	mustRefuse(t, r, root, "can't run as root")
}

// No volume can cover a sandbox. A link in it would take a debug container, or the agent, past closed folders of the machine.
func TestVolumeOverSandbox(t *testing.T) {
	t.Parallel()
	var folder string
	r := newRig(t, func(c *launcher.Config) {
		folder = filepath.Dir(c.Sandboxes)
		c.Sandboxes = folder + "/first/link/sandboxes"
	})
	if err := errors.Join(
		os.Mkdir(folder+"/first", 0o755), os.Mkdir(folder+"/second", 0o755), os.MkdirAll(folder+"/real/work/sandboxes/in-sandbox", 0o755),
		os.Mkdir(folder+"/other", 0o755), os.Symlink("../second/link", folder+"/first/link"), os.Symlink(folder+"/real/work", folder+"/second/link"),
		os.Symlink("first", folder+"/shortcut"), os.Symlink(".", folder+"/real/work/sandboxes/in-sandbox/link"),
	); err != nil {
		t.Fatal(err)
	}
	task := func(id, path string) containerizer.Spec {
		s := r.shell(id, "true")
		s.User, s.Sandbox, s.LocalVolumes = "nobody", r.config.Sandboxes+"/"+id, []containerizer.LocalVolume{{SandboxPath: "cover", Path: path}}
		return s
	}
	for id, path := range map[string]string{
		"all-sandboxes": r.config.Sandboxes, "above": folder, "own": ".", "in-sandbox": "link",
		"by-link": folder + "/shortcut", "on-the-way": folder + "/second", "behind-links": folder + "/real",
	} {
		mustRefuse(t, r, task(id, path), "would hide the sandbox")
	}
	r.launch(task("beside", folder+"/other"))
}

// Links in an image don't let a volume hide the sandbox either.
func TestVolumeOverSandboxInImage(t *testing.T) {
	t.Parallel()
	for id, path := range map[string]string{"by-link": "/data", "own": "."} {
		r, _ := withImage(t, map[string]string{"data": "-> /mnt/mesos"})
		s := r.shell(id, "true")
		s.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "cover", Path: path}}
		mustRefuse(t, r, s, "would hide the sandbox")
	}
}

// A link in an image can't put a volume over the root. It would be the root of debug containers, whose working directory could then be
// below a closed folder of the volume.
func TestVolumeOverRoot(t *testing.T) {
	t.Parallel()
	for id, link := range map[string]string{"volume": "data", "sandbox": "mnt/mesos/sandbox"} {
		r, _ := withImage(t, map[string]string{link: "-> /"})
		s := r.shell(id, "true")
		s.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "cover", Path: "/data"}}
		mustRefuse(t, r, s, "nothing can be mounted over /")
	}
}

// Links can make the sandbox's path lead through a volume's closed folder, to another mount of the sandbox. The command must not start there.
func TestSandboxBehindClosedFolder(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, map[string]string{"mnt": "-> /links", "links/mesos/sandbox/.keep": ""})
	data, links := t.TempDir(), t.TempDir()
	if err := errors.Join(
		os.Chmod(data, 0o755), os.Mkdir(data+"/closed", 0o700), os.Mkdir(data+"/closed/open", 0o755),
		os.WriteFile(data+"/closed/open/secret", []byte("hunter2"), 0o644), os.Symlink("/data/closed/open", links+"/mesos"),
	); err != nil {
		t.Fatal(err)
	}
	s := r.shell("task", "cat ../secret; ls stdout")
	s.User, s.LocalVolumes = "nobody", []containerizer.LocalVolume{
		{HostPath: data, Path: "/data"}, {SandboxPath: ".", Path: "/data/closed/open/sandbox"}, {HostPath: links, Path: "/links"},
	}
	if _, stdout, stderr := r.runToEnd(s); stdout != "stdout\n" {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}

// mezzo-init holds descriptors for the sandboxes of nested containers, as the agent sees them. A check can't run a program through those.
func TestCheckCannotUseDescriptorsOfInit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	victim, parent := r.shell("victim", "cp /bin/echo secret; echo ready; exec sleep 1000"), r.shell("parent", "exec sleep 1000")
	victim.User, parent.User = "nobody", "nobody"
	var path []string
	for fd := range 40 {
		path = append(path, "/proc/self/fd/"+itoa(fd)+"/../victim")
	}
	parent.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{
		Value: "secret", Arguments: []string{"echo"}, Environment: []containerizer.Variable{{Name: "PATH", Value: strings.Join(path, ":")}},
	}}}
	r.launch(victim, parent)
	r.awaitOutput("victim", "ready")
	child := r.nested("parent", "child", "exec sleep 1000")
	child.User = "nobody"
	r.launch(child)
	r.c.Probe(t.Context(), "parent", parent.Probes[0])
	if e := want[containerizer.Probed](r, "parent"); e.Outcome == containerizer.ProbeAnswered && e.Status == 0 {
		t.Error("the check has run a program from another sandbox")
	}
}

// A process can keep running after its first thread exits. It still ends with its nested container.
func TestProcessWithoutFirstThreadEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.launch(r.group("group"))
	r.exec(r.nested("group", "task", `exec /usr/bin/python3 -Sc '
import ctypes, os, threading, time
child = os.fork()
if child == 0:
	os.setsid()
	threading.Thread(target=time.sleep, args=[1000]).start()
	ctypes.CDLL(None).pthread_exit(0)
while open(f"/proc/{child}/stat").read().split()[2] != "Z": time.sleep(0.01)'`))
	awaitPrograms(t, root, "mezzo-init")
}

// A task controls its sandbox. With a link there, it could replace the programs that root runs in a nested container.
func TestVolumeStaysInOuterVolume(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("group"))
	data, logs, at := r.sandbox("group")+"/data", r.sandbox("group")+"/logs", t.TempDir()
	if err := errors.Join(
		os.MkdirAll(data+"/real", 0o755), os.Mkdir(logs, 0o755), os.WriteFile(logs+"/name", []byte("logs"), 0o644),
		os.Symlink("/etc", data+"/absolute"), os.Symlink(strings.Repeat("../", 20)+"etc", data+"/relative"), os.Symlink("real", data+"/inside"),
		os.Mkdir(at+"/absolute", 0o755), os.Mkdir(at+"/relative", 0o755), os.Mkdir(at+"/inside", 0o755),
	); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"plain-", "image-"} {
		below := func(link string) containerizer.Spec {
			s := r.nested("group", kind+link, "cat "+at+"/real/name")
			s.LocalVolumes = []containerizer.LocalVolume{
				{SandboxPath: "data", InParent: true, Path: at}, {SandboxPath: "logs", InParent: true, Path: at + "/" + link},
			}
			return s
		}
		mustRefuse(t, r, below("absolute"), "leads out of the volume at "+at)
		mustRefuse(t, r, below("relative"), "leads out of the volume at "+at)
		if out := r.exec(below("inside")); out != "logs" {
			t.Errorf("%s: a link within the volume: %q", kind, out)
		}
	}
}
