//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// These tests aren't parallel: other tests' spares and mounts would interfere with them.

// spares returns the mezzo-inits that wait for a container.
func spares(t *testing.T) (pids []int) {
	t.Helper()
	for _, pid := range descendants(t, os.Getpid()) {
		if line, _ := os.ReadFile("/proc/" + itoa(pid) + "/cmdline"); strings.HasPrefix(string(line), "mezzo-init\x00spare") {
			pids = append(pids, pid)
		}
	}
	return pids
}

// awaitSpare returns the only spare. The runtime may need another moment before it uses it.
func awaitSpare(t *testing.T) int {
	t.Helper()
	var all []int
	until(t, "a spare", func() bool { all = spares(t); return len(all) == 1 })
	return all[0]
}

// numbered returns a new ID at each call.
func numbered() (next func() string) {
	n := 0
	return func() string { n++; return "c" + itoa(n) }
}

// privateFolder returns a folder whose later mounts don't spread to other mount namespaces.
func privateFolder(t *testing.T) string {
	t.Helper()
	top := t.TempDir()
	if err := syscall.Mount("none", top, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(top, syscall.MNT_DETACH) })
	folder := filepath.Join(top, "folder")
	if err := errors.Join(syscall.Mount("", top, "", syscall.MS_PRIVATE, ""), os.Mkdir(folder, 0o700)); err != nil {
		t.Fatal(err)
	}
	return folder
}

func TestSparesAreLikeOthers(t *testing.T) { //nolint:paralleltest // see above
	describe := func(id string) string {
		return `grep -E '^(Umask|Uid|Gid|Sig[BI]|Cap|NoNewPrivs)' /proc/self/status; cat /proc/self/limits /proc/self/timerslack_ns
			ls /proc/self/fd /proc/1/fd; tr -d '\0' </proc/1/cmdline | sed 's,/` + id + `$,/me,'; echo error >&2; exit 3`
	}
	r, next := newRig(t), numbered()
	id := next()
	_, fresh, _ := r.runToEnd(r.shell(id, describe(id)))
	until(t, "a container gets the spare", func() bool {
		spare := awaitSpare(t)
		id = next()
		return r.launch(r.shell(id, describe(id))) == spare
	})
	if e := want[containerizer.Exited](r, id); e.WaitStatus != 3<<8 || r.read(id, "stderr") != "error\n" {
		t.Errorf("it ended with %+v and printed %q", e, r.read(id, "stderr"))
	}
	if got := r.read(id, "stdout"); got != fresh || !strings.Contains(got, "/me") {
		t.Errorf("in a spare, the command prints\n%s\nand otherwise\n%s", got, fresh)
	}
	spare := awaitSpare(t)
	r.restart()
	until(t, "the spare has ended with its runtime", func() bool { return !alive(spare) })
}

func TestUselessSpares(t *testing.T) { //nolint:paralleltest // see above
	for name, spoil := range map[string]func(spare int, folder string) error{ //nolint:paralleltest // see above
		"killed": func(spare int, _ string) error {
			defer until(t, "the end of the spare", func() bool { return !alive(spare) })
			return syscall.Kill(spare, syscall.SIGKILL)
		},
		"new mount": func(_ int, folder string) error { return syscall.Mount("none", folder, "tmpfs", 0, "") },
	} {
		t.Run(name, func(t *testing.T) {
			r, folder, next := newRig(t), privateFolder(t), numbered()
			r.runToEnd(r.shell(next(), "true"))
			spare := awaitSpare(t)
			if err := spoil(spare, folder); err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(folder, "file")
			if err := os.WriteFile(file, []byte("new"), 0o600); err != nil {
				t.Fatal(err)
			}
			until(t, "the runtime has found the spare useless", func() bool {
				if status, stdout, stderr := r.runToEnd(r.shell(next(), "cat "+file)); status != 0 || stdout != "new" {
					t.Fatalf("status %d, output %q, %s", status, stdout, stderr)
				}
				return syscall.Kill(spare, 0) != nil
			})
		})
	}
}

func TestSparesKeepNoMounts(t *testing.T) { //nolint:paralleltest // see above
	r, folder := newRig(t), t.TempDir()
	if err := syscall.Mount("none", folder, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	r.runToEnd(r.shell("c", "true"))
	spare := awaitSpare(t)
	if err := syscall.Unmount(folder, 0); err != nil {
		t.Fatal(err)
	}
	until(t, "the end of the spare", func() bool { return !alive(spare) })
}
