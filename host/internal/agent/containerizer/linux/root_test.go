//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// image makes a root filesystem from Debian's busybox. Files are added to it: folders end with a slash, and links contain an arrow.
func image(t testing.TB, files map[string]string) string {
	t.Helper()
	top := t.TempDir()
	for up := top; up != os.TempDir(); up = filepath.Dir(up) {
		if err := os.Chmod(up, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	add := func(path, content string, mode os.FileMode) {
		path = filepath.Join(top, path)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if to, isLink := strings.CutPrefix(content, "-> "); err == nil && isLink {
			err = os.Symlink(to, path)
		} else if err == nil {
			err = os.WriteFile(path, []byte(content), mode)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatalf("this test needs Debian's busybox-static: %v", err)
	}
	add("bin/busybox", string(busybox), 0o755)
	list, err := exec.Command("/bin/busybox", "--list").Output()
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(list)) {
		if name != "busybox" {
			add("bin/"+name, "-> busybox", 0)
		}
	}
	for path, content := range files {
		add(path, content, 0o644)
	}
	return top
}

// rooted is an isolator that gives every container the same root filesystem, and a writable layer of its own.
type rooted struct {
	*recorder

	image, layers string
}

func (i *rooted) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan, err := i.recorder.Prepare(ctx, s)
	upper, work := filepath.Join(i.layers, s.Container.ID, "upper"), filepath.Join(i.layers, s.Container.ID, "work")
	for _, folder := range []string{upper, work} {
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return plan, err
		}
	}
	plan.RootFS = []isolator.Mount{{
		Destination: "/", Type: "overlay", Source: "overlay", Options: []string{"nodev", "lowerdir=" + i.image, "upperdir=" + upper, "workdir=" + work},
	}}
	return plan, err
}

// withImage is a rig whose containers have their own root filesystem.
func withImage(t testing.TB, files map[string]string, change ...func(*launcher.Config)) (*rig, *rooted) {
	t.Helper()
	// An overlay can't be put on another one, which is what the temporary folder is on in some CI systems.
	layers := t.TempDir()
	i := &rooted{newRecorder("image", &journal{}), image(t, files), layers}
	change = append(change, func(c *launcher.Config) {
		c.Isolators = append(c.Isolators, containerizer.IsolatorInstance{Name: "image", Isolator: i})
	})
	return newRig(t, change...), i
}

// A container with its own root filesystem sees nothing of the machine's, and changes only its own layer.
func TestOwnRoot(t *testing.T) {
	t.Parallel()
	r, i := withImage(t, map[string]string{"etc/kept": "from the image", "data/old": ""})
	before, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, command, want string }{
		{"files", "echo /*; cat /etc/kept; ls " + r.folder, "/bin /data /dev /etc /mnt /proc /sys\nfrom the image"},
		{"sandbox", "pwd; echo $MESOS_SANDBOX; echo here >new; cat /mnt/mesos/sandbox/new", "/mnt/mesos/sandbox\n/mnt/mesos/sandbox\nhere\n"},
		{"layer", "echo changed >/etc/kept; rm -r /data; ls /; cat /etc/kept", "bin\ndev\netc\nmnt\nproc\nsys\nchanged\n"},
		{"devices", "cd /dev; echo *; echo lost >null; head -c 3 zero | wc -c; test -c /dev/urandom && echo x >shm/y && cat shm/y", "fd full null ptmx pts random shm stderr stdin stdout tty urandom zero\n3\nx\n"},
		{"terminal", "exec 3<>/dev/ptmx; ls /dev/pts", "0\nptmx\n"},
		{"processes", "ls -d /proc/[0-9]* | wc -l | grep -q '^[0-9]$' && cat /proc/1/cmdline | tr '\\0' ' '", "mezzo-init " + r.config.Instance + "/processes "},
		{"hidden", "cat /proc/kcore /proc/keys /proc/timer_list; ls /proc/acpi /proc/scsi /sys/firmware | grep -v :", ""},
		{"read-only", "for f in /proc/sys/kernel/hostname /proc/irq/default_smp_affinity /sys/kernel/rcu_expedited; do sh -c ': >'$f; done 2>&1 | grep -c 'Read-only'", "3\n"},
	} {
		if _, stdout, stderr := r.runToEnd(r.shell(c.name, c.command)); strings.TrimSpace(stdout) != strings.TrimSpace(c.want) {
			t.Errorf("%s: stdout %q, want %q; stderr %q", c.name, stdout, c.want, stderr)
		}
	}
	if b, err := os.ReadFile(filepath.Join(i.image, "etc/kept")); string(b) != "from the image" {
		t.Errorf("the image has changed: %q, %v", b, err)
	}
	if b, err := os.ReadFile(filepath.Join(r.sandbox("sandbox"), "new")); string(b) != "here\n" {
		t.Errorf("the machine sees %q in the sandbox, %v", b, err)
	}
	if after, err := os.ReadFile("/proc/self/mountinfo"); err != nil || strings.Contains(string(after), i.layers) {
		t.Errorf("mounts are left: %s, %v; before: %s", after, err, before)
	}
}

