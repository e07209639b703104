//go:build linux

package oci

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// inHolder runs f on a thread of its own, as a holder does. The thread's mounts end with it.
func inHolder(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		goruntime.LockOSThread() // it isn't unlocked, so the thread ends with this goroutine
		f()
	}()
	<-done
}

// An archive or another task can put links into a sandbox. They lead neither to the machine's files nor to other places of the machine.
func TestLinksInSandbox(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sandbox, outside := filepath.Join(dir, "sandboxes", "own"), filepath.Join(dir, "outside")
	for _, folder := range []string{sandbox, outside, filepath.Join(dir, "sandboxes", "other"), filepath.Join(dir, "source")} {
		if err := os.MkdirAll(folder, 0o755); err != nil { //nolint:gosec // a test's folder
			t.Fatal(err)
		}
	}
	for name, to := range map[string]string{"evil": outside, "up": "../../outside"} {
		if err := os.Symlink(to, filepath.Join(sandbox, name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{filepath.Join(outside, "secret"), filepath.Join(dir, "source", "file")} {
		if err := os.WriteFile(file, []byte("secret"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	bind := func(from, to string) isolator.Mount {
		return isolator.Mount{Type: "bind", Source: from, Destination: to}
	}
	source := filepath.Join(dir, "source")
	for _, m := range []isolator.Mount{
		bind(source, sandbox+"/data/new"), bind(sandbox+"/kept/new", "/mnt"), bind(source, sandbox+"/evil/made"), bind(source, sandbox+"/up/made"),
		{Type: "tmpfs", Source: "tmpfs", Destination: sandbox + "/evil/memory"}, bind(sandbox+"/up", "/mnt"), bind(sandbox+"/evil/secret", "/mnt/file"),
	} {
		r := root{Sandbox: sandbox, Hidden: []string{filepath.Join(dir, "sandboxes")}, Others: []isolator.Mount{m}}
		at := t.TempDir()
		inHolder(func() {
			err := r.mount(at)
			if hostile := strings.Contains(m.Source+m.Destination, "/evil") || strings.Contains(m.Source+m.Destination, "/up"); !hostile && err != nil {
				t.Error(err)
			}
			if exists(filepath.Join(at, "mnt", "secret")) || exists(filepath.Join(at, "mnt", "file")) {
				t.Errorf("%s: a link in the sandbox leads to the source of a volume outside", m.Source)
			}
			if err != nil {
				return
			}
			if !exists(filepath.Join(at, source, "file")) || exists(filepath.Join(at, dir, "sandboxes", "other")) {
				t.Error("the container must see the machine's files, but no other sandbox")
			}
		})
	}
	if !exists(filepath.Join(sandbox, "data", "new")) || !exists(filepath.Join(sandbox, "kept", "new")) {
		t.Error("missing folders in the sandbox weren't made")
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 1 {
		t.Errorf("outside of the sandbox are %v, %v", left, err)
	}
}

// With a link in a volume, anyone who can write there could mount another volume over the container's programs.
func TestVolumeStaysInOuterVolume(t *testing.T) {
	t.Parallel()
	sandbox, image, data, logs := t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()
	if err := errors.Join(
		os.Mkdir(image+"/etc", 0o700), os.Mkdir(sandbox+"/etc", 0o700), os.Mkdir(data+"/real", 0o700),
		os.Symlink("/etc", data+"/absolute"), os.Symlink("../etc", data+"/relative"), os.Symlink("real", data+"/inside"),
	); err != nil {
		t.Fatal(err)
	}
	bind := func(from, to string) isolator.Mount {
		return isolator.Mount{Type: "bind", Source: from, Destination: to}
	}
	inImage := []isolator.Mount{bind(image, "/")}
	for _, c := range []struct {
		rootFS, own []isolator.Mount
		outer       string
	}{
		{nil, nil, "/mnt"},
		{nil, nil, sandbox + "/data"},
		{inImage, nil, "/data"},
		{inImage, []isolator.Mount{bind(sandbox, "/sandbox")}, "/sandbox/data"},
	} {
		for name, allowed := range map[string]bool{"absolute": false, "relative": false, "inside": true, "real": true} {
			path := c.outer + "/" + name
			for _, inner := range []isolator.Mount{bind(logs, path), {Type: "tmpfs", Source: "tmpfs", Destination: path}} {
				r := root{Sandbox: sandbox, Mounts: c.rootFS, Others: slices.Concat(c.own, []isolator.Mount{bind(data, c.outer), inner})}
				at := t.TempDir()
				inHolder(func() {
					if err := r.mount(at); (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "leads out of the volume") {
						t.Errorf("%s mount at %s: %v", inner.Type, path, err)
					}
				})
			}
		}
	}
}

// The agent's work_dir may be behind a link.
func TestLinkedWorkDir(t *testing.T) {
	t.Parallel()
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	for _, folder := range []string{"sandboxes/own", "sandboxes/other", "source/folder"} {
		if err := os.MkdirAll(filepath.Join(dir, folder), 0o755); err != nil { //nolint:gosec // a test's folder
			t.Fatal(err)
		}
	}
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	r := root{Sandbox: link + "/sandboxes/own", Hidden: []string{link + "/sandboxes", link + "/absent"}, Others: []isolator.Mount{
		{Type: "bind", Source: dir + "/source", Destination: link + "/sandboxes/own/data"},
	}}
	at := t.TempDir()
	inHolder(func() {
		if err := r.mount(at); err != nil {
			t.Error(err)
		}
		if seen, err := os.ReadDir(at + dir + "/sandboxes"); err != nil || len(seen) != 1 || seen[0].Name() != "own" {
			t.Errorf("the container sees the sandboxes %v, %v", seen, err)
		}
		if !exists(at + dir + "/sandboxes/own/data/folder") {
			t.Error("the container doesn't see the volume in its sandbox")
		}
		if err := os.Mkdir(at+dir+"/sandboxes/new", 0o755); err == nil { //nolint:gosec // it fails
			t.Error("the container can write beside its sandbox")
		}
	})
}

// As in an ordinary container, a task can't leave files in the machine's memory, or register for the events of cgroups.
func TestNoMemoryBeyondTheLimit(t *testing.T) {
	t.Parallel()
	const temporary, events = "/run/lock", uncounted.Hierarchy + "/cgroup.event_control"
	sandbox, at := t.TempDir(), t.TempDir()
	inHolder(func() {
		for _, step := range []func() error{
			func() error { return unix.Unshare(unix.CLONE_NEWNS) },
			func() error { return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") },
			func() error { return unix.Mount("none", filepath.Dir(temporary), "tmpfs", 0, "") },
			func() error { return errors.Join(os.Mkdir(temporary, 0o700), unix.Chmod(temporary, 0o1777)) },
			func() error { return unix.Mount("none", filepath.Dir(uncounted.Hierarchy), "tmpfs", 0, "") },
			func() error { return os.Mkdir(uncounted.Hierarchy, 0o700) },
			func() error { return errors.Join(os.WriteFile(events, nil, 0), unix.Chmod(events, 0o222)) },
		} {
			if err := step(); err != nil {
				t.Error(err)
				return
			}
		}
		c, err := newContainer(runtime{}, at, isolator.LaunchRequest{Spec: isolator.Spec{Sandbox: sandbox}, Confinement: isolator.Confinement{UID: 65534}})
		if err == nil {
			err = c.Root.mount(at)
		}
		if err = errors.Join(err, os.WriteFile(at+temporary+"/left", nil, 0o600)); err != nil || exists(temporary+"/left") {
			t.Errorf("the container has no %s of its own: %v", temporary, err)
		}
		if err := os.WriteFile(at+events, nil, 0); !errors.Is(err, unix.EROFS) {
			t.Errorf("write %s: %v", events, err)
		}
	})
}

// After an upgrade has replaced the plugin's file, the error says what to do.
func TestReplacedProgram(t *testing.T) {
	t.Parallel()
	if filepath.Base(os.Args[0]) != "replaced" {
		program, err := os.ReadFile("/proc/self/exe")
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "replaced")
		syscall.ForkLock.RLock()                 // another test's child would keep the file open for writing
		err = os.WriteFile(path, program, 0o700) //nolint:gosec // it's a program
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), path, "-test.run=^TestReplacedProgram$")
		cmd.Env = append(os.Environ(), "MEZZO_TEST_CGROUP2=") // TestMain has already moved all processes
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	if err := os.Remove(os.Args[0]); err != nil {
		t.Fatal(err)
	}
	r, at := root{Sandbox: t.TempDir()}, t.TempDir()
	inHolder(func() {
		if err := r.mount(at); err == nil || !strings.Contains(err.Error(), "restart the plugin") {
			t.Errorf("got %v, want advice", err)
		}
	})
}
