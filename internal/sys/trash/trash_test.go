//go:build linux

package trash_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// folder makes root/a/b/box with a file in it.
func folder(t *testing.T) (root, box string) {
	t.Helper()
	root = t.TempDir()
	box = filepath.Join(root, "a", "b", "box")
	if err := os.MkdirAll(filepath.Join(box, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(box, "sub", "file"))
	return root, box
}

func write(t *testing.T, name string) string {
	t.Helper()
	if err := os.WriteFile(name, []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func run(t *testing.T, command string, args ...string) {
	t.Helper()
	if out, err := exec.Command(command, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v, %s", command, args, err, out)
	}
}

// Remove can remove a folder whose depth exceeds the limits for paths and for open files.
func TestDeep(t *testing.T) {
	t.Parallel()
	root, err := os.MkdirTemp("/dev/shm", "mezzo-trash-*") // on a disk, this would take a minute
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(root) })
	at, err := unix.Open(root, unix.O_RDONLY, 0)
	for range 30_000 {
		if err != nil {
			t.Fatal(err)
		}
		above := at
		if err = unix.Mkdirat(above, "box", 0o755); err == nil {
			at, err = unix.Openat(above, "box", unix.O_RDONLY, 0)
		}
		err = errors.Join(err, unix.Close(above))
	}
	if err := errors.Join(err, unix.Close(at), trash.Remove(root, filepath.Join(root, "box"))); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// Remove removes everything that a task can leave behind, and nothing else.
func TestRemove(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	kept := write(t, filepath.Join(outside, "kept"))
	for name, fill := range map[string]func(t *testing.T, box string){
		"one file":          func(*testing.T, string) {},
		"a folder of links": func(t *testing.T, box string) { run(t, "ln", "-s", outside, kept, "../../b", box+"/sub") },
		"no permissions":    func(t *testing.T, box string) { run(t, "chmod", "000", box+"/sub", box) },
		"locked by chattr": func(t *testing.T, box string) {
			run(t, "chattr", "+a", box+"/sub/file")
			run(t, "chattr", "+i", box+"/sub", box)
		},
		"many files": func(t *testing.T, box string) {
			for i := range 5000 {
				write(t, filepath.Join(box, "sub", strconv.Itoa(i)))
			}
		},
		"a pipe and a socket": func(t *testing.T, box string) {
			if err := errors.Join(syscall.Mkfifo(box+"/pipe", 0), syscall.Mknod(box+"/socket", syscall.S_IFSOCK, 0)); err != nil {
				t.Fatal(err)
			}
		},
		"nothing": func(t *testing.T, box string) { run(t, "rm", "-r", box) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root, box := folder(t)
			fill(t, box)
			if err := trash.Remove(root, box); err != nil {
				t.Error(err)
			}
			if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
				t.Errorf("left: %v, %v", left, err)
			}
		})
	}
	t.Cleanup(func() {
		if _, err := os.Stat(kept); err != nil {
			t.Error("a file outside was removed:", err)
		}
	})
}