// Names and addresses come from the machine unless an isolator gives the container others.
func TestFilesOfTheNetwork(t *testing.T) {
	t.Parallel()
	r, i := withImage(t, map[string]string{"etc/resolv.conf": "-> ../run/nowhere/resolv.conf"})
	hosts, err := os.ReadFile("/etc/hosts")
	if err != nil {
		t.Fatal(err)
	}
	own := filepath.Join(r.folder, "resolv.conf")
	if err := os.WriteFile(own, []byte("nameserver 192.0.2.1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	i.plan = isolator.Plan{Hostname: "inside", Mounts: []isolator.Mount{{Destination: "/etc/resolv.conf", Type: "bind", Source: own, Options: []string{"ro"}}}}
	spec := r.shell("files", "cat /etc/resolv.conf; hostname; cat /etc/hosts; echo x >>/etc/hosts")
	if status, stdout, stderr := r.runToEnd(spec); status == 0 || stdout != "nameserver 192.0.2.1\ninside\n"+string(hosts) {
		t.Errorf("wait status %d, stdout %q, stderr %q", status, stdout, stderr)
	}
}

// Nothing that an image contains makes mezzo-init reach out of it.
func TestHostileImages(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		path, content string
		fails         string // a part of the message; empty if the container runs and finds its sandbox
	}{
		"proc is a link":          {"proc", "-> /tmp", "mount /proc, which must be a folder"}, // as in CVE-2023-27561
		"sys is a link":           {"sys", "-> /tmp", "mount /sys, which must be a folder"},
		"dev is a link":           {"dev", "-> OUTSIDE", "mount /dev, which must be a folder"}, // as in CVE-2026-41579
		"dev is a file":           {"dev", "", "mount /dev, which must be a folder"},
		"mnt leads out":           {"mnt", "-> ../../../../OUTSIDE", ""},
		"mnt is absolute":         {"mnt", "-> OUTSIDE", ""},
		"mnt is a descriptor":     {"mnt", "-> /proc/self/fd/4", "/mnt/mesos/sandbox"},
		"mnt is another process":  {"mnt", "-> /proc/1/root/tmp", "/mnt/mesos/sandbox"},
		"mnt is in proc":          {"mnt/mesos/sandbox", "-> /proc/sys", "nothing can be mounted in /proc"},
		"sandbox is a loop":       {"mnt/mesos/sandbox", "-> sandbox", "/mnt/mesos/sandbox"},
		"hosts leads out":         {"etc/hosts", "-> OUTSIDE/hosts", ""},
		"hosts is a terminal":     {"etc/hosts", "-> /dev/pts/ptmx", ""},
		"dev has a false null":    {"dev/null", "-> /proc/sys/kernel/core_pattern", ""}, // as in CVE-2025-31133
		"dev has a false console": {"dev/console", "-> OUTSIDE/console", ""},            // as in CVE-2025-52565
		"the list of users isn't": {"etc/passwd", "-> /dev/tty", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outside := t.TempDir()
			r, _ := withImage(t, map[string]string{c.path: strings.ReplaceAll(c.content, "OUTSIDE", outside)})
			spec := r.shell("hostile", "echo fine >/mnt/mesos/sandbox/result; test -s /etc/hosts")
			spec.User = "nobody"
			r.c.Launch(t.Context(), spec)
			if c.fails != "" {
				if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, c.fails) {
					t.Errorf("message %q doesn't contain %q", failed.Message, c.fails)
				}
			} else {
				want[containerizer.Started](r, spec.ID)
				if exited := want[containerizer.Exited](r, spec.ID); exited.WaitStatus != 0 || r.read(spec.ID, "result") != "fine\n" {
					t.Errorf("%+v, %s", exited, r.read(spec.ID, "stderr"))
				}
			}
			want[containerizer.Cleaned](r, spec.ID)
			if made, err := os.ReadDir(outside); err != nil || len(made) > 0 {
				t.Errorf("%v was made outside of the container, %v", made, err)
			}
		})
	}
}

