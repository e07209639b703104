//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// machineFolder makes a folder outside of the agent's own, with a file and another file system in it.
func machineFolder(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	for up := folder; up != os.TempDir(); up = filepath.Dir(up) {
		if err := os.Chmod(up, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(folder, "file"), []byte("from the machine\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	below := filepath.Join(folder, "below")
	if err := os.Mkdir(below, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("test", below, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(below, unix.MNT_DETACH) })
	return folder
}

func TestHostPaths(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		folder := machineFolder(t)
		r := newRigFor(t, image, func(*launcher.Config) {})
		file := containerizer.LocalVolume{HostPath: folder + "/file", Path: "/etc/issue"}
		for name, c := range map[string]struct {
			volumes       []containerizer.LocalVolume
			command, want string
		}{
			"in the sandbox":  {[]containerizer.LocalVolume{{HostPath: folder, Path: "a/b"}}, "cat a/b/file; touch a/b/new a/b/below/new && echo written", "from the machine\nwritten\n"},
			"at a path":       {[]containerizer.LocalVolume{{HostPath: folder, Path: "/srv"}}, "cat /srv/file", "from the machine\n"},
			"a file":          {[]containerizer.LocalVolume{file}, "cat /etc/issue", "from the machine\n"},
			"read-only":       {[]containerizer.LocalVolume{{HostPath: folder, Path: "v", ReadOnly: true}}, "cat v/file; touch v/x v/below/x 2>&1 | grep -c Read-only", "from the machine\n2\n"},
			"agent's folders": {[]containerizer.LocalVolume{{HostPath: r.folder, Path: "v"}}, "ls v/run v/sandboxes | wc -w", "2\n"},
			"inner one first": {[]containerizer.LocalVolume{{HostPath: folder + "/file", Path: "v/below/f"}, {HostPath: folder, Path: "v"}}, "cat v/below/f", "from the machine\n"},
		} {
			spec := r.shell(strings.ReplaceAll(name, " ", "-"), c.command)
			spec.User, spec.LocalVolumes = "nobody", c.volumes
			if _, stdout, stderr := r.runToEnd(spec); stdout != c.want {
				t.Errorf("%s, image %t: stdout %q, want %q; stderr %q", name, image, stdout, c.want, stderr)
			}
		}
	}
}

// The agent looks up host paths as root. If its errors said where links lead, a task could learn the names of other tasks' files.
func TestHostPathErrorsHideLinkTargets(t *testing.T) {
	t.Parallel()
	own, others := machineFolder(t), t.TempDir()
	open, err := os.Create(others + "/confidential")
	if err := errors.Join(err, os.Symlink("confidential-too", others+"/link"), os.Symlink("/", own+"/top")); err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	r := newRigFor(t, false, func(*launcher.Config) {})
	for id, path := range map[string]string{"open": fmt.Sprint("/proc/self/fd/", open.Fd()), "dangling": others + "/link"} {
		spec := r.shell(id, "true")
		spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: own + "/top" + path, Path: "v"}}
		if err := r.c.Launch(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		if failed := want[containerizer.Failed](r, id); strings.Contains(failed.Message, "confidential") {
			t.Errorf("%s: message %q", id, failed.Message)
		}
		want[containerizer.Cleaned](r, id)
		r.c.Destroy(t.Context(), id)
	}
}

func TestHostPathRefusals(t *testing.T) {
	t.Parallel()
	folder := machineFolder(t)
	if err := errors.Join(os.Symlink("file", filepath.Join(folder, "link")), unix.Mount("", folder+"/below", "", unix.MS_PRIVATE, "")); err != nil {
		t.Fatal(err)
	}
	launches := 0
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(*launcher.Config) {})
		for says, v := range map[string]containerizer.LocalVolume{
			"no such file or directory":         {HostPath: folder + "/missing", Path: "v"},
			folder + "/link is a symbolic link": {HostPath: folder + "/link", Path: "v"},
			"belongs to the agent":              {HostPath: r.sandbox("x"), Path: "v"},
			"can't be BIDIRECTIONAL":            {HostPath: r.folder, Path: "v", Propagation: "shared"},
			"needs a shared mount":              {HostPath: folder + "/below", Path: "v", Propagation: "shared"},
		} {
			if err := os.MkdirAll(r.sandbox("x"), 0o755); err != nil {
				t.Fatal(err)
			}
			launches++ // an ID can still be in use for a moment after Cleaned
			spec := r.shell(fmt.Sprint("refused", launches), "true")
			spec.LocalVolumes = []containerizer.LocalVolume{v}
			if err := r.c.Launch(t.Context(), spec); err != nil {
				t.Fatal(err)
			}
			if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, says) {
				t.Errorf("%s, image %t: message %q", says, image, failed.Message)
			}
			want[containerizer.Cleaned](r, spec.ID)
			r.c.Destroy(t.Context(), spec.ID)
		}
	}
}

