//go:build linux && !cgroups2

package linux_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// mustRefuse checks that a container doesn't start, and why.
func mustRefuse(t *testing.T, r *rig, spec containerizer.Spec, says string) {
	t.Helper()
	r.c.Launch(t.Context(), spec)
	if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, says) {
		t.Errorf("%s: message %q doesn't contain %q", spec.ID, failed.Message, says)
	}
	want[containerizer.Cleaned](r, spec.ID)
}

// A link in a shared volume can't put a mount into /proc, where it would redirect what is written there (as in CVE-2025-52881).
func TestRedirectedProc(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, true, func(*launcher.Config) {})
	shared := machineFolder(t)
	for name, c := range map[string]struct{ source, target string }{
		"all":      {shared, "/proc"},
		"process":  {shared, "/proc/self"},
		"settings": {shared, "/proc/sys/kernel"},
		"score":    {shared + "/file", "/proc/self/oom_score_adj"},
	} {
		if err := os.Symlink(c.target, shared+"/"+name); err != nil {
			t.Fatal(err)
		}
		spec := r.shell(name, "true")
		spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: shared, Path: "/v"}, {HostPath: c.source, Path: "/v/" + name}}
		mustRefuse(t, r, spec, "nothing can be mounted in /proc")
	}
}

// Root in an image can't change the mode or the owner of its input, which all tasks share.
func TestSharedInputIsReadOnly(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, nil)
	_, stdout, stderr := r.runToEnd(r.shell("task", "chmod 666 /proc/self/fd/0 || echo refused; cat /dev/stdin && echo read"))
	if stdout != "refused\nread\n" {
		t.Errorf("stdout %q, stderr %q", stdout, stderr)
	}
}

// An image can't make a volume pass for /proc (as in CVE-2023-28642).
func TestProcInVolume(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, map[string]string{"proc": "-> v/below", "v/below/file": ""})
	spec := r.shell("false", "true")
	spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: machineFolder(t), Path: "/v"}}
	mustRefuse(t, r, spec, "mount /proc, which must be a folder")
}

// No part of a task's values becomes an instruction for mezzo-init: neither if their length overflows 16 bits, nor after a zero byte (as in
// CVE-2021-43784).
func TestOverflowingValues(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, true, func(*launcher.Config) {})
	const length = 1<<16 + 8
	spec := r.shell("long", "long="+strings.Repeat("x", length)+"; echo ${#long}; readlink /proc/self/ns/mnt; readlink /proc/self/ns/pid")
	status, stdout, stderr := r.runToEnd(spec)
	if status != 0 || !strings.HasPrefix(stdout, itoa(length)+"\nmnt:") {
		t.Errorf("wait status %d, stdout %q, stderr %q", status, stdout, stderr)
	}
	for _, kind := range []string{"mnt", "pid"} {
		if ours, err := os.Readlink("/proc/self/ns/" + kind); err != nil || strings.Contains(stdout, ours) {
			t.Errorf("the container is in the machine's namespace %s, %v", ours, err)
		}
	}
	folder := machineFolder(t)
	for id, v := range map[string]containerizer.LocalVolume{
		"source": {HostPath: folder + "\x00/etc", Path: "/v"}, "target": {HostPath: folder, Path: "/v\x00/etc"},
	} {
		spec := r.shell(id, "true")
		spec.LocalVolumes = []containerizer.LocalVolume{v}
		mustRefuse(t, r, spec, "invalid argument")
	}
}

// Root doesn't open what an image has in place of its list of users. If it did, the message would be the device's or the socket's.
func TestOddListOfUsers(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]uint32{"pipe": unix.S_IFIFO, "device": unix.S_IFCHR, "socket": unix.S_IFSOCK} {
		files := image(t, map[string]string{"etc/group": ""})
		if err := unix.Mknod(files+"/etc/passwd", kind|0o644, int(unix.Mkdev(240, 0))); err != nil {
			t.Fatal(err)
		}
		r := newRig(t, func(c *launcher.Config) {
			c.Isolators = []containerizer.IsolatorInstance{{Name: "image", Isolator: &rooted{newRecorder("image", &journal{}), files, t.TempDir()}}}
		})
		r.launch(r.shell("task", "exec sleep 1000"))
		s := debug("task", name, "true")
		s.User = "mezzo-stranger"
		mustRefuse(t, r, s, "/etc/passwd is not a file")
	}
}

// The agent reads the lists for a session, and no cgroup counts its memory.
func TestLongListOfGroups(t *testing.T) {
	t.Parallel()
	files := image(t, map[string]string{"etc/passwd": "mezzo-stranger:x:54321:54321::/:/bin/sh\n", "etc/group": strings.Repeat(":", 1<<20+1)})
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators = []containerizer.IsolatorInstance{{Name: "image", Isolator: &rooted{newRecorder("image", &journal{}), files, t.TempDir()}}}
	})
	r.launch(r.shell("task", "exec sleep 1000"))
	s := debug("task", "long", "true")
	s.User = "mezzo-stranger"
	mustRefuse(t, r, s, "/etc/group is not a file of at most 1024 KiB")
}

// A delegation would make the agent wait 45 seconds for each file that it deletes.
func TestTasksCannotHoldDelegations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	// The descriptor is invalid, so the calls that get past the filter fail with EBADF.
	s := r.shell("task", fmt.Sprintf(`perl -e 'for $c (%d, %d) { syscall(%d, -1, $c + 0, 0); print $!+0, " " }'`, unix.F_SETDELEG, unix.F_SETLEASE, unix.SYS_FCNTL))
	s.User = "nobody"
	if _, stdout, stderr := r.runToEnd(s); stdout != fmt.Sprintf("%d %d ", unix.EPERM, unix.EBADF) {
		t.Errorf("got the errors %q, %q", stdout, stderr)
	}
}

// With thousands of these requests for /etc, a task could make every read of a file there take a fraction of a second.
func TestTasksCannotRequestSignalsForFolders(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	// The descriptor is invalid, so the calls that get past the filter fail with EBADF.
	s := r.shell("task", fmt.Sprintf(`perl -e 'for $c (%d, %d) { syscall(%d, -1, $c + 0, 0); print $!+0, " " }'`, unix.F_NOTIFY, unix.F_SETOWN, unix.SYS_FCNTL))
	s.User = "nobody"
	if _, stdout, stderr := r.runToEnd(s); stdout != fmt.Sprintf("%d %d ", unix.EPERM, unix.EBADF) {
		t.Errorf("got the errors %q, %q", stdout, stderr)
	}
}