// Remove leaves mounted file systems alone and removes the rest. After an unmount, it removes that folder too.
func TestMount(t *testing.T) { //nolint:paralleltest // it unmounts; see newDisk
	root, box := folder(t)
	outside := t.TempDir()
	kept := write(t, filepath.Join(outside, "kept"))
	run(t, "mount", "--bind", outside, filepath.Join(box, "sub"))
	mounted := true
	t.Cleanup(func() {
		if mounted {
			run(t, "umount", outside)
		}
	})
	for range 2 {
		if err := trash.Remove(root, box); !errors.Is(err, syscall.EBUSY) || !strings.Contains(err.Error(), "1 files or folders could not be removed from "+box) {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(kept); err != nil {
		t.Error(err)
	}
	where, err := filepath.Glob(box + "/sub")
	if err != nil || len(where) != 1 {
		t.Fatal(where, err)
	}
	run(t, "umount", where[0])
	mounted = false
	if err := trash.Remove(root, box); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(root, "a")); !errors.Is(err, fs.ErrNotExist) {
		t.Error("something is left:", err)
	}
}

// Remove removes only what is below the root, and no parent that contains other files.
func TestBounds(t *testing.T) {
	t.Parallel()
	root, box := folder(t)
	neighbour := write(t, filepath.Join(root, "a", "neighbour"))
	for _, wrong := range []string{root, filepath.Dir(root), filepath.Join(root, "..", "x"), "relative"} {
		if err := trash.Remove(root, wrong); err == nil {
			t.Errorf("%s was removed", wrong)
		}
	}
	if err := trash.Remove(root, box); err != nil {
		t.Error(err)
	}
	if left, err := filepath.Glob(root + "/a/*"); err != nil || len(left) != 1 || left[0] != neighbour {
		t.Errorf("left: %v, %v", left, err)
	}
}

// childVariable contains the folder that a second process removes as a user without rights.
const childVariable = "MEZZO_TEST_REMOVE"

// Without root, Remove can remove folders that their owner has no access to.
func TestWithoutRights(t *testing.T) {
	if root := os.Getenv(childVariable); root != "" {
		if err := trash.Remove(root, filepath.Join(root, "a", "b", "box")); err != nil {
			t.Error(err)
		}
		return
	}
	t.Parallel()
	root, box := folder(t)
	for up := filepath.Dir(root); up != os.TempDir() && up != "/"; up = filepath.Dir(up) {
		if err := os.Chmod(up, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.MkdirAll(filepath.Join(box, "readonly", "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, "chown", "-R", "65534:65534", root)
	run(t, "chmod", "555", box+"/readonly/sub", box+"/readonly")
	run(t, "chmod", "000", box+"/sub", box)
	child := exec.Command("/proc/self/exe", "-test.run=^TestWithoutRights$")
	child.Env = []string{childVariable + "=" + root}
	child.Dir = "/"
	child.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// fillVariable tells a process to fill the folder that it finds open as its fourth file.
const fillVariable = "MEZZO_TRASH_FILL"

func TestMain(m *testing.M) {
	if os.Getenv(fillVariable) != "" {
		fill()
	}
	os.Exit(m.Run())
}

// fill makes files until it's killed.
func fill() {
	prefix := strconv.Itoa(os.Getpid()) + "-"
	for i := 0; ; i++ {
		if fd, err := unix.Openat(3, prefix+strconv.Itoa(i), unix.O_CREAT|unix.O_WRONLY, 0o644); err == nil {
			_ = unix.Close(fd)
		}
	}
}

// Remove can remove a folder while its owner keeps filling it.
func TestRemoveWhileFilled(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	root, box := folder(t)
	if err := os.Chown(box, nobody, nobody); err != nil {
		t.Fatalf("change the folder's owner (this test needs root): %v", err)
	}
	open, err := os.Open(box)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	for range 3 {
		cmd := exec.Command("/proc/self/exe")
		cmd.Env, cmd.ExtraFiles = []string{fillVariable + "=1"}, []*os.File{open}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	}
	for entries := 0; entries < 10; { // until it's being filled
		list, err := os.ReadDir(box)
		if err != nil {
			t.Fatal(err)
		}
		entries = len(list)
	}
	removed := make(chan error, 1)
	go func() { removed <- trash.Remove(root, box) }()
	select {
	case err := <-removed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("Remove takes too long")
	}
}

// newDisk returns the root of a new file system, which the command makes.
// The test must not run in parallel. A process that another test starts gets copies of this test's open files for a moment, and that
// can make umount fail.
func newDisk(t *testing.T, command string, args ...string) string {
	t.Helper()
	root, image := t.TempDir(), write(t, filepath.Join(t.TempDir(), "image"))
	if err := os.Truncate(image, 300<<20); err != nil {
		t.Fatal(err)
	}
	run(t, command, append(args, "-q", image)...)
	run(t, "mount", image, root)
	t.Cleanup(func() { run(t, "umount", root) })
	return root
}

// On XFS, the owner of a folder can give it a project. It then refuses folders of other projects, even without quotas.
func TestProjects(t *testing.T) { //nolint:paralleltest // see newDisk
	root := newDisk(t, "mkfs.xfs")
	box := filepath.Join(root, "box")
	if err := os.MkdirAll(filepath.Join(box, "a", "b", "c"), 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, "chattr", "+P", "-p", "7", box)
	run(t, "chattr", "+P", "-p", "8", filepath.Join(box, "a"))
	if err := trash.Remove(root, box); err != nil {
		t.Error(err)
	}
}

// A task can fill the disk so that no file can be removed from the top folder, and no folder can be moved there.
func TestFullDisk(t *testing.T) { //nolint:paralleltest // see newDisk
	for _, mkfs := range [][]string{{"mkfs.xfs"}, {"mkfs.ext4", "-m", "0", "-E", "lazy_itable_init,lazy_journal_init"}} {
		t.Run(mkfs[0], func(t *testing.T) {
			root, kept := newDisk(t, mkfs[0], mkfs[1:]...), write(t, filepath.Join(t.TempDir(), "kept"))
			box := filepath.Join(root, "box")
			inner := filepath.Join(box, "a", "b")
			for i := range 400 {
				if err := os.MkdirAll(filepath.Join(inner, strconv.Itoa(i), "sub"), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			run(t, "ln", "-s", filepath.Dir(kept), inner)
			run(t, "chattr", "+i", filepath.Join(inner, "399"))
			takeSpace(t, filepath.Join(inner, "filler"))
			for i, err := 0, error(nil); !errors.Is(err, syscall.ENOSPC); i++ {
				if err != nil {
					t.Fatal(err)
				}
				err = os.Rename(filepath.Join(inner, strconv.Itoa(i)), filepath.Join(box, strconv.Itoa(i)))
			}
			if err := trash.Remove(root, box); err != nil {
				t.Error(err)
			}
			if _, err := os.Stat(kept); err != nil {
				t.Error("a file outside was removed:", err)
			}
		})
	}
}

// takeSpace gives all free blocks to a new file.
func takeSpace(t *testing.T, name string) {
	t.Helper()
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for at, size := int64(0), int64(128<<20); size >= 1024; {
		if unix.Fallocate(int(f.Fd()), 0, at, size) == nil {
			at += size
		} else {
			size /= 2
		}
	}
}