// Mounts of the machine appear in the container, and those of the container on the machine, if the task asks for it.
func TestMountPropagation(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(c *launcher.Config) { c.Privileges.Bounding = []string{"CAP_SYS_ADMIN"} })
		for _, propagation := range []string{"", "slave", "shared"} {
			folder := filepath.Join(machineFolder(t), "below")
			if err := unix.Mount("", folder, "", unix.MS_SHARED, ""); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"machine", "container"} {
				if err := os.Mkdir(filepath.Join(folder, name), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			spec := r.shell("p"+propagation, "mount -t tmpfs container v/container && echo mounted; until [ -e v/go ]; do sleep 0.01; done; grep -c \"$PWD/v/machine\" /proc/mounts; true")
			spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: folder, Path: "v", Propagation: propagation}}
			r.c.Launch(t.Context(), spec)
			want[containerizer.Started](r, spec.ID)
			until(t, "the container's mount", func() bool { return r.read(spec.ID, "stdout") == "mounted\n" })
			if got := isMountPoint(t, folder+"/container"); got != (propagation == "shared") {
				t.Errorf("%q, image %t: the machine sees the container's mount: %t", propagation, image, got)
			}
			if err := unix.Mount("machine", folder+"/machine", "tmpfs", 0, ""); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(folder+"/go", nil, 0o644); err != nil {
				t.Fatal(err)
			}
			want[containerizer.Exited](r, spec.ID)
			want[containerizer.Cleaned](r, spec.ID)
			wanted := map[bool]string{true: "mounted\n0\n", false: "mounted\n1\n"}[propagation == ""]
			if out := r.read(spec.ID, "stdout"); out != wanted {
				t.Errorf("%q, image %t: stdout %q, want %q", propagation, image, out, wanted)
			}
			_ = unix.Unmount(folder+"/container", unix.MNT_DETACH)
			_ = unix.Unmount(folder+"/machine", unix.MNT_DETACH)
		}
	}
}

// Only root may mount something on the machine: with a second volume, other users could cover any folder below the first one.
func TestPropagationNeedsRoot(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(machineFolder(t), "below")
	if err := errors.Join(unix.Mount("", folder, "", unix.MS_SHARED, ""), os.Mkdir(folder+"/others", 0o755)); err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	spec := r.shell("c", "true")
	spec.User = "nobody"
	spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: folder, Path: "v", Propagation: "shared"}, {HostPath: "/tmp", Path: "v/others"}}
	r.c.Launch(t.Context(), spec)
	if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "BIDIRECTIONAL, which only root may use") {
		t.Errorf("message %q", failed.Message)
	}
	want[containerizer.Cleaned](r, spec.ID)
	if isMountPoint(t, folder+"/others") {
		t.Error("the machine sees the second volume")
		_ = unix.Unmount(folder+"/others", unix.MNT_DETACH)
	}
}

// A volume on top of another one doesn't replace a link there, which may belong to another user.
func TestLinksInVolumes(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		folder := machineFolder(t)
		if err := os.Symlink("/no/such/folder", folder+"/link"); err != nil {
			t.Fatal(err)
		}
		r := newRigFor(t, image, func(*launcher.Config) {})
		spec := r.shell("c", "true")
		spec.User = "nobody"
		spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: folder, Path: "v"}, {HostPath: "/tmp", Path: "v/link"}}
		r.c.Launch(t.Context(), spec)
		if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "link: file exists") {
			t.Errorf("image %t: message %q", image, failed.Message)
		}
		want[containerizer.Cleaned](r, spec.ID)
		if _, err := os.Readlink(folder + "/link"); err != nil {
			t.Errorf("image %t: %v", image, err)
		}
	}
}

func isMountPoint(t *testing.T, path string) bool {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(mounts), " "+path+" ")
}

