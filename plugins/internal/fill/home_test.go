//go:build linux

package fill

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestHomeIsFilledOnceDespiteACrash(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	descriptor := func(path string) int {
		f, err := os.Open(path)
		check(err)
		t.Cleanup(func() { _ = f.Close() })
		return int(f.Fd())
	}
	volume := t.TempDir()
	start := func() {
		image := t.TempDir()
		check(os.CopyFS(image, fstest.MapFS{"passwd": {Data: []byte("app:x:7:7::/app:\n")}, "app/.bashrc": {Data: []byte("whole")}}))
		account, user := Account{UID: 7, GID: 7, Home: "/home/me"}, User{UID: os.Getuid(), GID: os.Getgid()}
		check(Home(descriptor(volume), descriptor(image), descriptor(filepath.Join(image, "passwd")), account, user))
	}
	check(os.CopyFS(volume, fstest.MapFS{draft + "/.bashrc": {Data: []byte("wh")}}))
	start()
	bashrc := filepath.Join(volume, ".bashrc")
	if text, err := os.ReadFile(bashrc); string(text) != "whole" {
		t.Fatalf("after an interrupted copy, .bashrc has %q: %v", text, err)
	}
	check(os.Remove(bashrc))
	start()
	if _, err := os.Stat(bashrc); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the deleted .bashrc has come back: %v", err)
	}
}
