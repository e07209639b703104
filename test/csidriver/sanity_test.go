//go:build linux

package csidriver

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The driver behaves like a real one, says csi-sanity. So what works with it should work with others.
func TestSanity(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "csi") // a short path
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "s")
	stop, err := New().Serve(socket)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	cmd := exec.CommandContext(t.Context(), "go", "tool", "-modfile=test/csidriver/sanity.mod", "csi-sanity",
		"-csi.endpoint", "unix://"+socket, "-csi.mountdir", filepath.Join(dir, "mount"), "-csi.stagingdir", filepath.Join(dir, "staging"))
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off") // -modfile doesn't work in a workspace
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
