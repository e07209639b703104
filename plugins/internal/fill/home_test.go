//go:build linux

package fill

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestHomeIsFilledOnceDespiteACrash(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	start := func() {
		image := t.TempDir()
		must(t, os.CopyFS(image, fstest.MapFS{"passwd": {Data: []byte("app:x:7:7::/app:\n")}, "app/.bashrc": {Data: []byte("whole")}}))
		startHome(t, volume, image)
	}
	must(t, os.CopyFS(volume, fstest.MapFS{draft + "/.bashrc": {Data: []byte("wh")}}))
	start()
	bashrc := filepath.Join(volume, ".bashrc")
	if text, err := os.ReadFile(bashrc); string(text) != "whole" {
		t.Fatalf("after an interrupted copy, .bashrc has %q: %v", text, err)
	}
	must(t, os.Remove(bashrc))
	start()
	if _, err := os.Stat(bashrc); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the deleted .bashrc has come back: %v", err)
	}
}

func TestHomeLeavesOutWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	volume, image := t.TempDir(), t.TempDir()
	if err := unix.Mount("home", volume, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal("mount a small volume, which needs root:", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(volume, unix.MNT_DETACH) })
	must(t, os.CopyFS(image, fstest.MapFS{
		"passwd": {Data: []byte("app:x:7:7::/app:\n")}, "app/.rustup/large": {Data: make([]byte, 1<<20)}, "app/.zshrc": {Data: []byte("z")},
	}))
	startHome(t, volume, image)
	if names, _ := fs.Glob(os.DirFS(volume), "*"); !slices.Equal(names, []string{homeMark, ".zshrc"}) {
		t.Errorf("the home has %q", names)
	}
}

func startHome(t *testing.T, volume, image string) {
	t.Helper()
	descriptor := func(path string) int {
		f, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { _ = f.Close() })
		return int(f.Fd())
	}
	account, user := Account{UID: 7, GID: 7, Home: "/home/me"}, User{UID: os.Getuid(), GID: os.Getgid()}
	must(t, Home(descriptor(volume), descriptor(image), descriptor(filepath.Join(image, "passwd")), account, user))
}
