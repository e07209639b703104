//go:build linux

package linux_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// Tasks can't reach each other's sandboxes, even if they run as the same user.
func TestSandboxesArePrivate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	victim := r.shell("victim", "echo secret >password; sleep 300")
	victim.User = "nobody"
	r.c.Launch(context.Background(), victim)
	started := want[containerizer.Started](r, victim.ID)
	password := filepath.Join(r.sandbox(victim.ID), "password")
	until(t, "the secret", func() bool { b, _ := os.ReadFile(password); return len(b) > 0 })

	all, pid := filepath.Dir(r.sandbox("x")), strconv.Itoa(started.Pid)
	for i, command := range []string{
		"cat " + password,
		"echo changed >" + password,
		"ls " + r.sandbox(victim.ID),
		"cat /proc/" + pid + "/cwd/password",
		"cat /proc/" + pid + "/root" + password,
		"cat ../victim/password",
		"mkdir " + all + "/mine",
		"umount " + all,
		"unshare -Urm sh -c 'umount " + all + "; mount --bind " + r.folder + " /mnt; cat " + password + " /mnt/sandboxes/victim/password'",
		"grep -s secret /proc/*/cwd/password",
	} {
		spec := r.shell("attacker-"+strconv.Itoa(i), command)
		spec.User, spec.Linux.Unconfined = "nobody", true
		if status, stdout, _ := r.runToEnd(spec); status == 0 || stdout != "" {
			t.Errorf("%s: wait status %d, %q", command, status, stdout)
		}
	}
	if b, err := os.ReadFile(password); string(b) != "secret\n" {
		t.Errorf("the other task's file: %q, %v", b, err)
	}
	look := r.shell("look", "ls "+all+"; echo mine >$MESOS_SANDBOX/file; cat "+r.sandbox("look")+"/file; pwd; stat -c %a .")
	look.User = "nobody"
	if _, stdout, stderr := r.runToEnd(look); stdout != "look\nmine\n"+r.sandbox("look")+"\n750\n" {
		t.Errorf("the task's own sandbox: stdout %q, stderr %q", stdout, stderr)
	}
	// TestV2ClusterHidesSandboxes in test/vm shows why, on a kernel that needs it.
	if info, err := os.Stat(all); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("only root may enter the folder of the sandboxes: %v, %v", info, err)
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || strings.Contains(string(mounts), all) {
		t.Errorf("a mount is visible outside: %v", err)
	}
}

// keyringVariable has this program tell its session keyring.
const keyringVariable = "MEZZO_TEST_KEYRING"

func tellKeyring() {
	id, err := unix.KeyctlGetKeyringID(unix.KEY_SPEC_SESSION_KEYRING, false)
	fmt.Println(id, err)
	os.Exit(0)
}

// A task has neither the agent's keys nor those of other tasks.
func TestKeyringsArePrivate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	tell := keyringVariable + "=1 " + self
	holds := r.shell("holds", tell+"; sleep 300")
	r.c.Launch(context.Background(), holds)
	want[containerizer.Started](r, holds.ID)
	until(t, "its keyring", func() bool { return strings.HasSuffix(r.read(holds.ID, "stdout"), "\n") })
	if _, other, _ := r.runToEnd(r.shell("other", tell)); !strings.HasSuffix(other, "<nil>\n") || other == r.read(holds.ID, "stdout") {
		t.Errorf("one task has the keyring %s, another one %s", r.read(holds.ID, "stdout"), other)
	}
}

// Tasks of one user, which run this program, can't reach each other through a Unix socket, nor through their user's keyring.
func TestTasksOfOneUser(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	self := filepath.Join(r.folder, "self")
	if err := os.WriteFile(self, program, 0o755); err != nil {
		t.Fatal(err)
	}
	act := func(as string) string { return intruderVariable + "=" + as + " " + self + " " + r.config.Instance }
	victim := r.shell("victim", act("keeps")+"; exec unshare -Ur env "+act("listens"))
	victim.User, victim.Linux.Unconfined = "nobody", true
	r.c.Launch(context.Background(), victim)
	want[containerizer.Started](r, victim.ID)
	until(t, "the victim", func() bool { return strings.HasSuffix(r.read(victim.ID, "stdout"), "listening\n") })
	for _, way := range []string{"take", "enter", "search"} {
		intruder := r.shell("intruder-"+way, act(way))
		intruder.User = "nobody"
		if _, stdout, stderr := r.runToEnd(intruder); !strings.HasPrefix(stdout, "failed") {
			t.Errorf("%s: %q, %q", way, stdout, stderr)
		}
	}
	root := r.shell("root", act("search"))
	if _, stdout, _ := r.runToEnd(root); strings.Contains(stdout, "not implemented") {
		t.Errorf("root can't use keys: %q", stdout)
	}
}

// A task sees only its own terminals, and can make some.
func TestTerminalsArePrivate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	spec := r.shell("looks", "ls /dev/pts; exec 3<>/dev/ptmx; ls /dev/pts")
	spec.User = "nobody"
	if _, stdout, stderr := r.runToEnd(spec); stdout != "ptmx\n0\nptmx\n" {
		t.Errorf("it sees %q; %s", stdout, stderr)
	}
}