// A user of the machine keeps their ids, whatever the image says. Otherwise whoever makes the image could be anybody: containers can reach the
// machine's files through volumes, and through descriptors from other tasks.
func TestUsersOfTheMachine(t *testing.T) {
	t.Parallel()
	r, i := withImage(t, map[string]string{
		"etc/passwd": "root:x:0:0::/:/bin/sh\nnobody:x:99:98::/:/bin/sh\nbin:x:0:0::/:/bin/sh\n",
		"etc/group":  "nobody:x:98:\nstaff:x:50:someone,nobody\nothers:x:51:someone\n",
	})
	i.plan.AdditionalGIDs = []uint32{54321}
	fetched := filepath.Join(r.folder, "fetched")
	if err := os.WriteFile(fetched, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for user, want := range map[string]string{
		"nobody": "65534 65534 65534 54321\n65534 65534 .\n65534 65534 fetched\n65534 65534 stdout\n",
		"root":   "0 0 0 54321\n0 0 .\n0 0 fetched\n0 0 stdout\n",
		"daemon": "1 1 1 54321\n1 1 .\n1 1 fetched\n1 1 stdout\n",
		"bin":    "2 2 2 54321\n2 2 .\n2 2 fetched\n2 2 stdout\n",
	} {
		spec := r.shell("as-"+user, "echo $(id -u) $(id -g) $(id -G); stat -c '%u %g %n' . fetched stdout; touch new")
		spec.User, spec.URIs = user, []containerizer.URI{{Value: fetched}}
		if status, stdout, stderr := r.runToEnd(spec); status != 0 || stdout != want {
			t.Errorf("%s: wait status %d, stdout %q, want %q; stderr %q", user, status, stdout, want, stderr)
		}
	}
}

// Hooks run where the OCI runtime specification says, and devices are made for the container alone.
func TestHooksAndDevicesInOwnRoot(t *testing.T) {
	t.Parallel()
	r, i := withImage(t, nil)
	outside := filepath.Join(r.folder, "created")
	i.plan = isolator.Plan{
		Hooks: []isolator.Hook{
			{Type: isolator.CreateContainer, Path: "/bin/sh", Args: []string{"sh", "-c", "id -u >" + outside}},
			{Type: isolator.StartContainer, Path: "/bin/sh", Args: []string{"sh", "-c", "id -u >started; ls /dev/dri >>started"}},
		},
		Devices: []isolator.Device{{Path: "/dev/dri/card0", Type: "c", Major: 1, Minor: 3, FileMode: 0o640, GID: 44}},
	}
	spec := r.shell("hooks", "cat started; stat -c '%F %a %g %t:%T' /dev/dri/card0")
	spec.User = "nobody"
	if _, stdout, stderr := r.runToEnd(spec); stdout != "65534\ncard0\ncharacter special file 640 44 1:3\n" {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
	if b, err := os.ReadFile(outside); string(b) != "0\n" {
		t.Errorf("the first hook wrote %q, %v", b, err)
	}
	i.plan = isolator.Plan{Devices: []isolator.Device{{Path: "/etc/passwd", Type: "c"}}}
	r.c.Launch(t.Context(), r.shell("elsewhere", "true"))
	if failed := want[containerizer.Failed](r, "elsewhere"); !strings.Contains(failed.Message, "must be in /dev") {
		t.Errorf("message %q", failed.Message)
	}
	want[containerizer.Cleaned](r, "elsewhere")
}