// A path in the sandbox is made for the task's user, and can't lead out of the sandbox.
func TestSandboxPaths(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(*launcher.Config) {})
		spec := r.shell("own", "echo x >/mnt/file && cat new/folder/file && stat -c %U new new/folder")
		spec.User = "nobody"
		spec.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "new/folder", Path: "/mnt"}}
		if image {
			spec.LocalVolumes[0].Path = "/data"
			spec.Command.Value = strings.ReplaceAll(spec.Command.Value, "/mnt/", "/data/")
		}
		if _, stdout, stderr := r.runToEnd(spec); !strings.HasPrefix(stdout, "x\n") || strings.Contains(stdout, "root") {
			t.Errorf("image %t: stdout %q, stderr %q", image, stdout, stderr)
		}
		outside := machineFolder(t)
		spec = r.shell("link", "cat /srv/file")
		if err := os.MkdirAll(spec.Sandbox, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(outside, filepath.Join(spec.Sandbox, "link")); err != nil {
			t.Fatal(err)
		}
		spec.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "link", Path: "/srv"}}
		if status, stdout, stderr := r.runToEnd(spec); status == 0 {
			t.Errorf("image %t: it leaves the sandbox: stdout %q, stderr %q", image, stdout, stderr)
		}
	}
}

// A container that shares a volume can replace folders in it by links while another container is being set up. Its mount points are still
// made where it sees them, and not where a link leads on the machine (as in CVE-2021-30465 and CVE-2024-45310).
func TestMountPointsThatMove(t *testing.T) {
	t.Parallel()
	for _, image := range []bool{false, true} {
		r := newRigFor(t, image, func(*launcher.Config) {})
		shared, outside := machineFolder(t), t.TempDir()
		folder, link := filepath.Join(shared, "folder"), filepath.Join(shared, "link")
		if err := errors.Join(os.Mkdir(folder, 0o777), os.Symlink(outside, link)); err != nil {
			t.Fatal(err)
		}
		done, swapping := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(swapping)
			for {
				select {
				case <-done:
					return
				default:
					_ = unix.Renameat2(unix.AT_FDCWD, folder, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE)
				}
			}
		}()
		for i := range 30 {
			spec := r.shell("moves"+itoa(i), "true")
			spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: shared, Path: "v"}, {HostPath: shared + "/file", Path: "v/folder/a/b" + itoa(i)}}
			r.c.Launch(t.Context(), spec)
			if _, started := r.next(spec.ID).(containerizer.Started); started {
				want[containerizer.Exited](r, spec.ID)
			}
			want[containerizer.Cleaned](r, spec.ID)
		}
		close(done)
		<-swapping
		if made, err := os.ReadDir(outside); err != nil || len(made) > 0 {
			t.Errorf("image %t: %v was made outside of the volume, %v", image, made, err)
		}
	}
}

// The agent makes missing paths only where the site wants that, never in its own folders, and follows no links there.
func TestMissingHostPaths(t *testing.T) {
	t.Parallel()
	folder, outside := machineFolder(t), t.TempDir()
	if err := os.Symlink(outside, filepath.Join(folder, "link")); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(filepath.Join(folder, "agent"), 0o755), os.Symlink("agent", filepath.Join(folder, "shortcut"))); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *launcher.Config) { c.CreatePaths, c.WorkDir = []string{folder}, filepath.Join(folder, "agent") })
	for path, works := range map[string]bool{
		folder + "/a/b": true, folder + "/link/x": false, outside + "/x": false, folder + "x": false,
		folder + "/agent/x": false, folder + "/shortcut/x": false,
	} {
		spec := r.shell("task", "ls v | wc -l")
		spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: path, Path: "v"}}
		if err := r.c.Launch(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		if works {
			want[containerizer.Started](r, spec.ID)
			want[containerizer.Exited](r, spec.ID)
		} else if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "no such file or directory") &&
			!strings.Contains(failed.Message, "is a symbolic link") && !strings.Contains(failed.Message, "belongs to the agent") {
			t.Errorf("%s: %q", path, failed.Message)
		}
		want[containerizer.Cleaned](r, spec.ID)
		r.c.Destroy(t.Context(), spec.ID)
		if info, err := os.Stat(path); (err == nil && info.IsDir()) != works {
			t.Errorf("%s exists: %v, want %t", path, err == nil, works)
		}
	}
}
