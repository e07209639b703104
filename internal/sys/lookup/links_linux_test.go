package lookup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

func openFolder(t *testing.T, path string) int {
	t.Helper()
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	return fd
}

func pathOf(t *rapid.T, fd int) string {
	path, err := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// In any tree, Open finds the same file as the kernel, or fails for the same reason.
func TestOpenAgreesWithTheKernel(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := errors.Join(os.MkdirAll(dir+"/a/b", 0o700), os.WriteFile(dir+"/f", nil, 0o600), os.WriteFile(dir+"/a/f", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	top := openFolder(t, dir)
	paths := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{"l", "m", "a", "b", "f", "..", ".", "", "missing"}), 1, 4), func(names []string) string {
		return strings.Join(names, "/")
	}).Filter(func(path string) bool { return path != "" })
	rapid.Check(t, func(t *rapid.T) {
		for _, link := range []string{"l", "m", "a/l", "a/m", "a/b/l"} {
			_ = os.Remove(filepath.Join(dir, link))
			if err := os.Symlink(paths.Draw(t, link), filepath.Join(dir, link)); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range rapid.SliceOfN(paths, 30, 30).Draw(t, "paths") {
			for _, scope := range []uint64{unix.RESOLVE_BENEATH, unix.RESOLVE_IN_ROOT} {
				want, wantErr := retry(func() (int, error) {
					return unix.Openat2(top, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: scope})
				})
				got, err := Open(top, path, scope)
				same := err == nil && wantErr == nil && pathOf(t, got) == pathOf(t, want)
				_, _ = unix.Close(got), unix.Close(want)
				if !same && (err == nil || !errors.Is(err, wantErr)) && !errors.Is(errors.Join(err, wantErr), unix.EAGAIN) {
					t.Fatalf("%s in scope %d: got another file or the error %v, want %v", path, scope, err, wantErr)
				}
			}
		}
	})
}

// The kernel would follow these links, and visit 76,000 names.
func TestLongLinksAreRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := os.Symlink(".", dir+"/38")
	for i := range 38 {
		err = errors.Join(err, os.Symlink(strings.Repeat("./", 2000)+fmt.Sprint(i+1), fmt.Sprint(dir, "/", i)))
	}
	if _, statErr := os.Stat(dir + "/0"); err != nil || statErr != nil {
		t.Fatal(err, statErr)
	}
	if _, err := OpenAbsolute(dir + "/0"); !errors.Is(err, unix.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
}

func TestLinksThatTheKernelRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, os.ModeSticky|0o777), os.Symlink("/", dir+"/own"), os.Symlink("/", dir+"/foreign"), os.Lchown(dir+"/foreign", 1, 1)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{dir + "/own": nil, dir + "/foreign": unix.EACCES, dir + "/foreign/proc": nil, "/proc/self/status": nil, "/proc/self/root": unix.ELOOP} {
		fd, err := OpenAbsolute(path)
		if _ = unix.Close(fd); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
	}
}