// What a task leaves in shared memory ends with it.
func TestSharedMemoryIsPrivate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	name := "/dev/shm/" + r.config.Instance
	spec := r.shell("leaves", "echo x >"+name+" && cat "+name)
	spec.User = "nobody"
	if _, stdout, stderr := r.runToEnd(spec); stdout != "x\n" {
		t.Errorf("it can't use shared memory: %q, %q", stdout, stderr)
	}
	if os.Remove(name) == nil {
		t.Error("its file was still there")
	}
}

// So does what it leaves in a temporary folder that the machine keeps in memory.
func TestTemporaryFilesInMemoryArePrivate(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	const folder = "/run/lock"
	if err := errors.Join(os.MkdirAll(folder, 0o755), syscall.Mount("none", folder, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount(folder, syscall.MNT_DETACH)
	r := newRig(t)
	spec := r.shell("leaves", "cd "+folder+" && echo x >left && cat left")
	spec.User = "nobody"
	if _, stdout, stderr := r.runToEnd(spec); stdout != "x\n" {
		t.Errorf("it can't use the folder: %q, %q", stdout, stderr)
	}
	if os.Remove(folder+"/left") == nil {
		t.Error("its file was still there")
	}
}

// A task doesn't see the machine's message queues, where the kernel has any.
func TestMessageQueuesArePrivate(t *testing.T) {
	t.Parallel()
	if err := os.Mkdir("/dev/mqueue", 0o755); err == nil {
		defer os.Remove("/dev/mqueue")
	}
	r := newRig(t)
	spec := r.shell("looks", "stat -fc %t /dev/mqueue; echo x >/dev/mqueue/"+r.config.Instance+"; ls /dev/mqueue | wc -l")
	spec.User = "nobody"
	_, stdout, stderr := r.runToEnd(spec)
	if os.Remove("/dev/mqueue/"+r.config.Instance) == nil {
		t.Error("its queue was still there")
	}
	if magic := "19800202"; stdout != magic+"\n1\n" {
		t.Errorf("it sees %q; %s", stdout, stderr)
	}
}

// A task can't ask cron, at or systemd to start a program outside of its container, unless it's root or has their folder as a volume.
func TestStartersAreHidden(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	if err := errors.Join(os.MkdirAll("/var/spool", 0o755), syscall.Mount("none", "/var/spool", "tmpfs", 0, "mode=755")); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount("/var/spool", syscall.MNT_DETACH)
	folders := []string{"/run/dbus", "/run/user", "/var/spool/at", "/var/spool/cron"}
	for _, folder := range folders {
		if err := errors.Join(os.MkdirAll(folder, 0o755), syscall.Mount("none", folder, "tmpfs", 0, "mode=777")); err != nil {
			t.Fatal(err)
		}
		defer syscall.Unmount(folder, syscall.MNT_DETACH)
		if err := os.WriteFile(folder+"/way-out", nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r := newRig(t, func(c *launcher.Config) { c.Volumes = folderPlugin("/run") })
	look := "for f in " + strings.Join(folders, " ") + "; do if test -e $f/way-out || echo >$f/job; then echo $f; fi; done"
	for id, c := range map[string]struct {
		user    string
		volumes []containerizer.Volume
		want    []string
	}{
		"nobody": {"nobody", nil, nil},
		"root":   {"root", nil, folders},
		"volume": {"nobody", []containerizer.Volume{{Driver: "folder", Name: "dbus", Path: "/run/dbus"}}, folders[:1]},
	} {
		spec := r.shell(id, look)
		spec.User, spec.Volumes = c.user, c.volumes
		if status, stdout, stderr := r.runToEnd(spec); status != 0 || !slices.Equal(strings.Fields(stdout), c.want) {
			t.Errorf("%s: wait status %d, it reaches %q; %s", id, status, stdout, stderr)
		}
	}
}

// With hide_syslog, a task can't reach the sockets of systemd and journald, which it could block. It can still look up host names.
func TestSystemdIsHidden(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	if err := errors.Join(os.MkdirAll("/run/systemd", 0o755), syscall.Mount("none", "/run/systemd", "tmpfs", 0, "mode=755")); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount("/run/systemd", syscall.MNT_DETACH)
	sockets := []string{"journal/dev-log", "userdb/io.systemd.DynamicUser", "notify", "io.system.ManagedOOM", "resolve/io.systemd.Resolve"}
	for _, name := range sockets {
		path := "/run/systemd/" + name
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), syscall.Mknod(path, syscall.S_IFSOCK|0o666, 0)); err != nil {
			t.Fatal(err)
		}
	}
	r := newRig(t, func(c *launcher.Config) { c.Volumes, c.Privileges.HideSyslog = folderPlugin("/run/systemd"), true })
	look := "cd /run/systemd; for f in " + strings.Join(sockets, " ") + "; do if test -S $f; then echo $f; fi; done"
	for id, c := range map[string]struct {
		user    string
		volumes []containerizer.Volume
		want    []string
	}{
		"nobody": {"nobody", nil, sockets[4:]},
		"root":   {"root", nil, sockets},
		"volume": {"nobody", []containerizer.Volume{{Driver: "folder", Name: "journal", Path: "/run/systemd/journal"}}, []string{sockets[0], sockets[4]}},
	} {
		spec := r.shell(id, look)
		spec.User, spec.Volumes = c.user, c.volumes
		if status, stdout, stderr := r.runToEnd(spec); status != 0 || !slices.Equal(strings.Fields(stdout), c.want) {
			t.Errorf("%s: wait status %d, it reaches %q; %s", id, status, stdout, stderr)
		}
	}
}
