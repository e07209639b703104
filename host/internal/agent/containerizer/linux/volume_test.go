//go:build linux

package linux_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// folderVolumes is a driver whose volumes are the folders in a folder.
type folderVolumes string

func (f folderVolumes) Recover(context.Context, string, []string) error { return nil }

func (f folderVolumes) Mount(_ context.Context, r volume.MountRequest) (string, error) {
	return filepath.Join(string(f), r.Name), nil
}

func (f folderVolumes) Unmount(context.Context, string) error { return nil }

func folderPlugin(folder string) []containerizer.VolumePlugin {
	return []containerizer.VolumePlugin{{Name: "folder", Drivers: func() []string { return []string{"folder"} }, Volumes: folderVolumes(folder)}}
}

// A volume that covers the folder of all volumes can't pass off another folder of the machine as one of them.
func TestVolumesCantReplaceEachOther(t *testing.T) {
	t.Parallel()
	var all, secret string
	r := newRig(t, func(c *launcher.Config) {
		folder := filepath.Dir(c.RuntimeDir)
		all, secret = filepath.Join(folder, "volumes"), filepath.Join(folder, "private", "secret")
		c.Volumes = folderPlugin(all)
	})
	for _, folder := range []string{secret, filepath.Join(all, "first"), filepath.Join(all, "second")} {
		if err := os.MkdirAll(folder, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(folder, "name"), []byte(filepath.Base(folder)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Dir(secret), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(secret, filepath.Join(all, "first", "second")); err != nil {
		t.Fatal(err)
	}
	for id, path := range map[string]string{"in-sandbox": "data", "absolute": "/mnt"} {
		spec := r.shell(id, "cat "+path+"/name && ! touch "+path+"/new")
		spec.User = "nobody"
		spec.Volumes = []containerizer.Volume{
			{Driver: "folder", Name: "first", Path: all}, {Driver: "folder", Name: "second", Path: path, ReadOnly: true},
		}
		if status, stdout, stderr := r.runToEnd(spec); status != 0 || stdout != "second" {
			t.Errorf("%s: wait status %d, it reads %q, and says %q", id, status, stdout, stderr)
		}
	}
}

// A volume may be mounted below another one.
func TestVolumeBelowAnother(t *testing.T) {
	t.Parallel()
	var all string
	r := newRig(t, func(c *launcher.Config) {
		all = filepath.Join(filepath.Dir(c.RuntimeDir), "volumes")
		c.Volumes = folderPlugin(all)
	})
	inner := filepath.Join(all, "outer", "inner")
	if err := os.MkdirAll(inner, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("test", inner, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(inner, unix.MNT_DETACH) })
	if err := os.WriteFile(filepath.Join(inner, "name"), []byte("inner"), 0o644); err != nil {
		t.Fatal(err)
	}
	spec := r.shell("both", "cat b/name")
	spec.Volumes = []containerizer.Volume{{Driver: "folder", Name: "outer", Path: "a"}, {Driver: "folder", Name: "outer/inner", Path: "b"}}
	if _, stdout, stderr := r.runToEnd(spec); stdout != "inner" {
		t.Errorf("it reads %q, and says %q", stdout, stderr)
	}
}
